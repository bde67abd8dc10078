package hsmstate

import (
	"testing"

	"keyward/internal/hsm/hsmproto"
)

// The digests are those of 0.11.0. If one changed, no stored manifest would match its cluster.
func TestDigestIsStable(t *testing.T) {
	for keyType, want := range map[string]string{
		hsmproto.TypeEC:      "028dd811b06ce4b1bbf482b03d4b607658bff24cd63d1078a924aed4dbcaedad",
		hsmproto.TypeEd25519: "f1cce8a442cf22435d64dad38daaa5d4c1dbde72b72f5feae2fb87b637f22eea",
		hsmproto.TypeMLDSA:   "18e2815bbff49741aea46fd618b6de077ae87ed707fa7d425802c6a84f71b62f",
	} {
		m := activatedMachine(t)
		k := NewKey{Class: hsmproto.ClassPublic, Type: keyType, Public: []byte("p")}
		if r := m.Apply(&AddKeys{Session: "c", Keys: []NewKey{k}, Hsms: defaultCopies}); r.Refusal != nil {
			t.Fatal(r.Refusal)
		}

		if got := must(m.Digest()); got != want {
			t.Errorf("%s: got %s, want %s", keyType, got, want)
		}
	}
}
