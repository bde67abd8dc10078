//go:build long

package machines

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/storage/postgrestest"
)

// The lengths of an encrypted data key of 32 bytes.
const (
	lastReleaseLength = 121
	awsLength         = 184
)

// TestRollingUpgrade upgrades two nodes and their key store from the last release, under traffic.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	released := keywardtest.LastReleaseBinary(t)
	current := keywardtest.Binary(t)
	dir := t.TempDir()
	database := postgrestest.Database(t, "")

	nodes := keywardtest.Nodes(t, database, 2, keywardtest.Options{
		Binary: released, Machines: dir + "/hsms", Trails: dir + "/trails",
	})
	sh := func(n *keywardtest.Installation, script string) string {
		t.Helper()
		return n.Shell(dir, "export HOME=$PWD RELEASED="+released+" CURRENT="+current+`
			back_up() {
				"$CURRENT" admin backup --to "$1" --check --database "$DATABASE" --seal-key "$SEAL_KEY"
			}
			`+script, "")
	}

	nodes[0].Await("two hosts", func() bool {
		return strings.Count(sh(nodes[0], "keyward admin hsm-hosts"), " ready ") == 2
	})
	created := sh(nodes[0], "keyward admin create-key-store Payments --hsms 2 --to payments")
	traffic := startTraffic(t, nodes, regexp.MustCompile(`cks-\w+`).FindString(created))

	upgrade := func(n *keywardtest.Installation) {
		traffic.without(n, func() {
			n.Stop()
			n.Binary = current
			n.Up()
			n.AwaitHSMs()
		})
		traffic.addKeyInHSMs(n)
	}

	t.Log("the new version is installed, but not running")
	sh(nodes[0], `"$CURRENT" admin recover --database "$DATABASE" --seal-key "$SEAL_KEY" >/dev/null
		back_up before.kwb
		"$RELEASED" admin restore before.kwb --check --seal-key "$SEAL_KEY"
		CURRENT=$RELEASED back_up released.kwb`)

	t.Log("halfway")
	upgrade(nodes[0])
	traffic.addKeyInHSMs(nodes[1])
	wantLength(t, nodes[0], lastReleaseLength)
	sh(nodes[0], `back_up halfway.kwb
		{ keyward doctor --json || true; } |
			jq -e '.installation[] | select(.name == "rollout") | .text | contains("0.11.0")'`)

	t.Log("finished")
	upgrade(nodes[1])
	wantLength(t, nodes[0], awsLength)
	sh(nodes[0], `{ keyward doctor --json || true; } | jq -e 'all(.installation[]; .name != "rollout")'
		fails 1 timeout 60 "$RELEASED" serve --database "$DATABASE" --seal-key "$SEAL_KEY" --listen 127.0.0.1:0`)
	traffic.stop()

	for n, node := range nodes {
		sh(node, "keyward admin trail deliver")
		sh(node, `keyward admin trail verify --database "$DATABASE" --seal-key "$SEAL_KEY" --trail `+
			filepath.Join("trails", fmt.Sprint(n)))
	}
	nodes[0].CheckRecords()
}

// wantLength checks the ciphertext format of a new key.
func wantLength(t *testing.T, n *keywardtest.Installation, want int) {
	t.Helper()

	out := must.Get(n.KMS().GenerateDataKey(t.Context(), &kms.GenerateDataKeyInput{
		KeyId: apitest.CreateKey(t, n), KeySpec: types.DataKeySpecAes256,
	}))
	if len(out.CiphertextBlob) != want {
		t.Errorf("a new key's data key has %d bytes, want %d", len(out.CiphertextBlob), want)
	}
}

// traffic keeps creating keys. Each node encrypts with them and with the keys in HSMs, and each
// node decrypts all results. Nothing is retried.
type traffic struct {
	t     *testing.T
	store string
	stop  func()

	mu          sync.Mutex // held during a round
	nodes       []*keywardtest.Installation
	inHSMs      []*string
	ciphertexts [][]byte
	rounds      int
}

var trafficText = []byte("a message")

func startTraffic(t *testing.T, nodes []*keywardtest.Installation, store string) *traffic {
	r := &traffic{t: t, store: store, nodes: slices.Clone(nodes)}
	running, cancel := context.WithCancel(t.Context())

	var client sync.WaitGroup
	client.Go(func() {
		for tick := time.Tick(4 * pace); running.Err() == nil; <-tick {
			if err := r.round(); err != nil && t.Context().Err() == nil {
				t.Error(err)
			}
		}
	})
	t.Cleanup(client.Wait)

	r.stop = func() {
		cancel()
		client.Wait()
		must.Do(t, r.decrypt(r.ciphertexts))
		t.Logf("%d new keys, %d ciphertexts", r.rounds, len(r.ciphertexts))
	}

	r.addKeyInHSMs(nodes[0])
	return r
}

func (r *traffic) round() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rounds++

	creator := r.nodes[r.rounds%len(r.nodes)]
	created, err := creator.KMS().CreateKey(r.t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		return fmt.Errorf("creating a key at %s: %w", creator.Endpoint, err)
	}

	first := len(r.ciphertexts)
	for _, n := range r.nodes {
		for _, key := range append(slices.Clip(r.inHSMs), created.KeyMetadata.KeyId) {
			out, err := n.KMS().Encrypt(r.t.Context(), &kms.EncryptInput{KeyId: key, Plaintext: trafficText})
			if err != nil {
				return fmt.Errorf("encrypting at %s: %w", n.Endpoint, err)
			}
			r.ciphertexts = append(r.ciphertexts, out.CiphertextBlob)
		}
	}
	return r.decrypt(r.ciphertexts[first:])
}

func (r *traffic) decrypt(ciphertexts [][]byte) error {
	for _, n := range r.nodes {
		client := n.KMS()
		for _, ciphertext := range ciphertexts {
			out, err := client.Decrypt(r.t.Context(), &kms.DecryptInput{CiphertextBlob: ciphertext})
			if err != nil {
				return fmt.Errorf("decrypting at %s: %w", n.Endpoint, err)
			}
			if !bytes.Equal(out.Plaintext, trafficText) {
				return fmt.Errorf("%s decrypted %q", n.Endpoint, out.Plaintext)
			}
		}
	}
	return nil
}

// change runs between two rounds, and then waits for a few more.
func (r *traffic) change(do func()) {
	r.t.Helper()

	r.mu.Lock()
	do()
	enough := r.rounds + 3
	r.mu.Unlock()

	wait.For(r.t, "more traffic", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.rounds >= enough
	})
}

// addKeyInHSMs is no part of the rounds, because creating such a key requires two active HSMs.
func (r *traffic) addKeyInHSMs(n *keywardtest.Installation) {
	r.t.Helper()

	created := must.Get(n.KMS().CreateKey(r.t.Context(), &kms.CreateKeyInput{
		Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: &r.store,
	}))
	r.change(func() { r.inHSMs = append(r.inHSMs, created.KeyMetadata.KeyId) })
}

// without sends nothing to a node during a restart, like a load balancer.
func (r *traffic) without(n *keywardtest.Installation, restart func()) {
	r.t.Helper()

	r.change(func() {
		at := slices.Index(r.nodes, n)
		r.nodes = slices.Delete(r.nodes, at, at+1)
	})
	restart()
	r.change(func() { r.nodes = append(r.nodes, n) })
}
