package kms_test

import (
	"context"

	"keyward/internal/api/audit"
	"keyward/internal/services/kms/keys"
)

// sharedStore is a store that several services use. It notifies the other services of the records that each change replaces, like a database's
// change log.
type sharedStore struct {
	keys.Store
	Forget func(kind, ref string)
}

// Change implements keys.Store.
func (s sharedStore) Change(ctx context.Context, event *audit.Event, fn func(keys.Tx) error) error {
	var replaced [][2]string
	err := s.Store.Change(ctx, event, func(tx keys.Tx) error {
		replaced = nil
		return fn(sharedTx{tx, &replaced})
	})
	if err == nil {
		for _, r := range replaced {
			s.Forget(r[0], r[1])
		}
	}
	return err
}

type sharedTx struct {
	keys.Tx
	replaced *[][2]string
}

// Replaces implements keys.Tx.
func (t sharedTx) Replaces(kind, ref string) error {
	*t.replaced = append(*t.replaced, [2]string{kind, ref})
	return t.Tx.Replaces(kind, ref)
}
