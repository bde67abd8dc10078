package hosts

import (
	"fmt"
	"slices"
	"strings"

	"keyward/internal/hsm/addressbook"
)

// Fault describes a problem that stops the HSMs of a machine that still reaches the database. The zero value means no problem.
type Fault struct {
	Code   string // one of the constants below
	Cause  string // a clause that names the machine
	Remedy string // sentences for the machine's owner
}

// Codes of faults.
const (
	FaultAddress = "wrong-address" // the machine does not have its address, or others cannot use it
	FaultBlocked = "blocked"       // connections to or from the machine fail
	FaultStart   = "failing"       // an HSM cannot start
)

// cutsOff reports whether the fault concerns all HSMs of the machine.
func (f Fault) cutsOff() bool { return f.Code == FaultAddress || f.Code == FaultBlocked }

var ports = fmt.Sprintf("TCP ports %d to %d", addressbook.FirstSharedPort, addressbook.LastSharedPort)

// fault returns the fault of a machine.
func (v *view) fault(m *Machine) Fault {
	if !v.ready(m.ID) {
		return Fault{}
	}
	name := v.name(m)
	if v.checked(m).AddressGone {
		return Fault{
			FaultAddress, fmt.Sprintf("host %s does not have the address %s that its HSMs must listen on", name, m.Address),
			fmt.Sprintf("Restart the node on %s, or assign the host the address %s. "+
				"If --hsm-address or KEYWARD_HSM_ADDRESS is set, correct it first.", name, m.Address),
		}
	}
	if f := v.networkFault(m); f.Code != "" {
		return f
	}
	for _, p := range v.state.Places {
		if r := v.report(p); p.Host == m.ID && !p.Gone && r != nil && r.Node == m.Node && r.Health.StartError != "" {
			return Fault{
				FaultStart, fmt.Sprintf("host %s cannot start HSM %s: %s", name, p.HsmID, r.Health.StartError),
				fmt.Sprintf("Fix the cause of this error on %s. The node retries automatically.", name),
			}
		}
	}
	return Fault{}
}

// networkFault returns the fault of a machine that is the cause of failed connections.
func (v *view) networkFault(m *Machine) Fault {
	var callers, targets []string
	var reason, ownReason string
	for _, o := range v.others(m) {
		if why := v.unreached(o, m); why != "" && !v.blamesCaller(o, m) {
			callers, reason = append(callers, v.name(o)), why
		}
		if why := v.unreached(m, o); why != "" && v.blamesCaller(m, o) {
			targets, ownReason = append(targets, v.name(o)), why
		}
	}
	name := v.name(m)
	open := fmt.Sprintf("Open %s between %s (%s) and the other nodes, in both directions, in the host firewalls and in the network.", ports, name, m.Address)
	switch {
	case len(callers) > 0 && slices.Contains(localAddresses, m.Address) && (reason == reasonOwn || reason == reasonRefused):
		return Fault{
			FaultAddress, fmt.Sprintf("host %s advertises its HSMs at %s, where other hosts cannot reach its %s (%s)", name, m.Address, ports, reason),
			fmt.Sprintf("Set --hsm-address or KEYWARD_HSM_ADDRESS on %s to its network address, and restart its node.", name),
		}
	case len(callers) > 0:
		return Fault{FaultBlocked, fmt.Sprintf("%s of host %s at %s cannot be reached from %s (%s)", ports, name, m.Address, strings.Join(callers, ", "), reason), open}
	case len(targets) > 0:
		return Fault{FaultBlocked, fmt.Sprintf("host %s at %s cannot reach %s of %s (%s)", name, m.Address, ports, strings.Join(targets, ", "), ownReason), open}
	}
	return Fault{}
}

// localAddresses lead each machine to itself. A node takes the first if the database runs on its machine.
var localAddresses = []string{"127.0.0.1", "::1", "0.0.0.0", "::"}

// blamesCaller reports whether a failed connection is the fault of the machine that opened it: it reaches none of several machines, and
// all others reach the target.
func (v *view) blamesCaller(caller, target *Machine) bool {
	others := v.others(caller)
	return len(others) > 1 && !slices.ContainsFunc(others, func(o *Machine) bool {
		return v.unreached(caller, o) == "" || v.unreached(o, target) != ""
	})
}

// others returns the machines that run and have their addresses, except m.
func (v *view) others(m *Machine) (all []*Machine) {
	for i := range v.state.Machines {
		if o := &v.state.Machines[i]; o.ID != m.ID && v.ready(o.ID) && !v.checked(o).AddressGone {
			all = append(all, o)
		}
	}
	return all
}

// unreached returns why one machine does not reach another, or "".
func (v *view) unreached(caller, target *Machine) string {
	return v.checked(caller).Unreached[target.Node]
}

// checked returns the result of the check by a machine's present node.
func (v *view) checked(m *Machine) Checked {
	for _, c := range v.state.Checks {
		if c.Host == m.ID && c.Node == m.Node {
			return c
		}
	}
	return Checked{}
}

// shortID is the length of the ID prefix that distinguishes machines with the same name.
const shortID = 6

// name returns the name of a machine in messages. If another machine has it too, the beginning of the ID follows.
func (v *view) name(m *Machine) string {
	if slices.ContainsFunc(v.state.Machines, func(o Machine) bool { return o.ID != m.ID && strings.EqualFold(o.Name, m.Name) }) {
		return fmt.Sprintf("%s/%.*s", m.Name, shortID, m.ID)
	}
	return m.Name
}
