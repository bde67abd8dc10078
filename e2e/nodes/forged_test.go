//go:build long

package nodes

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// TestForgedRows edits the database with plain SQL.
func TestForgedRows(t *testing.T) {
	t.Parallel()
	keywardtest.EditsRecords(t)
	trails := t.TempDir()
	node := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{Trails: trails})[0]
	edit := func(statement string) { node.Shell(t.TempDir(), `psql -v ON_ERROR_STOP=1 "$DATABASE"`, statement) }

	victim, content := filepath.Join(trails, "seal.key"), []byte("a file beside the trail's directory")
	if err := os.WriteFile(victim, content, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"../seal.key", "AWSLogs/../../seal.key"} {
		edit(`INSERT INTO trail_file (account, region, kind, path, start_ms, end_ms, digest, written, hash, file_hash, oldest_ms, newest_ms, signature)
			VALUES ('111122223333', 'us-east-1', 'log', '` + path + `', 1, 2, 0, 0, '', '', 1, 2, '')`)
	}
	node.Shell(t.TempDir(), "keyward admin trail deliver", "")
	if !bytes.Equal(must.Get(os.ReadFile(victim)), content) {
		t.Error("a path in the database has overwritten a file outside the trail")
	}

	signing := &kms.CreateKeyInput{KeySpec: types.KeySpecEccNistP256, KeyUsage: types.KeyUsageTypeSignVerify}
	release, own := must.Get(node.KMS().CreateKey(t.Context(), signing)).KeyMetadata, must.Get(node.KMS().CreateKey(t.Context(), signing)).KeyMetadata
	node.Stop()
	edit(fmt.Sprintf(`UPDATE kms_key SET material_id = (SELECT material_id FROM kms_key WHERE id = '%s') WHERE id = '%s'`, *release.KeyId, *own.KeyId))
	node.AcceptRecords() // as in an installation without proofs
	node.Up()
	for _, key := range []*types.KeyMetadata{release, own} { // the first fills the cache
		_, err := node.KMS().Sign(t.Context(), &kms.SignInput{KeyId: key.KeyId, Message: content, SigningAlgorithm: types.SigningAlgorithmSpecEcdsaSha256},
			func(o *kms.Options) { o.RetryMaxAttempts = 1 })
		if (err == nil) != (key == release) {
			t.Errorf("signing with the edited key (%t): %v", key == own, err)
		}
	}

	node.Stop()
	edit(`DELETE FROM setting WHERE name = 'root key'`)
	out := node.Shell(t.TempDir(), `timeout 60 keyward serve --database "$DATABASE" --seal-key "$SEAL_KEY" --listen 127.0.0.1:0 2>&1 || true
psql -At "$DATABASE" -c "SELECT count(*) || ' root keys' FROM setting WHERE name = 'root key'"`, "")
	keywardtest.WantTexts(t, out, "its root key is missing", "0 root keys")
}
