package diagnosis_test

import (
	"slices"
	"strings"
	"testing"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
)

// onMachines gives each of the two HSMs a machine in its zone, and then lets edit change them.
func onMachines(edit func(s *diagnosis.Store, a, b *diagnosis.Machine)) func(*testing.T, *diagnosis.Facts) {
	return func(_ *testing.T, f *diagnosis.Facts) {
		s := &f.Stores[0]
		s.Machines.Source = "keyward:ListMachines"
		for n, h := range s.Cluster.Value.Hsms {
			zone := (*h.AvailabilityZone)[len(*h.AvailabilityZone)-1:]
			s.Machines.Value = append(s.Machines.Value, diagnosis.Machine{
				Name: "kms-" + zone, Address: []string{"10.0.0.1", "10.0.0.2"}[n], BootID: zone, Zone: zone, Ready: true, HsmIds: []string{*h.HsmId},
			})
		}
		edit(s, &s.Machines.Value[0], &s.Machines.Value[1])
	}
}

func oneAddress(_ *diagnosis.Store, a, b *diagnosis.Machine) { b.Address = a.Address }
func otherZone(_ *diagnosis.Store, _, b *diagnosis.Machine)  { b.Zone = "c" }

func TestPlacement(t *testing.T) {
	type edit = func(s *diagnosis.Store, a, b *diagnosis.Machine)
	withSpare := func(first edit) edit {
		return func(s *diagnosis.Store, a, b *diagnosis.Machine) {
			spare := diagnosis.Machine{Name: "spare", Address: "10.0.0.3", Zone: b.Zone, Ready: true}
			first(s, a, b)
			s.Machines.Value = append(s.Machines.Value, spare)
		}
	}
	for _, c := range []struct {
		name     string
		edit     edit
		text     string   // in the link of the HSMs
		findings []string // their IDs
		steps    []string // a part of each
	}{
		{"apart", func(*diagnosis.Store, *diagnosis.Machine, *diagnosis.Machine) {}, "2 active in 2 zones", nil, nil},
		{"containers", func(_ *diagnosis.Store, a, b *diagnosis.Machine) { b.BootID = a.BootID }, "2 active on 1 host", nil, nil},
		{"a trial", func(_ *diagnosis.Store, a, b *diagnosis.Machine) { a.Address, b.Address = "::1", "::1" }, "2 active on 1 host", nil, nil},
		{"two nodes on one machine", oneAddress, "run on the same host", []string{"shared-machine"}, []string{"--hsm-zone b"}},
		{"and a free one", withSpare(oneAddress), "run on the same host", []string{"shared-machine"}, []string{"create-hsm", "delete-hsm"}},
		{"another zone", otherZone, "now in zone c", []string{"wrong-zone"}, []string{"--hsm-zone b"}},
		{"and a free machine", withSpare(otherZone), "now in zone c", []string{"wrong-zone"}, []string{"create-hsm", "delete-hsm"}},
		{"and fenced", func(s *diagnosis.Store, a, b *diagnosis.Machine) {
			otherZone(s, a, b)
			s.Cluster.Value.Hsms[1].State = hsmtypes.HsmStateDegraded
		}, "now in zone c", []string{"wrong-zone"}, []string{"--hsm-zone b"}},
	} {
		f := diagnosistest.Healthy(t).Facts()
		onMachines(c.edit)(t, &f)
		k := diagnosis.Diagnose(f).KeyStores[0]
		link := k.Links[slices.IndexFunc(k.Links, func(l diagnosis.Link) bool { return l.Name == diagnosis.LinkHsms })]
		has := func(s diagnosis.Step, part string) bool { return strings.Contains(s.Purpose+s.Command, part) }
		if !strings.Contains(link.Text, c.text) || !slices.Equal(ids(k), c.findings) || !slices.EqualFunc(k.Repair, c.steps, has) {
			t.Errorf("%s: %q, %q, %+v", c.name, link.Text, ids(k), k.Repair)
		}
	}
}
