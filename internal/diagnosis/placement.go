package diagnosis

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
)

// sharesDisk reports whether two machines are one, or nodes at one address. Nodes at a loopback address are a trial on one computer.
func (m *Machine) sharesDisk(other *Machine) bool {
	at, err := netip.ParseAddr(m.Address)
	return m == other || m.Address == other.Address && err == nil && !at.IsLoopback()
}

// sharesComputer also includes trials, and containers with addresses of their own, which may have disks of their own.
func (m *Machine) sharesComputer(other *Machine) bool {
	return m == other || m.Address != "" && m.Address == other.Address || m.BootID != "" && m.BootID == other.BootID
}

// groupHsms puts active HSMs together whose machines are alike. An HSM without a known machine is alone.
func (c *chain) groupHsms(alike func(a, b *Machine) bool) (groups [][]hsmtypes.Hsm) {
	for _, h := range c.activeHsms() {
		at := slices.IndexFunc(groups, func(group []hsmtypes.Hsm) bool {
			a, b := c.machineOf(group[0]), c.machineOf(h)
			return a != nil && b != nil && alike(a, b)
		})
		if at < 0 {
			at, groups = len(groups), append(groups, nil)
		}
		groups[at] = append(groups[at], h)
	}
	return groups
}

// spread says over how many zones the active HSMs are spread. Zones mean nothing if HSMs run on one computer.
func (c *chain) spread() string {
	if computers := len(c.groupHsms((*Machine).sharesComputer)); computers < len(c.activeHsms()) {
		return "on " + count(computers, "host")
	}
	return "in " + count(len(zones(c.activeHsms())), "zone")
}

// sharedMachine finds HSMs that are lost together. It reports the first group, because a free machine helps only one.
func sharedMachine(c *chain) []found {
	for _, group := range c.groupHsms((*Machine).sharesDisk) {
		if len(group) < 2 {
			continue
		}
		var f found
		var ids []string
		for _, h := range group {
			m := c.machineOf(h)
			ids = append(ids, aws.ToString(h.HsmId))
			f.evidence = append(f.evidence, c.Machines.evidence(fmt.Sprintf("%s at %s runs %s", m.Name, m.Address, aws.ToString(h.HsmId))))
		}
		f.sentence = fmt.Sprintf("The HSMs %s run on the same host, %s. A host or disk failure would take out all of them.",
			strings.Join(ids, ", "), c.machineOf(group[0]).Name)
		f.needs.steps = c.separate(group)
		return []found{f}
	}
	return nil
}

// separate returns the steps that take one HSM away from the others of its group.
func (c *chain) separate(group []hsmtypes.Hsm) []Step {
	if at := slices.IndexFunc(group, c.hasFreeMachine); at >= 0 {
		return c.move(group[at])
	}
	h := group[len(group)-1]
	steps := []Step{offerMachine("Start a node on another host", h)}
	if slices.ContainsFunc(group[:len(group)-1], func(o hsmtypes.Hsm) bool { return zoneOf(o) == zoneOf(h) }) {
		steps = append(steps, c.deleteHsm(fmt.Sprintf("Alternatively, delete %s. No keys are lost, because its host "+
			"runs another HSM in the same zone with the same keys.", aws.ToString(h.HsmId)), h))
	}
	return steps
}

// wrongZone finds HSMs whose machine has got another zone since they were made.
func wrongZone(c *chain) (all []found) {
	for _, h := range slices.Concat(c.activeHsms(), c.hsms(hsmtypes.HsmStateDegraded)) {
		m, active := c.machineOf(h), h.State == hsmtypes.HsmStateActive
		if m == nil || !m.Ready || strings.HasSuffix(zoneOf(h), m.Zone) || !active && c.offersHsms(zoneOf(h)) { // the last one moves by itself
			continue
		}
		f := found{
			sentence: fmt.Sprintf("The HSM %s belongs in %s, but its host %s is now in zone %s.",
				aws.ToString(h.HsmId), zoneOf(h), m.Name, m.Zone),
			evidence: []Evidence{c.Machines.evidence(m.Name + " is in zone " + m.Zone)},
			needs: needs{machines: []Step{offerMachine("Restart the node on "+m.Name+
				" in its previous zone, or start a node on another host", h)}},
		}
		if active && c.hasFreeMachine(h) {
			f.needs = needs{steps: c.move(h)}
		}
		all = append(all, f)
	}
	return all
}

func zoneOf(h hsmtypes.Hsm) string { return aws.ToString(h.AvailabilityZone) }

// hasFreeMachine reports whether a machine in the zone of an HSM shares its disk with no HSM of the cluster.
func (c *chain) hasFreeMachine(h hsmtypes.Hsm) bool {
	for n := range c.Machines.Value {
		m := &c.Machines.Value[n]
		used := slices.ContainsFunc(c.cluster().Hsms, func(o hsmtypes.Hsm) bool { return c.machineOf(o) != nil && m.sharesDisk(c.machineOf(o)) })
		if m.Ready && m.Fault == nil && !used && strings.HasSuffix(zoneOf(h), m.Zone) {
			return true
		}
	}
	return false
}

// offerMachine returns a step that a person does, so that the zone of an HSM has a machine for it.
func offerMachine(what string, h hsmtypes.Hsm) Step {
	zone := zoneOf(h)
	return Step{Purpose: fmt.Sprintf("%s (keyward serve --hsms DIR --hsm-zone %s), then run the doctor again.",
		what, zone[max(len(zone)-1, 0):])}
}

// move returns the steps that replace an active HSM by one on a free machine.
func (c *chain) move(h hsmtypes.Hsm) []Step {
	p := &planner{chain: c, target: c.clusterID()}
	p.addHsm("Another HSM host is available. ", zoneOf(h), len(c.activeHsms())+1)
	return append(p.planned, c.deleteHsm(fmt.Sprintf("Delete %s, which the new HSM replaces.", aws.ToString(h.HsmId)), h))
}

func (c *chain) deleteHsm(purpose string, h hsmtypes.Hsm) Step {
	return Step{Purpose: purpose, Deletes: true}.with(c.hsmDeletion(c.clusterID(), aws.ToString(h.HsmId)))
}
