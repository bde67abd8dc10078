package hosts

import (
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
	// idlePort is tried on machines without a running HSM. It is the last of their ports, so a refusal proves that packets arrive.
	idlePort = addressbook.LastSharedPort
)

// Check tests until ctx ends whether this machine has its address and reaches the HSMs of the others, and stores the result. It only opens
// TCP connections. The kernel accepts these, so a busy machine passes, and so does one with an earlier release.
func (f *Fleet) Check(ctx context.Context, self Machine) {
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	var missed misses
	for {
		failures := f.view.Load().probeOthers(ctx, self.ID)
		v := f.view.Load()
		missed = missed.update(v, failures)
		found := Checked{Host: self.ID, Node: self.Node, AddressGone: lacksAddress(self.Address), Unreached: missed.lasting()}
		if m := v.machine(self.ID); m != nil && m.Node == self.Node && !found.equal(v.checked(m)) && ctx.Err() == nil {
			if err := f.store.PutChecked(ctx, found); err == nil { // otherwise the next check repeats it
				f.log.Warn("the check of this machine's network has a new result: see keyward admin machines",
					"address", self.Address, "addressGone", found.AddressGone, "unreachedMachines", len(found.Unreached))
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (c Checked) equal(other Checked) bool {
	return c.AddressGone == other.AddressGone && maps.Equal(c.Unreached, other.Unreached)
}

// lacksAddress reports whether no network interface of this machine has an IP address.
func lacksAddress(ip string) bool {
	socket, err := net.ListenPacket("udp", net.JoinHostPort(ip, "0"))
	if err == nil {
		_ = socket.Close() // unused
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL)
}

// probeOthers connects to all other machines at the same time. It returns the reason of the failure, or "", by Machine.Node.
func (v *view) probeOthers(ctx context.Context, self string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	var (
		probes   sync.WaitGroup
		mu       sync.Mutex // guards failures
		failures = make(map[string]string)
	)
	own := v.listeners(self)
	for _, m := range v.state.Machines {
		if m.ID == self || !v.ready(m.ID) || v.checked(&m).AddressGone { // a stranger may have the address now
			continue
		}
		probes.Go(func() {
			failure := probe(ctx, m.Address, v.listeners(m.ID), own)
			mu.Lock()
			defer mu.Unlock()
			failures[m.Node] = failure
		})
	}
	probes.Wait()
	return failures
}

// listeners returns the addresses, "IP:port", at which the live HSMs of a machine accept other machines.
func (v *view) listeners(host string) (all []string) {
	for _, p := range v.state.Places {
		if r := v.report(p); p.Host == host && !p.Gone && v.hsms[p.HsmID].Live && r.Entry.HsmID != "" {
			all = append(all, r.Entry.Listens[hsmproto.ClientPort], r.Entry.Listens[hsmproto.PeerPort])
		}
	}
	return all
}

// Reasons why a machine is not reached.
const (
	reasonSilent  = "no answer"
	reasonRefused = "connection refused"
	reasonNoRoute = "no route to host"
	reasonOwn     = "the address leads to the caller's own HSM"
)

// probe returns why the listeners of the machine at an IP address cannot be reached, or "". own are the listeners of this machine.
func probe(ctx context.Context, ip string, listeners, own []string) string {
	if len(listeners) == 0 {
		if reason := dial(ctx, net.JoinHostPort(ip, strconv.Itoa(idlePort))); reason != reasonRefused {
			return reason
		}
	}
	reasons := make([]string, len(listeners))
	var dials sync.WaitGroup
	for i, address := range listeners {
		if slices.Contains(own, address) {
			reasons[i] = reasonOwn
		} else {
			dials.Go(func() { reasons[i] = dial(ctx, address) })
		}
	}
	dials.Wait()
	return slices.Max(append(reasons, ""))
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

// misses has the machines whose last check has failed, by Machine.Node. A restart of their node therefore begins a new count.
type misses map[string]miss

type miss struct {
	count  int
	beat   int64 // of the machine, when count last grew
	reason string
}

// update returns the misses after a check. v is the view at its end. A failure counts only if the machine has reached the database since
// the last one: otherwise it may be off, or this machine may be cut off from everything.
func (old misses) update(v *view, failures map[string]string) misses {
	next := make(misses)
	for _, m := range v.state.Machines {
		if failures[m.Node] == "" || !v.ready(m.ID) {
			continue
		}
		one := old[m.Node]
		if one.beat != m.Beat && one.count < missLimit { // later reasons may alternate, because firewalls limit their rejections
			one = miss{one.count + 1, m.Beat, failures[m.Node]}
		}
		next[m.Node] = one
	}
	return next
}

// lasting returns the value of Checked.Unreached.
func (all misses) lasting() map[string]string {
	reasons := make(map[string]string)
	for node, one := range all {
		if one.count >= missLimit {
			reasons[node] = one.reason
		}
	}
	return reasons
}
