package keystore

import (
	"context"
	"slices"

	"keyward/internal/base/fault"
	"keyward/internal/services/keystore/connection"
)

// DisconnectAll disconnects the key stores of all clusters in a restored database, for an installation without HSMs, and returns them.
func DisconnectAll(ctx context.Context, store Store) ([]*Record, error) {
	all, err := fault.SkipCorrupted(store.AllKeyStores(ctx))
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(r *Record) bool { return r.Proxy != nil })
	for _, r := range all {
		err := store.Change(ctx, nil, func(tx Tx) error {
			next := *r
			next.State, next.ErrorCode = connection.Disconnected, ""
			next.Attempt++
			return tx.Update(&next)
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// ConnectAgain makes a CONNECTED store of a restored database connect anew.
func ConnectAgain(ctx context.Context, store Store, r *Record) error {
	return store.Change(ctx, nil, func(tx Tx) error {
		next := *r
		next.State = connection.Connecting
		return tx.Update(&next)
	})
}
