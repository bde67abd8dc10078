//go:build long

// Package rotation rotates the root key of running installations.
package rotation

import (
	"database/sql"
	"encoding/base64"
	"errors"
	"flag"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/base/rootkey"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }

func encrypt(t *testing.T, i *keywardtest.Installation, key *string) []byte {
	return must.Get(i.KMS().Encrypt(t.Context(), &kms.EncryptInput{KeyId: key, Plaintext: []byte("text")})).CiphertextBlob
}

func createKey(t *testing.T, i *keywardtest.Installation) *string {
	return must.Get(i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})).KeyMetadata.KeyId
}

// load creates, changes and uses keys at each node until stop is called. Each call goes to the next node, and none is retried.
func load(t *testing.T, nodes ...*keywardtest.Installation) (stop func() (calls int, longest time.Duration)) {
	var stopped atomic.Bool
	var workers sync.WaitGroup
	var mu sync.Mutex
	var calls int
	var longest time.Duration
	var clients []*kms.Client
	for _, n := range nodes {
		clients = append(clients, n.KMS())
	}
	for turn := range 2 {
		call := func(do func(*kms.Client) error) bool {
			turn++
			began := time.Now()
			err := do(clients[turn%len(clients)])
			if err != nil {
				t.Errorf("a call during the rotation: %v", err)
			}
			mu.Lock()
			defer mu.Unlock()
			calls, longest = calls+1, max(longest, time.Since(began))
			return err == nil
		}
		workers.Go(func() {
			var key *kms.CreateKeyOutput
			var box *kms.EncryptOutput
			for !stopped.Load() && call(func(c *kms.Client) (err error) {
				key, err = c.CreateKey(t.Context(), &kms.CreateKeyInput{})
				return err
			}) && call(func(c *kms.Client) (err error) {
				box, err = c.Encrypt(t.Context(), &kms.EncryptInput{KeyId: key.KeyMetadata.KeyId, Plaintext: []byte("text")})
				return err
			}) && call(func(c *kms.Client) error {
				_, err := c.UpdateKeyDescription(t.Context(), &kms.UpdateKeyDescriptionInput{KeyId: key.KeyMetadata.KeyId, Description: new("changed")})
				return err
			}) && call(func(c *kms.Client) error {
				_, err := c.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: box.CiphertextBlob})
				return err
			}) {
			}
		})
	}
	stop = func() (int, time.Duration) {
		stopped.Store(true)
		workers.Wait()
		return calls, longest
	}
	t.Cleanup(func() { stop() })
	return stop
}

// sealedValues select all values that the root key protects, and the settings. sqlstore's TestEveryColumnIsClassified notices a new column.
var sealedValues = []string{
	"SELECT id, wrapped FROM kms_key", "SELECT id, password FROM key_store", "SELECT id, candidate FROM key_store", "SELECT id, client FROM key_store",
	"SELECT id, sealed_secret FROM access_key", "SELECT id, sealed_secret FROM session", "SELECT id, manifest FROM cluster_copy",
	"SELECT id, details FROM kms_key", "SELECT id, sealed FROM sign_in",
	"SELECT name, value FROM setting WHERE name <> 'spare root key'", // which needs a present seal, too
}

var otherMaterial = regexp.MustCompile(`"wrapped":"([^"]*)"`)

// requireCovered fails the test if the old root key opens a value. Every setting that is not text counts as sealed, so a new one cannot be
// forgotten. It returns the number of values.
func requireCovered(t *testing.T, db *sql.DB, old *rootkey.Ring) (checked int) {
	t.Helper()
	for _, query := range sealedValues {
		rows := must.Get(db.QueryContext(t.Context(), query))
		for rows.Next() {
			var id string
			var value []byte
			must.Do(t, rows.Scan(&id, &value))
			values := [][]byte{value}
			if utf8.Valid(value) {
				values = nil
				for _, m := range otherMaterial.FindAllSubmatch(value, -1) {
					values = append(values, must.Get(base64.StdEncoding.DecodeString(string(m[1]))))
				}
			}
			for _, v := range values {
				checked++
				if _, err := old.Uncover(v); !errors.Is(err, rootkey.ErrLacksSecret) {
					t.Errorf("%s: the old root key opens %q", query, id)
				}
			}
		}
		must.Do(t, rows.Err())
	}
	return checked
}

var manyKeys = flag.Int("keys", 10, "the number of keys in TestManyKeys")

// TestManyKeys logs how long a rotation takes, and the longest call meanwhile.
func TestManyKeys(t *testing.T) {
	for name, start := range map[string]func(*testing.T) []*keywardtest.Installation{
		"up": func(t *testing.T) []*keywardtest.Installation {
			return []*keywardtest.Installation{keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})}
		},
		"up with PostgreSQL": func(t *testing.T) []*keywardtest.Installation {
			args := []string{"--empty", "--database", postgrestest.Database(t, "")}
			return []*keywardtest.Installation{keywardtest.Start(t, keywardtest.Options{Args: args})}
		},
		"nodes": func(t *testing.T) []*keywardtest.Installation {
			return keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, keywardtest.Options{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := start(t)
			// The keys are in other Regions than the load, each of which has a quota and a counter of its own.
			var fill sync.WaitGroup
			regions := []string{"eu-west-1", "eu-west-2", "us-west-1", "us-west-2", "us-east-2"}
			for _, region := range regions {
				client := kms.NewFromConfig(nodes[0].DrillConfig(), func(o *kms.Options) { o.Region = region })
				fill.Go(func() {
					for range *manyKeys / len(regions) {
						must.Get(client.CreateKey(t.Context(), &kms.CreateKeyInput{}))
					}
				})
			}
			fill.Wait()
			stop, began := load(t, nodes...), time.Now()
			nodes[0].Shell(t.TempDir(), "keyward admin rotate-root-key", "")
			took := time.Since(began)
			calls, longest := stop()
			t.Logf("%d keys in %v; the longest of %d calls took %v", *manyKeys, took, calls, longest)
		})
	}
}
