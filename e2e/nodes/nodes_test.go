//go:build long

// Package nodes tests `keyward serve`: nodes that share a PostgreSQL database.
package nodes

import (
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/operator"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }

// TestNodesShareKeys encrypts at one node and decrypts at the other. Then it changes their seal from a key file to a key in another KMS.
func TestNodesShareKeys(t *testing.T) {
	t.Parallel()
	other := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	seal, env := other.SealForOthers(t, other.Endpoint)
	nodes := keywardtest.Nodes(t, postgrestest.Database(t, ""), 3, keywardtest.Options{Env: env, Race: true})
	a, b := nodes[0].KMS(), nodes[1].KMS()
	key, err := a.CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	box, err := b.Encrypt(t.Context(), &kms.EncryptInput{KeyId: key.KeyMetadata.KeyId, Plaintext: []byte("attack at dawn")})
	if err != nil {
		t.Fatal(err)
	}
	plain, err := a.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: box.CiphertextBlob})
	if err != nil || string(plain.Plaintext) != "attack at dawn" {
		t.Errorf("%q, %v", plain.Plaintext, err)
	}
	noteBackup(t, nodes)
	changeSeal(t, nodes, "export "+strings.Join(env, " ")+" KEYWARD_DATABASE=$DATABASE\n", seal, func(at *keywardtest.Installation) error {
		_, err := at.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: box.CiphertextBlob})
		return err
	})
}

// noteBackup completes a backup at the first node, which all others must show at once.
func noteBackup(t *testing.T, nodes []*keywardtest.Installation) {
	t.Helper()
	last := regexp.MustCompile(`(?m)^keyward_last_backup_timestamp_seconds .*`)
	before := last.FindString(metrics(t, nodes[1]))
	if err := operatorclient.New(nodes[0].Config()).Call(t.Context(), "EndBackup", &operator.EndBackupInput{}, nil); err != nil {
		t.Fatal(err)
	}
	first, second := last.FindString(metrics(t, nodes[0])), last.FindString(metrics(t, nodes[1]))
	if before == "" || second == before || second != first {
		t.Errorf("%q became %q, and %q at the first node", before, second, first)
	}
}

// changeSeal changes the seal of all nodes, one after the other. The others serve all calls in the meantime. Commands need env.
func changeSeal(t *testing.T, nodes []*keywardtest.Installation, env, seal string, call func(at *keywardtest.Installation) error) {
	kind := "KMS key " + strings.TrimPrefix(seal, "aws-kms:")
	out := nodes[0].Shell(t.TempDir(), env+`keyward admin seal add --database "$DATABASE" --seal-key "$SEAL_KEY" --new-seal `+seal, "")
	if want := "added seal 2 (" + kind + ")\n"; out != want {
		t.Errorf("%s, want %s", out, want)
	}
	for n, node := range nodes {
		restarted := make(chan struct{})
		var clients sync.WaitGroup
		for _, other := range nodes {
			if other == node {
				continue
			}
			clients.Go(func() {
				for calls := 0; ; calls++ {
					if err := call(other); err != nil {
						t.Errorf("call %d while node %d restarts: %v", calls, n, err)
						return
					}
					select {
					case <-restarted:
						return
					default:
					}
				}
			})
		}
		node.Stop()
		node.SealNode(seal)
		node.Up()
		close(restarted)
		clients.Wait()
		if err := call(node); err != nil {
			t.Errorf("node %d with the new seal: %v", n, err)
		}
	}
	out = nodes[0].Shell(t.TempDir(), env+`SEAL=`+seal+`
keyward admin seal remove 1 --database "$DATABASE" --seal "$SEAL" 2> copies
grep -q '^earlier copies of the database can still be unlocked' copies
fails keyward serve --seal-key "$SEAL_KEY" --listen 127.0.0.1:0 2> refused
grep -q "the root key's seals are 2 (KMS key ${SEAL#aws-kms:})$" refused
grep -q '^hint: every node needs a copy of the same seal file' refused
fails keyward admin seal list --database "$DATABASE" --seal-key "$SEAL_KEY" 2> refused
fails keyward admin recover --database "$DATABASE" --seal-key "$SEAL_KEY" 2> refused
keyward admin seal list --database "$DATABASE" --seal "$SEAL"`, "")
	if want := "removed seal 1 (key file)\n2  " + kind + " (used by this command)\n"; out != want {
		t.Errorf("%s, want %s", out, want)
	}
}
