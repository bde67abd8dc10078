package hosts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/services/cloudhsm"
)

// NoMachine is returned if no machine can run another HSM in an Availability Zone.
type NoMachine struct{ Zone string }

func (e *NoMachine) Error() string {
	return fmt.Sprintf("No HSM host is available in %s: start a node there with keyward serve --hsms DIR --hsm-zone %s", e.Zone, letter(e.Zone))
}

// letter returns the part of an Availability Zone's name that machines have, as they serve all Regions.
func letter(zone string) string { return zone[max(len(zone)-1, 0):] }

// Admit implements cloudhsm.Fleet.
func (f *Fleet) Admit(zone string) error {
	v := f.view.Load()
	if !slices.ContainsFunc(v.state.Machines, func(m Machine) bool { return m.Zone == letter(zone) && v.ready(m.ID) }) {
		return &NoMachine{zone}
	}
	return nil
}

// settle returns the machine on which an HSM is made. The database has the place before the machine gets the request.
func (f *Fleet) settle(ctx context.Context, spec cloudhsm.HsmSpec) (host string, err error) {
	f.placing.Lock() // HSMs that are made at the same time must see each other's places
	defer f.placing.Unlock()
	siblings, err := f.siblings(ctx, spec)
	if err != nil {
		return "", fmt.Errorf("choosing a machine for %s: %w", spec.HsmID, err)
	}
	v := f.view.Load()
	if host = v.choose(spec, siblings); host == "" {
		return "", cmp.Or(f.Admit(spec.Zone), fmt.Errorf("no HSM host in %s has free ports", spec.Zone))
	}
	place := Place{HsmID: spec.HsmID, Host: host}
	if slices.Contains(v.state.Places, place) {
		return host, nil
	}
	if err := f.store.Put(ctx, place); err != nil {
		return "", fmt.Errorf("choosing a machine for %s: %w", spec.HsmID, err)
	}
	if err := f.refresh(ctx); err != nil {
		return "", err
	}
	if m := f.view.Load().machine(host); m == nil || m.Zone != letter(spec.Zone) { // a spare has just left the zone
		return "", &NoMachine{spec.Zone}
	}
	return host, nil
}

// siblings returns the other HSMs of an HSM's cluster that will stay.
func (f *Fleet) siblings(ctx context.Context, spec cloudhsm.HsmSpec) (ids []string, err error) {
	all, err := fault.SkipCorrupted(f.clusters.AllClusters(ctx))
	for _, c := range all {
		for _, h := range c.Hsms {
			if c.ID == spec.ClusterID && h.ID != spec.HsmID && h.State != types.HsmStateDeleteInProgress {
				ids = append(ids, h.ID)
			}
		}
	}
	return ids, err
}

// choose returns the best machine of the HSM's zone, or "" if none is ready and has room. It has the fewest siblings in its directory, then a network that
// works, and then the fewest siblings at its address, which nodes on one computer share.
// Among such machines, the HSM stays where it is, or goes to the one with the fewest HSMs.
func (v *view) choose(spec cloudhsm.HsmSpec, siblings []string) (best string) {
	var lowest []int
	for _, host := range v.state.Machines {
		if host.Zone != letter(spec.Zone) || !v.ready(host.ID) {
			continue
		}
		if v.room(host.ID) == 0 && !v.isOn(spec.HsmID, host.ID) {
			continue
		}
		inDirectory, cutOff, atAddress, moves, load := 0, 0, 0, 1, 0
		if v.faults[host.ID].cutsOff() {
			cutOff = 1
		}
		for _, p := range v.state.Places {
			m, sibling := v.machine(p.Host), slices.Contains(siblings, p.HsmID)
			switch {
			case p.Gone || m == nil:
			case m.ID != host.ID:
				if sibling && m.Address == host.Address {
					atAddress++
				}
			case sibling:
				inDirectory++
			case p.HsmID == spec.HsmID:
				moves = 0
			default:
				load++
			}
		}
		if cost := []int{inDirectory, cutOff, atAddress, moves, load}; best == "" || slices.Compare(cost, lowest) < 0 {
			best, lowest = host.ID, cost
		}
	}
	return best
}

// Machines returns all machines, sorted by name, with the IDs of their HSMs.
func (f *Fleet) Machines() (all []Status) {
	v := f.view.Load()
	for _, m := range v.state.Machines {
		s := Status{Machine: m, Label: v.name(&m), Ready: v.ready(m.ID), Fault: v.faults[m.ID]}
		for _, p := range v.state.Places {
			if p.Host == m.ID && !p.Gone {
				s.Hsms = append(s.Hsms, p.HsmID)
			}
			if r := v.report(p); r != nil && r.Node == m.Node {
				s.BootID = r.BootID
			}
		}
		all = append(all, s)
	}
	return all
}

// Status is a machine with its HSMs.
type Status struct {
	Machine
	Label string // the name in messages, which no other machine has
	Ready bool
	Fault Fault
	Hsms  []string
	// BootID is that of the machine's reports, or "".
	BootID string
}

// Remove removes a machine that will not return. Its HSMs are made anew on others.
func (f *Fleet) Remove(ctx context.Context, id string) error {
	if err := f.store.Forget(ctx, id); err != nil {
		return fmt.Errorf("forgetting a machine: %w", err)
	}
	return f.refresh(ctx)
}

// Find returns the machine with an ID or name. A new machine often has the name of the one that it replaces, which is then meant.
func (f *Fleet) Find(name string) (found Status, known bool) {
	for _, s := range f.Machines() {
		if s.ID == name || s.Label == name {
			return s, true
		}
		if strings.EqualFold(s.Name, name) && (!known || found.Ready) {
			found, known = s, true
		}
	}
	return found, known
}
