package hsmclient

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"

	"keyward/internal/base/delay"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
)

// search implements Config.Addresses for Config.Machines. It asks the connected HSMs first, and tries the machines' ports only while a member
// of the cluster is missing. Names and ports are not trusted: dialer.identify checks each server.
func (c *Cluster) search(ctx context.Context) ([]string, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	s := &search{dialer: &c.dialer, stop: stop, found: make(map[string]hsmproto.InfoReply), failed: make(map[string]error)}
	connected := c.view.Load().connected.links
	for _, l := range connected {
		s.work.Go(func() { s.ask(ctx, l) })
	}
	s.work.Wait()
	if s.complete == nil {
		for _, machine := range c.cfg.Machines {
			s.work.Go(func() { s.tryMachine(ctx, machine) })
		}
		s.work.Wait()
	}
	if s.complete != nil {
		return s.complete, nil
	}
	addresses := slices.Collect(maps.Keys(s.found))
	for _, l := range connected {
		if _, found := s.found[l.member.address]; !found { // it may only be slow
			addresses = append(addresses, l.member.address)
		}
	}
	if len(addresses) == 0 {
		return nil, s.failure()
	}
	return addresses, nil
}

// search is one search for the HSMs of a cluster.
type search struct {
	dialer *dialer
	stop   context.CancelFunc // ends all attempts
	work   sync.WaitGroup

	mu       sync.Mutex                    // guards the fields below while work is in progress
	found    map[string]hsmproto.InfoReply // by address
	complete []string                      // the addresses of all members, once they are found
	failed   map[string]error              // the most specific error of each machine
}

func (s *search) ask(ctx context.Context, l *link) {
	ctx, cancel := context.WithTimeout(ctx, s.dialer.timing.failover)
	defer cancel()
	var info hsmproto.InfoReply
	if l.conn.Call(ctx, hsmproto.OpInfo, hsmproto.Empty{}, &info) == nil {
		s.add(l.member.address, info)
	}
}

// tryMachine tries all addresses of a name, which may stand for several machines.
func (s *search) tryMachine(ctx context.Context, machine string) {
	ips, err := net.DefaultResolver.LookupHost(ctx, machine)
	if err != nil {
		s.fail(machine, err)
	}
	for _, ip := range ips[:min(len(ips), MaxHsms)] {
		s.work.Go(func() { s.tryPorts(ctx, ip) })
	}
}

// tryPorts begins with the lowest port, as HSMs do. The pauses let most searches end after a few ports.
func (s *search) tryPorts(ctx context.Context, ip string) {
	for port := addressbook.FirstSharedPort; port <= addressbook.LastSharedPort; port++ {
		s.work.Go(func() {
			address := net.JoinHostPort(ip, strconv.Itoa(port))
			conn, info, err := s.dialer.identify(ctx, address)
			if err != nil {
				s.fail(net.JoinHostPort(ip, fmt.Sprintf("%d-%d", addressbook.FirstSharedPort, addressbook.LastSharedPort)), err)
				return
			}
			conn.Close()
			s.add(address, info)
		})
		if !delay.Sleep(ctx, s.dialer.timing.nextPort) {
			return
		}
	}
}

// add records an HSM. The search is complete when as many HSMs report the same members as there are members. That leaves out an HSM which was
// fenced and still runs, because it reports the earlier members.
func (s *search) add(address string, info hsmproto.InfoReply) {
	s.mu.Lock()
	defer s.mu.Unlock()
	info.Members = slices.Sorted(slices.Values(info.Members))
	s.found[address] = info
	agreeing := make(map[string]string) // addresses by the ID of the HSM
	for at, other := range s.found {
		if slices.Equal(other.Members, info.Members) {
			agreeing[other.HsmID] = at
		}
	}
	if s.complete == nil && len(agreeing) >= len(info.Members) {
		s.complete = slices.Collect(maps.Values(agreeing))
		s.stop()
	}
}

func (s *search) fail(machine string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier := s.failed[machine]; earlier == nil || causeOf(err) < causeOf(earlier) {
		s.failed[machine] = err
	}
}

// failure is ErrUnreachable also after untrusted certificates, which the ports of other clusters and those between HSMs always have.
func (s *search) failure() error {
	var reasons []reason
	for machine, err := range s.failed {
		reasons = append(reasons, reason{machine, err})
	}
	slices.SortFunc(reasons, func(a, b reason) int { return strings.Compare(a.address, b.address) })
	return &unreachableError{ErrUnreachable, reasons}
}
