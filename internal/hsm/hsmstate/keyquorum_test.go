package hsmstate

import (
	"slices"
	"testing"

	"keyward/internal/hsm/hsmproto"
)

// TestKeyApproversPages lists several pages, among keys without a quorum and deleted keys.
func TestKeyApproversPages(t *testing.T) {
	m := activatedMachine(t)
	var want []uint64
	for range 2000 {
		k := m.keys[m.Apply(generate("")).Key.Reference]
		if k.Reference%3 == 0 {
			continue
		}
		m.removeKey(k)
		k.Quorum = &keyQuorum{Values: hsmproto.KeyQuorum{Manage: 2, Use: 2}}
		m.addKey(k)
		if k.Reference%3 == 1 {
			want = append(want, k.Reference)
		} else {
			m.removeKey(k)
		}
	}
	for _, m := range []*Machine{m, restart(t, m)} {
		var got []uint64
		for page := m.KeyApprovers(0); len(page.Keys) > 0 && len(got) <= len(want); page = m.KeyApprovers(got[len(got)-1]) {
			if len(page.Keys) == len(want) {
				t.Fatal("one page has all keys")
			}
			for _, k := range page.Keys {
				got = append(got, k.Reference)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
