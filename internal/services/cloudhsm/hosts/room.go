package hosts

import (
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/hsm/addressbook"
	"keyward/internal/services/cloudhsm"
)

// HasRoom implements cloudhsm.Fleet.
func (f *Fleet) HasRoom(zone string, clusters []*cloudhsm.Cluster) bool {
	v := f.view.Load()

	free := make(map[string]int) // by address, whose ports the nodes on one computer share
	for _, m := range v.state.Machines {
		if m.Zone == letter(zone) && v.ready(m.ID) {
			free[m.Address] = max(free[m.Address], v.room(m.ID))
		}
	}

	var room int
	for _, n := range free {
		room += n
	}
	for _, c := range clusters {
		for _, h := range c.Hsms {
			if letter(h.Zone) == letter(zone) && v.awaitsMachine(h) {
				room--
			}
		}
	}
	return room > 0
}

// busyPorts also accepts the count of a machine's earlier node, which is better than none.
func (v *view) busyPorts(id string) int {
	if n := slices.IndexFunc(v.state.Checks, func(c Checked) bool { return c.Host == id }); n >= 0 {
		return v.state.Checks[n].BusyPorts
	}
	return 0
}

// room returns how many more HSMs a machine has ports for.
func (v *view) room(id string) int {
	room := addressbook.Capacity(v.busyPorts(id))
	for _, p := range v.state.Places {
		if p.Host == id && !p.Gone {
			room--
		}
	}
	return max(room, 0)
}

// isOn reports whether an HSM has its place on a machine.
func (v *view) isOn(hsmID, machine string) bool {
	p, known := v.place(hsmID)
	return known && p.Host == machine && !p.Gone
}

// awaitsMachine reports whether an HSM will need ports that room does not count yet. A member stays
// on a machine that is away, while other HSMs are made again elsewhere.
func (v *view) awaitsMachine(h cloudhsm.Hsm) bool {
	if h.State == types.HsmStateDeleteInProgress {
		return false
	}

	p, known := v.place(h.ID)
	return !known || p.Gone || !v.ready(p.Host) && !h.Member
}
