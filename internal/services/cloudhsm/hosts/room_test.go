package hosts

import (
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/services/cloudhsm"
)

func TestHasRoom(t *testing.T) {
	t.Parallel()
	with := func(id string, hsms int) computer {
		return computer{id: id, zone: "a", clusters: slices.Repeat([]string{"x"}, hsms)}
	}
	away := computer{id: "away", zone: "a", stopped: true, clusters: []string{"x"}}
	oneFree := []computer{with("1", 49), away}
	const zone = "us-west-2a"

	for name, c := range map[string]struct {
		computers []computer
		hsm       cloudhsm.Hsm // of any account
		want      bool
	}{
		"the last ports":       {computers: oneFree, want: true},
		"full":                 {computers: []computer{with("1", 50)}},
		"overfull beside room": {computers: []computer{with("1", 60), with("2", 49)}, want: true},
		"room in another zone": {computers: []computer{with("1", 50), {id: "2", zone: "b"}}},
		"room on a lost host":  {computers: []computer{with("1", 50), away}},
		"other programs":       {computers: []computer{{id: "1", zone: "a", busyPorts: 99}}},
		"deleted HSMs":         {computers: []computer{{id: "1", zone: "a", deleted: 50}}, want: true},
		"two nodes on one computer": {
			computers: []computer{{id: "1", zone: "a", address: "x", busyPorts: 98}, {id: "2", zone: "a", address: "x", busyPorts: 98}},
			hsm:       cloudhsm.Hsm{ID: "new", Zone: zone},
		},

		"promised":                 {oneFree, cloudhsm.Hsm{ID: "new", Zone: zone}, false},
		"promised in another zone": {oneFree, cloudhsm.Hsm{ID: "new", Zone: "us-west-2b"}, true},
		"promised and deleted":     {oneFree, cloudhsm.Hsm{ID: "new", Zone: zone, State: types.HsmStateDeleteInProgress}, true},
		"counted once":             {oneFree, cloudhsm.Hsm{ID: "1-0", Zone: zone}, true},
		"needed for a fenced HSM":  {oneFree, cloudhsm.Hsm{ID: "away-0", Zone: zone}, false},
		"a member stays away":      {oneFree, cloudhsm.Hsm{ID: "away-0", Zone: zone, Member: true}, true},
	} {
		clusters := []*cloudhsm.Cluster{{Hsms: []cloudhsm.Hsm{c.hsm}}}
		f := fleetOf(c.computers...)

		if got := f.HasRoom("us-east-1a", clusters); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
		if err := f.Admit("us-east-1a"); err != nil {
			t.Errorf("%s: existing HSMs could not be made again: %v", name, err)
		}
	}
}
