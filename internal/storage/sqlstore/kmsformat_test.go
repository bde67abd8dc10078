package sqlstore_test

import (
	"slices"
	"testing"

	"keyward/internal/keywardtest/must"
)

// Commands read the database of a server that has not been restarted since the upgrade.
func TestKeysBeforeTheFormatMigration(t *testing.T) {
	t.Parallel()
	p := startProving(t).rotate()
	p.exec(`ALTER TABLE kms_key DROP COLUMN ciphertext_format; DELETE FROM goose_db_version WHERE version_id > 43`)

	if scopes := must.Value(p.ScopesOfKey(t.Context(), "k"))(t); !slices.Contains(scopes, scope) {
		t.Errorf("the key is in %v", scopes)
	}
	if bad := p.badRows(); bad != nil {
		t.Errorf("the bad rows are %v", bad)
	}

	p.exec(`UPDATE kms_key SET description = 'edited'`)
	if bad := p.badRows(); len(bad) != 1 || bad[0].KeyARN() != scope.Key("k") {
		t.Errorf("after an edit, the bad rows are %v", bad)
	}
}
