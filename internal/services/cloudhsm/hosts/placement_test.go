package hosts

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"keyward/internal/hsm/addressbook"
	"keyward/internal/services/cloudhsm"
)

// computer describes a machine for fleetOf.
type computer struct {
	id, name, zone string
	stopped        bool
	clusters       []string // the cluster of each HSM; "" for an HSM that has not reported yet
	deleted        int      // HSMs whose directories remain
}

// fleetOf returns a Fleet that has read the machines twice.
func fleetOf(computers ...computer) *Fleet {
	var v view
	for n := range 2 {
		var s State
		for _, c := range computers {
			m := Machine{ID: c.id, Name: c.name, Node: "node of " + c.id, Zone: c.zone, Beat: int64(n)}
			if c.stopped {
				m.Beat = -1
			}
			s.Machines = append(s.Machines, m)
			for i, cluster := range c.clusters {
				id := fmt.Sprint(c.id, "-", i)
				s.Places = append(s.Places, Place{HsmID: id, Host: c.id})
				s.Reports = append(s.Reports, Report{HsmID: id, Host: c.id, Node: m.Node, Entry: addressbook.Entry{ClusterID: cluster}})
			}
			for i := range c.deleted {
				s.Places = append(s.Places, Place{HsmID: fmt.Sprint(c.id, "-deleted-", i), Host: c.id, Gone: true})
			}
		}
		v = v.update(&s, second(n))
	}
	f := new(Fleet)
	f.view.Store(&v)
	return f
}

func TestChoose(t *testing.T) {
	t.Parallel()
	running := func(id string, clusters ...string) computer { return computer{id: id, zone: "a", clusters: clusters} }
	for _, c := range []struct {
		name      string
		computers []computer
		want      string
	}{
		{"no machines", nil, ""},
		{"only another zone", []computer{{id: "1", zone: "b"}}, ""},
		{"only a stopped machine", []computer{{id: "1", zone: "a", stopped: true}}, ""},
		{"the zone before the load", []computer{{id: "1", zone: "b"}, running("2", "own")}, "2"},
		{"the first of equal machines", []computer{running("1"), running("2")}, "1"},
		{"the fewest HSMs", []computer{running("1", "x", "y"), running("2", "x"), running("3", "x", "y")}, "2"},
		{"HSMs that are starting count", []computer{running("1", ""), running("2")}, "2"},
		{"deleted HSMs do not count", []computer{running("1", "x"), {id: "2", zone: "a", deleted: 2}}, "2"},
		{"away from its own cluster", []computer{running("1", "own"), running("2", "x", "y", "z")}, "2"},
		{"the fewest of its own cluster", []computer{running("1", "own", "own"), running("2", "own", "x", "y")}, "2"},
	} {
		if got := fleetOf(c.computers...).choose(cloudhsm.HsmSpec{ClusterID: "own", Zone: "eu-west-1a"}); got != c.want {
			t.Errorf("%s: chose %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAdmit(t *testing.T) {
	t.Parallel()
	f := fleetOf(computer{id: "1", zone: "a"})
	for zone, admitted := range map[string]bool{"us-east-1a": true, "eu-west-1a": true, "us-east-1b": false, "": false} {
		err := f.Admit(zone)
		if refusal, refused := errors.AsType[*NoMachine](err); refused == admitted || refused && refusal.Zone != zone {
			t.Errorf("Admit(%q) = %v", zone, err)
		}
	}
}

func TestFind(t *testing.T) {
	t.Parallel()
	lost, replacement := computer{id: "1", name: "alpha", stopped: true, clusters: []string{"x"}, deleted: 1}, computer{id: "2", name: "alpha"}
	for _, f := range []*Fleet{fleetOf(lost, replacement), fleetOf(replacement, lost)} {
		for name, want := range map[string]string{"1": "1", "2": "2", "alpha": "1", "ALPHA": "1", "beta": ""} {
			if found, known := f.Find(name); found.ID != want || known != (want != "") {
				t.Errorf("Find(%q) = %q, %v; want %q", name, found.ID, known, want)
			}
		}
		if found, _ := f.Find("1"); found.Ready || !slices.Equal(found.Hsms, []string{"1-0"}) {
			t.Errorf("the lost machine is %+v", found)
		}
	}
}
