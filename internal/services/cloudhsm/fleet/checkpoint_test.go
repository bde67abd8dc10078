//go:build long

package fleet

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	api "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"

	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms/keys"
)

var quickCheckpoints = cloudhsm.Timing{CheckpointDelay: 200 * time.Millisecond, CheckpointInterval: 200 * time.Millisecond}

// copiesWith returns the copies of a cluster that have a key. It omits backups without a manifest.
func (w *installation) copiesWith(ctx context.Context, cluster, key string) (found []*cloudhsm.Backup, err error) {
	copies, err := w.service.Copies(ctx, w.record(cluster))
	for _, b := range copies {
		m, err := w.service.Manifest(ctx, b)
		if err != nil && !errors.Is(err, cloudhsm.ErrNoManifest) {
			return nil, err
		}
		if err == nil && slices.ContainsFunc(m.Keys, func(k hsmproto.ManifestKey) bool { return string(k.ID) == key }) {
			found = append(found, b)
		}
	}
	return found, err
}

// awaitCopies waits until the copies that have a key are of exactly these kinds, newest first.
func (w *installation) awaitCopies(cluster, key string, want ...cloudhsm.Kind) (copies []*cloudhsm.Backup) {
	w.Helper()
	w.eventually(fmt.Sprintf("the copies of %s are %q", key, want), func(ctx context.Context) (err error) {
		copies, err = w.copiesWith(ctx, cluster, key)
		var kinds []cloudhsm.Kind
		for _, b := range copies {
			kinds = append(kinds, b.Kind)
		}
		if err == nil && !slices.Equal(kinds, want) {
			err = fmt.Errorf("they are %q", kinds)
		}
		return err
	})
	return copies
}

func (w *installation) generate(client *hsmclient.Cluster, id string) (key hsmproto.Key) {
	w.Helper()
	w.eventually("a key can be made", func(ctx context.Context) (err error) {
		key, err = client.GenerateKey(ctx, hsmproto.GenerateKeyRequest{
			ID: []byte(id), Label: scope.Key(id), Length: 32, MinHsms: 1, Set: map[string]bool{"encrypt": true, "decrypt": true},
		})
		return err
	})
	return key
}

// recordKmsKey records a key store with a KMS key whose material has this ID.
func (w *installation) recordKmsKey(cluster, id string) {
	w.Helper()
	none := []byte{0}
	store := &keystore.Record{Scope: scope, ID: "cks-a", ClusterID: cluster, ClusterCertificate: none, Password: none, Client: none}
	w.must(w.db.KeyStores().Change(w.Context(), nil, func(tx keystore.Tx) error { return tx.Insert(store) }))
	key := &keys.Key{Scope: scope, ID: id, StoreID: store.ID, Material: keys.MaterialRecord{BackingKeyID: hex.EncodeToString([]byte(id))}}
	w.must(w.db.KMS().Change(w.Context(), nil, func(tx keys.Tx) error { return tx.InsertKey(key) }))
}

// TestCheckpoints checks that a hidden backup follows each change, and keeps no deleted key unless a KMS key needs it.
func TestCheckpoints(t *testing.T) {
	w := newInstallation(t, quickCheckpoints)
	cluster, _ := w.activeCluster("a")
	w.awaitBackups(cluster, 1)
	w.createUser(w.asAdmin(cluster), "kmsuser")
	kmsuser := w.as(cluster, "kmsuser", hsmproto.RoleCryptoUser)
	unused, needed := w.generate(kmsuser, "unused"), w.generate(kmsuser, "needed")
	w.recordKmsKey(cluster, "needed")
	checkpoint := w.awaitCopies(cluster, "needed", cloudhsm.Checkpoint)[0]
	if _, err := call[api.DeleteBackupOutput](w, "DeleteBackup", &api.DeleteBackupInput{BackupId: &checkpoint.ID}); err == nil {
		t.Error("the API knows a checkpoint")
	}
	w.must(kmsuser.DeleteKey(t.Context(), unused.Reference))
	w.awaitCopies(cluster, "unused")
	if listed := w.backups(cluster); len(listed) != 1 {
		t.Errorf("%d backups are listed without an accident", len(listed))
	}
	w.must(kmsuser.DeleteKey(t.Context(), needed.Reference))
	rescued := w.awaitCopies(cluster, "needed", cloudhsm.Ordinary)[0]
	if listed := w.backups(cluster); *listed[0].BackupId != rescued.ID {
		t.Errorf("the last copy of a KMS key is %s, but the API lists %s", rescued.ID, *listed[0].BackupId)
	}
}

