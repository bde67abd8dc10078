//go:build long

package nodes

import (
	"crypto/rand"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/base/durable/disktest"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// TestDiskOfHSMsFills uses a quarter of a node's disk in a day. Another node must warn of it. With a full disk, the node must still start.
func TestDiskOfHSMsFills(t *testing.T) {
	dir, database := t.TempDir(), postgrestest.Database(t, "")
	disktest.Mount(t, dir, 16<<20)
	other := keywardtest.Nodes(t, database, 1, keywardtest.Options{Args: []string{"--dev"}})[0]
	node := other.Join(database, keywardtest.Options{Args: []string{"--hsms", filepath.Join(dir, "hsms"), "--trail", t.TempDir()}})
	for _, series := range []string{`keyward_disk_bytes{directory="hsms"} 1.6777216e+07`, `keyward_disk_free_bytes{directory="trail"}`} {
		if !strings.Contains(metrics(t, node), series) {
			t.Errorf("the metrics lack %s", series)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "day"), make([]byte, 4<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	other.Shell(t.TempDir(), "keyward clock advance 1d", "")
	other.Await("a warning", func() bool {
		return strings.Contains(other.Shell(t.TempDir(), "keyward doctor 2>&1 || true", ""), filepath.Join(dir, "hsms"))
	})

	node.Stop()
	disktest.Fill(t, dir)
	node.Up()
	node.Shell(t.TempDir(), "keyward admin list-accounts", "")
}

// TestEventsAreRemovedAtNodes fills the disk with a node's trail. The removal must free it, and shrink the table of events.
func TestEventsAreRemovedAtNodes(t *testing.T) {
	dir, database := t.TempDir(), postgrestest.Database(t, "")
	disktest.Mount(t, dir, 1<<20)
	node := keywardtest.Nodes(t, database, 1, keywardtest.Options{Trails: dir})[0]
	key := must.Get(node.KMS().CreateKey(t.Context(), nil)).KeyMetadata.KeyId
	for range 10 { // so that the removal frees more blocks than the next files take
		noise := make([]byte, 2000)
		rand.Read(noise)
		context := map[string]string{"noise": hex.EncodeToString(noise)}
		must.Get(node.KMS().Encrypt(t.Context(), &kms.EncryptInput{KeyId: key, Plaintext: []byte("x"), EncryptionContext: context}))
	}
	deliver(t, node)
	digestEnd := time.Now().Truncate(time.Second).Add(time.Second) // at the latest, because a digest lasts at least a second
	disktest.Fill(t, dir)
	keywardtest.WantTexts(t, node.Shell("", "fails keyward doctor 2>&1", ""), dir, "arn:aws:iam::111122223333:root")
	node.Await("the end of the digest", func() bool { return time.Now().After(digestEnd) })
	const flags = ` --database "$DATABASE" --seal-key "$SEAL_KEY"`
	if out := node.Shell("", "keyward admin trail remove --confirm --before "+time.Now().UTC().Format(time.RFC3339Nano)+flags+" 2>&1", ""); strings.Contains(out, "warning") {
		t.Error(out)
	}
	deliver(t, node)
	keywardtest.WantTexts(t, node.Shell(dir, "keyward admin trail verify --trail 0"+flags, ""), "removed by admin trail remove", "1 digests, 1 log files")
}
