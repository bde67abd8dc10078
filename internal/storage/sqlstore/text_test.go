package sqlstore_test

import (
	"errors"
	"testing"

	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/network"
)

var unstorableTexts = []string{"a\x00b", "caf\xe9"}

func TestUnstorableTextIsRejected(t *testing.T) {
	t.Parallel()
	p := startProving(t)

	for _, text := range unstorableTexts {
		results := map[string]error{
			"new key": p.KMS().Change(t.Context(), nil, func(tx keys.Tx) error {
				return tx.InsertKey(&keys.Key{Scope: scope, ID: "new", Description: text})
			}),
			"changed key": p.updateKey(func(k *keys.Key) { k.Description = text }),
			"new group": p.Network().Change(t.Context(), nil, func(tx network.Tx) error {
				return tx.InsertGroup(&network.Group{Description: text})
			}),
			"changed interface": p.Network().Change(t.Context(), nil, func(tx network.Tx) error {
				return tx.UpdateInterface(&network.Interface{Description: text})
			}),
		}
		for name, err := range results {
			if !errors.Is(err, fault.ErrUnstorableText) {
				t.Errorf("%s with %q: got %v, want ErrUnstorableText", name, text, err)
			}
		}
	}
}

func TestKeyWithUnstorableTextCanStillChange(t *testing.T) {
	t.Parallel()

	for _, text := range unstorableTexts {
		p := startProving(t)
		p.exec(`UPDATE kms_key SET description = ?`, text) // as an earlier release stored it
		p.rotate()

		must.Do(t, p.updateKey(func(k *keys.Key) { k.State = "PendingDeletion" }))

		err := p.updateKey(func(k *keys.Key) { k.Description += "c" })
		if !errors.Is(err, fault.ErrUnstorableText) {
			t.Errorf("appending to %q: got %v, want ErrUnstorableText", text, err)
		}
	}
}

func (p *proving) updateKey(change func(*keys.Key)) error {
	key := must.Get(p.KMS().Key(p.t.Context(), scope, "k"))
	change(key)
	return p.KMS().Change(p.t.Context(), nil, func(tx keys.Tx) error { return tx.UpdateKey(key) })
}
