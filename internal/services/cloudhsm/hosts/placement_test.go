package hosts

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/services/cloudhsm"
)

// computer describes a machine for fleetOf.
type computer struct {
	id, name, zone string
	address        string
	stopped        bool
	clusters       []string // the cluster of each HSM; "self" for the one that is placed
	deleted        int      // HSMs whose directories remain
	busyPorts      int
}

// fleetOf returns a Fleet that has read the machines twice.
func fleetOf(computers ...computer) *Fleet {
	var v view
	for n := range 2 {
		var s State
		for _, c := range computers {
			m := Machine{ID: c.id, Name: c.name, Node: "node of " + c.id, Zone: c.zone, Address: cmp.Or(c.address, c.id), Beat: int64(n)}
			if c.stopped {
				m.Beat = -1
			}
			s.Machines = append(s.Machines, m)
			s.Checks = append(s.Checks, Checked{Host: c.id, Node: m.Node, BusyPorts: c.busyPorts})
			for i, cluster := range c.clusters {
				id := fmt.Sprint(c.id, "-", i)
				if cluster == "self" {
					id = cluster
				}
				s.Places = append(s.Places, Place{HsmID: id, Host: c.id})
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
		{"deleted HSMs do not count", []computer{running("1", "x"), {id: "2", zone: "a", deleted: 2}}, "2"},
		{"away from its own cluster", []computer{running("1", "own"), running("2", "x", "y", "z")}, "2"},
		{"the fewest of its own cluster", []computer{running("1", "own", "own"), running("2", "own", "x", "y")}, "2"},
		{"where it was", []computer{running("1"), running("2", "self", "x")}, "2"},
		{"not where it was beside its cluster", []computer{running("1", "self", "own"), running("2", "x")}, "2"},
		{"not where it was in another zone", []computer{{id: "1", zone: "b", clusters: []string{"self"}}, running("2", "x")}, "2"},
		{"not on a full machine", []computer{{id: "1", zone: "a", busyPorts: 99}, running("2", "own")}, "2"},
		{"only a full machine", []computer{{id: "1", zone: "a", busyPorts: 98, clusters: []string{"x"}}}, ""},
		{"in its place on a full machine", []computer{{id: "1", zone: "a", busyPorts: 98, clusters: []string{"self"}}}, "1"},
		{"beside its cluster if it must", []computer{running("1", "own")}, "1"},
		{"away from another node on the same computer", []computer{
			{id: "1", zone: "a", address: "shared"}, running("2", "x"), {id: "3", zone: "b", address: "shared", clusters: []string{"own"}},
		}, "2"},
	} {
		var siblings []string
		for _, m := range c.computers {
			for i, cluster := range m.clusters {
				if cluster == "own" {
					siblings = append(siblings, fmt.Sprint(m.id, "-", i))
				}
			}
		}
		if got := fleetOf(c.computers...).view.Load().choose(cloudhsm.HsmSpec{HsmID: "self", Zone: "eu-west-1a"}, siblings); got != c.want {
			t.Errorf("%s: chose %q, want %q", c.name, got, c.want)
		}
	}
}

func TestVacancies(t *testing.T) {
	t.Parallel()
	v := fleetOf(computer{id: "spare", zone: "a"}, computer{id: "2", zone: "b"}, computer{id: "3", zone: "c", stopped: true}).view.Load()
	for _, c := range []struct {
		name string
		hsm  cloudhsm.Hsm
		want []string
	}{
		{"a fenced HSM", cloudhsm.Hsm{Zone: "eu-west-1c"}, []string{"c"}},
		{"a member may have the only copy of keys", cloudhsm.Hsm{Zone: "eu-west-1c", Member: true}, nil},
		{"an HSM that is being deleted", cloudhsm.Hsm{Zone: "eu-west-1c", State: types.HsmStateDeleteInProgress}, nil},
		{"a zone with a machine", cloudhsm.Hsm{Zone: "eu-west-1b"}, nil},
		{"the spare's own zone", cloudhsm.Hsm{Zone: "eu-west-1a"}, []string{"a"}},
	} {
		if got := v.vacancies([]*cloudhsm.Cluster{{Hsms: []cloudhsm.Hsm{c.hsm}}}, "spare"); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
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
