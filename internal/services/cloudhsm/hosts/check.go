package hosts

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
)

const (
	// checkInterval is the time between two checks, and the time limit of a connection. It allows for one lost packet.
	checkInterval = 2 * time.Second
	// missLimit is the number of checks in a row that must fail before a machine counts as not reached.
	missLimit = 3
	// idleLimit is the number of checks for which a machine stays unreached while none of its HSMs listens. The firewall may cover only
	// the ports of an HSM that is being made anew.
	idleLimit = 5
	// idlePort is tried on machines without a running HSM. It is the last of their ports, so a refusal proves that packets arrive.
	idlePort = addressbook.LastSharedPort
)

// Check tests until ctx ends whether this machine has its address and reaches the HSMs of the others, and stores the result. It only opens
// TCP connections. The kernel accepts these, so a busy machine passes.
func (f *Fleet) Check(ctx context.Context, self Machine) {
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	var missed misses
	for {
		results := f.view.Load().probeOthers(ctx, self.ID)
		v := f.view.Load()
		missed = missed.update(v, results)
		found := Checked{Host: self.ID, Node: self.Node, AddressGone: lacksAddress(self.Address)}
		found.Unreached, found.Closed = missed.lasting()
		found.BusyPorts = f.addresses.BusyPorts(func(hsmID string) bool { return v.isOn(hsmID, self.ID) })
		if m := v.machine(self.ID); m != nil && m.Node == self.Node && ctx.Err() == nil {
			f.storeCheck(ctx, v, m, found)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// storeCheck stores a result if it is new. After an error, the next check repeats it.
func (f *Fleet) storeCheck(ctx context.Context, v *view, self *Machine, found Checked) {
	sameNetwork := found.equal(v.checked(self))
	if sameNetwork && found.BusyPorts == v.busyPorts(self.ID) {
		return
	}

	if err := f.store.PutChecked(ctx, found); err == nil && !sameNetwork {
		f.log.Warn("the check of this machine's network has a new result: see keyward admin hsm-hosts",
			"address", self.Address, "addressGone", found.AddressGone, "unreachedMachines", len(found.Unreached))
	}
}

// equal compares what the checks say about the network.
func (c Checked) equal(other Checked) bool {
	return c.AddressGone == other.AddressGone && maps.Equal(c.Unreached, other.Unreached) && slices.Equal(c.Closed, other.Closed)
}

// lacksAddress reports whether no network interface of this machine has an IP address.
func lacksAddress(ip string) bool {
	socket, err := net.ListenPacket("udp", net.JoinHostPort(ip, "0"))
	if err == nil {
		_ = socket.Close() // unused
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL)
}

// target is a machine, or one port of it. A restart of the machine's node makes it another target.
type target struct {
	node string // Machine.Node
	port Port   // zero for the whole machine
}

// listener is an address, "IP:port", at which an HSM accepts other machines.
type listener struct {
	address string
	port    Port // zero until the HSM has joined
}

// probeOthers connects to all other machines at the same time. It returns the reason of each failure, or "". A machine that is reached,
// but has no listener, has no result.
func (v *view) probeOthers(ctx context.Context, self string) map[target]string {
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	var (
		probes  sync.WaitGroup
		mu      sync.Mutex // guards results
		results = make(map[target]string)
	)
	own := v.listeners(self)
	for _, m := range v.state.Machines {
		if m.ID == self || !v.ready(m.ID) || v.checked(&m).AddressGone { // a stranger may have the address now
			continue
		}
		probes.Go(func() {
			found := probe(ctx, m, v.listeners(m.ID), own)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(results, found)
		})
	}
	probes.Wait()
	return results
}

// listeners returns the listeners of a machine's live HSMs.
func (v *view) listeners(host string) (all []listener) {
	for _, p := range v.state.Places {
		if r := v.report(p); p.Host == host && !p.Gone && v.hsms[p.HsmID].Live && r.Entry.HsmID != "" {
			for _, number := range []int{hsmproto.ClientPort, hsmproto.PeerPort} {
				all = append(all, listener{r.Entry.Listens[number], portOf(r.Health.Status, number)})
			}
		}
	}
	return all
}

// portOf returns a port of an HSM, or the zero Port if the HSM has not joined.
func portOf(s hsmproto.StatusReply, number int) Port {
	if !s.Joined {
		return Port{}
	}
	return Port{s.IncarnationID, s.Progress.Group, number}
}

// Reasons why a machine is not reached.
const (
	reasonSilent  = "no answer"
	reasonRefused = "connection refused"
	reasonNoRoute = "no route to host"
	reasonOwn     = "the address leads to the caller's own HSM"
)

// probe returns the results of probeOthers for one machine. own are the listeners of this machine.
func probe(ctx context.Context, m Machine, listeners, own []listener) map[target]string {
	whole := target{node: m.Node}
	if len(listeners) == 0 {
		if reason := dial(ctx, net.JoinHostPort(m.Address, strconv.Itoa(idlePort))); reason != reasonRefused && reason != "" {
			return map[target]string{whole: reason}
		}
		return nil
	}
	reasons := make([]string, len(listeners))
	var dials sync.WaitGroup
	for i, l := range listeners {
		if slices.ContainsFunc(own, func(o listener) bool { return o.address == l.address }) {
			reasons[i] = reasonOwn
		} else {
			dials.Go(func() { reasons[i] = dial(ctx, l.address) })
		}
	}
	dials.Wait()
	results := make(map[target]string)
	for i, l := range listeners {
		results[target{m.Node, l.port}] = reasons[i]
	}
	results[whole] = slices.Max(reasons)
	return results
}

// dial returns why a connection fails, or "". Errors of this process, such as a lack of file descriptors, say nothing about the network.
func dial(ctx context.Context, address string) string {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close() // unused
		return ""
	}
	switch failed, _ := errors.AsType[net.Error](err); {
	case errors.Is(err, syscall.ECONNREFUSED):
		return reasonRefused
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM):
		return reasonNoRoute // also the answer of firewalls that reject packets
	case failed != nil && failed.Timeout():
		return reasonSilent
	}
	return ""
}

// misses has the targets whose last check has failed.
type misses map[target]miss

type miss struct {
	count  int
	beat   int64 // of the machine, when count last grew
	reason string
	idle   int // checks in a row without a result
}

// update returns the misses after a check. v is the view at its end. A failure counts only if the machine has reached the database since
// the last one: otherwise it may be off, or this machine may be cut off from everything.
func (old misses) update(v *view, results map[target]string) misses {
	next := make(misses)
	for _, m := range v.state.Machines {
		if !v.ready(m.ID) {
			continue
		}
		for t, reason := range results {
			if t.node != m.Node || reason == "" {
				continue
			}
			one := old[t]
			if one.beat != m.Beat && one.count < missLimit { // later reasons may alternate, because firewalls limit their rejections
				one = miss{count: one.count + 1, beat: m.Beat, reason: reason}
			}
			one.idle = 0
			next[t] = one
		}
		whole := target{node: m.Node}
		if _, tried := results[whole]; !tried {
			if one, missed := old[whole]; missed && one.idle < idleLimit {
				one.idle++
				next[whole] = one
			}
		}
	}
	return next
}

// lasting returns the values of Checked.Unreached and Checked.Closed.
func (all misses) lasting() (reasons map[string]string, closed []Port) {
	reasons = make(map[string]string)
	for t, one := range all {
		switch {
		case one.count < missLimit:
		case t.port == Port{}:
			reasons[t.node] = one.reason
		default:
			closed = append(closed, t.port)
		}
	}
	slices.SortFunc(closed, func(a, b Port) int {
		return cmp.Or(cmp.Compare(a.Incarnation, b.Incarnation), cmp.Compare(a.Number, b.Number))
	})
	return reasons, closed
}
