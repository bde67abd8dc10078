package sqlstore_test

import (
	"testing"

	"keyward/internal/keywardtest/must"
	"keyward/internal/services/kms/keys"
)

func TestSameMaterials(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	p := startProving(t).rotate()
	changed := []keys.KeyRef{{Scope: scope, ID: "k"}}
	listed := must.Get(p.KeyMaterials(ctx))

	p.exec(`UPDATE kms_key SET description = 'new'`)
	if !p.SameMaterials(ctx, listed, changed) {
		t.Error("a new description counts as new material")
	}

	if p.SameMaterials(ctx, nil, changed) {
		t.Error("a new key was missed")
	}
	if p.SameMaterials(ctx, listed[:1], changed) {
		t.Error("a rotation was missed")
	}
	if p.SameMaterials(ctx, listed, []keys.KeyRef{{Scope: scope, ID: "deleted"}}) {
		t.Error("a deletion was missed")
	}
}
