package keys

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"keyward/internal/keywardtest/must"
)

func FuzzParseBlob(f *testing.F) {
	f.Add([]byte{})
	f.Add(append([]byte{singleRegion}, make([]byte, 100)...))
	f.Add(append([]byte{unmarked}, make([]byte, 100)...))
	f.Add(append([]byte{multiRegion}, make([]byte, 100)...))
	f.Add(make([]byte, maxBlob+1))
	f.Add(must.Get(framed(FromPlaintext, 1, boxOverhead)))
	f.Add(must.Get(framed(FromKeySpec, 300, boxOverhead)))
	f.Fuzz(func(t *testing.T, blob []byte) {
		c, err := ParseBlob(blob)
		if err != nil {
			return
		}
		h, sealed := c.Header, c.Sealed
		whole := append(h[:], sealed...)
		if h[0] != unmarked {
			whole = append(append(h[:], c.mark[:]...), sealed...)
		}
		if !c.Frame.isZero() {
			whole = must.Value(c.encodeFramed())(t)
		}
		if !bytes.Equal(whole, blob) || len(sealed) == 0 || len(blob) > maxBlob {
			t.Errorf("%x was parsed into %x and %x", blob, h, sealed)
		}
		again, err := headerOf(&Key{ID: h.KeyID()}, &MaterialRecord{})
		if err != nil || !bytes.Equal(again[1:17], h[1:17]) {
			t.Errorf("key id %q of %x: %x, %v", h.KeyID(), h, again, err)
		}
	})
}

// Different encryption contexts must have different encodings, whatever the order of the map.
func TestAuthenticatedIsInjective(t *testing.T) {
	context := rapid.MapOfN(rapid.StringMatching(`[ab]{0,2}`), rapid.StringMatching(`[ab]{0,2}`), 0, 3)
	rapid.Check(t, func(t *rapid.T) {
		a, b := context.Draw(t, "a"), context.Draw(t, "b")
		same := len(a) == len(b)
		for k, v := range a {
			other, ok := b[k]
			same = same && ok && other == v
		}
		k, h := Snapshot{identity: "arn"}, Header{}
		if equal := bytes.Equal(k.Authenticated(Frame{}, &h, a), k.Authenticated(Frame{}, &h, b)); equal != same {
			t.Fatalf("%v and %v: equal %v", a, b, equal)
		}
	})
}
