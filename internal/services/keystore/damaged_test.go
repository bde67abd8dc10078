package keystore_test

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/services/keystore"
	"keyward/internal/services/keystore/connection"
)

// restartWith restarts after a change of a store's record that no operation would make.
func (w *world) restartWith(id string, edit func(*keystore.Record)) {
	w.t.Helper()
	r := w.record(id)
	edit(r)
	w.must(w.db.KeyStores().Change(w.t.Context(), nil, func(tx keystore.Tx) error {
		if err := tx.Delete(r); err != nil {
			return err
		}
		return tx.Insert(r)
	}))
	w.restart()
}

func TestDamagedRecord(t *testing.T) {
	for cause, damage := range map[string]func(*keystore.Record){
		"trust anchor":        func(r *keystore.Record) { r.TrustAnchor = r.TrustAnchor[:100] },
		"cluster certificate": func(r *keystore.Record) { r.ClusterCertificate[0]++ },
		"client identity":     func(r *keystore.Record) { r.Client[len(r.Client)-1]++ },
	} {
		t.Run(cause, func(t *testing.T) {
			w := newWorld(t)
			id := w.connected()
			w.hsms = nil // the real client
			w.restartWith(id, damage)
			_, err := w.m.RandomOf(t.Context(), w.record(id).Scope, id, 1)
			w.wants(err, "KMSInvalidStateException")
			contains(t, text(err), cause)
			contains(t, text(err), "Keep the key store and its cluster")
			w.must(w.disconnect(id))
			w.await(id, connection.Disconnected)
			if code := w.failing(id); code == types.ConnectionErrorCodeTypeNetworkErrors {
				t.Errorf("connecting fails with %s", code)
			}
		})
	}
}

// Earlier releases accepted a trust anchor whose last certificate is cut off.
func TestTrustAnchorOfEarlierRelease(t *testing.T) {
	w := newWorld(t)
	id := w.connected()
	w.restartWith(id, func(r *keystore.Record) { r.TrustAnchor += r.TrustAnchor[:100] })
	_, err := w.m.RandomOf(t.Context(), w.record(id).Scope, id, 1)
	w.must(err)
}
