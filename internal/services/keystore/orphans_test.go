package keystore_test

import (
	"context"
	"encoding/hex"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/keystore"
	"keyward/internal/services/keystore/connection"
	"keyward/internal/services/kms/keys"
)

func orphanCall() *operation.Call { return &operation.Call{Scope: scope, Event: new(audit.Event)} }

// tombstone records the deletion of a new KMS key.
func (w *world) tombstone(storeID string) *keys.Key {
	id := uuid.New()
	k := &keys.Key{Scope: scope, ID: id.String(), StoreID: storeID, Origin: "AWS_CLOUDHSM"}
	k.Material.BackingKeyID = hex.EncodeToString(id[:])
	w.must(w.db.KMS().Change(w.t.Context(), nil, func(tx keys.Tx) error {
		return tx.InsertTombstone(k)
	}))
	return k
}

func TestOrphansNeedEvidence(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	w, cluster, in := realWorld(t)
	store := must.Get(w.create(in))

	shell := cluster.Client()
	must.Get(shell.Login(ctx, hsmtest.User("kmsuser")))
	generate := func(label, id string) {
		must.Get(shell.GenerateKey(ctx, hsmproto.GenerateKeyRequest{
			Label: label, ID: must.Get(hex.DecodeString(id)), Length: 32,
		}))
	}
	newOrphan := func() *keys.Key {
		k := w.tombstone(store)
		generate(k.ARN(), k.Material.BackingKeyID)
		return k
	}

	orphan := newOrphan()
	generate(orphan.ARN(), "01")

	unrecorded := &keys.Key{Scope: scope, ID: keyID}
	generate(unrecorded.ARN(), "02")

	relabeled := w.tombstone(store)
	generate("keep", relabeled.Material.BackingKeyID)

	protected := w.tombstone(store)
	must.Get(shell.GenerateKey(ctx, hsmproto.GenerateKeyRequest{
		Label: protected.ARN(), ID: must.Get(hex.DecodeString(protected.Material.BackingKeyID)),
		Length: 32, Set: map[string]bool{"destroyable": false},
	}))

	restored := newOrphan()
	w.must(w.insert(restored))

	shared := newOrphan()
	other := *shared
	other.Scope.Account = "444455556666"
	other.StoreID = "cks-other"
	w.must(w.insert(&other))

	inFlight := newOrphan()
	w.must(w.gate.Change(ctx, nil, func(tx keystore.Tx) error {
		return tx.InsertUnclaimed(keystore.UnclaimedKey{
			StoreID: store, BackingKeyID: inFlight.Material.BackingKeyID,
		})
	}))

	_, err := w.m.UnusedKeys(ctx, orphanCall(), store)
	contains(t, text(err), "USER_LOGGED_IN")
	w.must(shell.Logout(ctx))
	w.must(w.connect(store))
	w.await(store, connection.Connected)

	for _, k := range []*keys.Key{unrecorded, relabeled, protected, restored, shared, inFlight} {
		_, err := w.m.DeleteOrphan(ctx, orphanCall(), store, k.ARN())
		w.wants(err, "ConflictException")
	}
	_, err = w.m.DeleteOrphan(ctx, orphanCall(), store, other.ARN())
	w.wants(err, "ValidationException")

	for _, want := range []bool{true, false} {
		if got, err := w.m.DeleteOrphan(ctx, orphanCall(), store, orphan.ARN()); got != want || err != nil {
			t.Errorf("deleting the orphan returned %t, %v, want %t", got, err, want)
		}
	}

	left := must.Get(w.m.UnusedKeys(ctx, orphanCall(), store))
	isOrphan := func(k keystore.UnusedKey) bool { return k.KeepReason == "" }
	if len(left) != 4 || len(slices.DeleteFunc(slices.Clone(left), isOrphan)) != 3 {
		t.Errorf("want the protected orphan and three kept keys: %+v", left)
	}
}

func TestOrphanSearchCannotLockKmsuser(t *testing.T) {
	t.Parallel()
	w, cluster, in := realWorld(t)
	in.KeyStorePassword = new("wrongPassword1")
	store := must.Get(w.create(in))

	var calls sync.WaitGroup
	for range 2 * hsmproto.MaxWrongPasswords {
		calls.Go(func() {
			_, err := w.m.UnusedKeys(t.Context(), orphanCall(), store)
			w.wants(err, "HsmLoginException")
			contains(t, text(err), "INVALID_CREDENTIALS")
		})
	}
	calls.Wait()

	_, err := cluster.Client().Login(t.Context(), hsmtest.User("kmsuser"))
	w.must(err)
}

func TestOrphanSearchSparesTheLastLogin(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	store := w.made()
	w.plane.alter(clusterA, func(c *planeCluster) { c.FailedLogins = hsmproto.MaxWrongPasswords - 1 })

	_, err := w.m.UnusedKeys(t.Context(), orphanCall(), store)
	w.wants(err, "HsmLoginException")
}

// observedPool calls a function before each search.
type observedPool struct {
	keystore.Pool
	beforeSearch func()
}

func (p observedPool) FindKeys(
	ctx context.Context, request hsmproto.FindKeysRequest,
) (hsmproto.FindKeysReply, error) {
	p.beforeSearch()
	return p.Pool.FindKeys(ctx, request)
}

func TestConnectDuringOrphanSearch(t *testing.T) {
	t.Parallel()
	w, _, in := realWorld(t)
	store := must.Get(w.create(in))

	var searched atomic.Bool
	w.hsms = func(c hsmclient.Config) (keystore.Pool, error) {
		pool, err := hsmclient.New(c)
		return observedPool{pool, func() {
			if !searched.Swap(true) {
				w.must(w.connect(store))
				w.await(store, connection.Connected)
			}
		}}, err
	}
	w.restart()

	_, err := w.m.UnusedKeys(t.Context(), orphanCall(), store)
	w.must(err)
	w.key(keyID, store) // the store's own login has survived the logout
}