// TestMissingManifest checks that a backup of an earlier release gets a manifest.
func TestMissingManifest(t *testing.T) {
	w := newInstallation(t)
	cluster, hsms := w.activeCluster("a")
	w.awaitBackups(cluster, 1)
	w.createUser(w.asAdmin(cluster), "alice")
	w.createKey(cluster, "old")
	w.deleteHsm(cluster, hsms[0])
	w.await(cluster, "has no HSM", active())
	b := w.awaitCopies(cluster, "old", cloudhsm.Ordinary)[0]
	w.must(w.db.CloudHSM().Change(t.Context(), nil, func(tx cloudhsm.Tx) error { return tx.PutManifest(b.ID, []byte{}) }))
	w.restart()
	w.awaitCopies(cluster, "old", cloudhsm.Ordinary)
}

// BenchmarkCheckpoint reports the size of a checkpoint, and the time from its order until it is READY. Clients create and use keys during
// checkpoints, and none of their calls may fail.
func BenchmarkCheckpoint(b *testing.B) {
	for _, count := range []int{1000, 16_666} {
		b.Run(fmt.Sprint(count, " keys"), func(b *testing.B) {
			w := startInstallation(b, quickCheckpoints)
			cluster, _ := w.activeCluster("a", "b")
			w.createUser(w.asAdmin(cluster), "kmsuser")
			client := w.as(cluster, "kmsuser", hsmproto.RoleCryptoUser)
			w.fill(client, count-1)
			ctx, cancel := context.WithCancel(b.Context())
			var user sync.WaitGroup
			user.Go(func() {
				for tick := time.Tick(time.Millisecond); ctx.Err() == nil; <-tick {
					request := hsmproto.CryptRequest{ID: []byte(keyName(1)), Mechanism: hsmproto.MechanismXAES256GCM, Data: []byte("text")}
					if _, err := client.Encrypt(b.Context(), request); err != nil {
						b.Error(err)
					}
				}
			})
			var checkpoint *cloudhsm.Backup
			var took time.Duration
			var last hsmproto.Key
			for n := count; b.Loop(); n++ {
				if n > count {
					w.must(client.DeleteKey(b.Context(), last.Reference))
				}
				last = w.generate(client, keyName(n))
				checkpoint = w.awaitCheckpoint(cluster)
				took += time.Since(checkpoint.Created)
			}
			cancel()
			user.Wait()
			manifest, err := w.db.CloudHSM().Manifest(b.Context(), checkpoint.ID)
			w.must(err)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(took.Seconds()/float64(b.N), "s/checkpoint")
			b.ReportMetric(float64(checkpoint.Content.Size), "backup-bytes")
			b.ReportMetric(float64(len(manifest)), "manifest-bytes")
		})
	}
}

// awaitCheckpoint waits for a checkpoint that has the cluster's digest.
func (w *installation) awaitCheckpoint(cluster string) (newest *cloudhsm.Backup) {
	c := w.record(cluster)
	w.eventually("a checkpoint has all changes", func(ctx context.Context) error {
		copies, err := w.service.Copies(ctx, c)
		if err != nil || newest != nil && copies[0].ID == newest.ID {
			return errors.Join(err, errors.New("no new one"))
		}
		newest = copies[0]
		m, err := w.service.Manifest(ctx, newest)
		if err != nil {
			return err
		}
		if digest, err := w.fleet.Digest(ctx, c.Hsms[0].ID); err != nil || digest != m.Digest {
			return errors.Join(err, errors.New("it is older"))
		}
		return nil
	})
	return newest
}

// keyName is as long as the ID of a KMS key.
func keyName(n int) string { return fmt.Sprintf("%036d", n) }

func (w *installation) fill(client *hsmclient.Cluster, count int) {
	var made atomic.Int64
	var workers sync.WaitGroup
	for range 16 {
		workers.Go(func() {
			for n := int(made.Add(1)); n <= count && !w.Failed(); n = int(made.Add(1)) {
				request := hsmproto.GenerateKeyRequest{
					ID: []byte(keyName(n)), Label: scope.Key(keyName(n)), Length: 32, MinHsms: 1, Set: map[string]bool{"encrypt": true},
				}
				if _, err := client.GenerateKey(w.Context(), request); err != nil {
					w.Error(err)
				}
			}
		})
	}
	workers.Wait()
}
