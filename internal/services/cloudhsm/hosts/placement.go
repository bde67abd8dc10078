package hosts

import (
	"context"
	"fmt"
	"strings"

	"keyward/internal/services/cloudhsm"
)

// NoMachine is returned if no machine can run another HSM in an Availability Zone.
type NoMachine struct{ Zone string }

func (e *NoMachine) Error() string {
	return fmt.Sprintf("No machine offers HSMs in %s: start a node there with keyward serve --hsms DIR --hsm-zone %s", e.Zone, letter(e.Zone))
}

// letter returns the part of an Availability Zone's name that machines have, as they serve all Regions.
func letter(zone string) string { return zone[max(len(zone)-1, 0):] }

// Admit implements cloudhsm.Fleet.
func (f *Fleet) Admit(zone string) error {
	if f.choose(cloudhsm.HsmSpec{Zone: zone}) == "" {
		return &NoMachine{zone}
	}
	return nil
}

// settle returns the machine on which an HSM is made: where it was, if that machine is alive, else another of its zone. The database has
// the place before the machine gets the request.
func (f *Fleet) settle(ctx context.Context, spec cloudhsm.HsmSpec) (host string, err error) {
	v := f.view.Load()
	if p, known := v.place(spec.HsmID); known && !p.Gone && v.ready(p.Host) {
		return p.Host, nil
	}
	host = f.choose(spec)
	if host == "" {
		return "", &NoMachine{spec.Zone}
	}
	if err := f.store.Put(ctx, Place{HsmID: spec.HsmID, Host: host}); err != nil {
		return "", fmt.Errorf("choosing a machine for %s: %w", spec.HsmID, err)
	}
	return host, f.refresh(ctx)
}

// choose returns a machine of the HSM's zone that runs no other HSM of the cluster if possible, and the fewest others, or "".
func (f *Fleet) choose(spec cloudhsm.HsmSpec) (best string) {
	v := f.view.Load()
	var lowest int
	for _, host := range v.state.Machines {
		if host.Zone != letter(spec.Zone) || !v.ready(host.ID) {
			continue
		}
		load := 0
		for _, p := range v.state.Places {
			if p.Host != host.ID || p.Gone {
				continue
			}
			load++
			if r := v.report(p); r != nil && r.Entry.ClusterID == spec.ClusterID && spec.ClusterID != "" {
				load += sameCluster
			}
		}
		if best == "" || load < lowest {
			best, lowest = host.ID, load
		}
	}
	return best
}

// sameCluster is how many HSMs of other clusters weigh as much as one of the same cluster.
const sameCluster = 1000

// Machines returns all machines, sorted by name, with the IDs of their HSMs.
func (f *Fleet) Machines() (all []Status) {
	v := f.view.Load()
	for _, m := range v.state.Machines {
		s := Status{Machine: m, Ready: v.ready(m.ID)}
		for _, p := range v.state.Places {
			if p.Host == m.ID && !p.Gone {
				s.Hsms = append(s.Hsms, p.HsmID)
			}
		}
		all = append(all, s)
	}
	return all
}

// Status is a machine with its HSMs.
type Status struct {
	Machine
	Ready bool
	Hsms  []string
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
		if s.ID == name {
			return s, true
		}
		if strings.EqualFold(s.Name, name) && (!known || found.Ready) {
			found, known = s, true
		}
	}
	return found, known
}
