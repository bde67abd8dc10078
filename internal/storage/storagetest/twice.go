package storagetest

import (
	"context"
	"errors"

	"keyward/internal/api/audit"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/identity"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/network"
)

// The stores in this file run each change twice, and roll the first run back. A database may do the same after a conflict with
// another node. Tests of services use them to find functions that work only if they run once.

// KMSTwice runs the changes of a keys.Store twice.
type KMSTwice struct {
	keys.Store
	Race *Race // optional
}

// Change implements keys.Store.
func (s KMSTwice) Change(ctx context.Context, event *audit.Event, fn func(keys.Tx) error) error {
	s.Race.run(event)
	return twice(ctx, event, s.Store.Change, fn)
}

// KeyStoresTwice runs the changes of a keystore.Store twice.
type KeyStoresTwice struct {
	keystore.Store
	Race *Race // optional
}

// Change implements keystore.Store.
func (s KeyStoresTwice) Change(ctx context.Context, event *audit.Event, fn func(keystore.Tx) error) error {
	s.Race.run(event)
	return twice(ctx, event, s.Store.Change, fn)
}

// CloudHSMTwice runs the changes of a cloudhsm.Store twice.
type CloudHSMTwice struct {
	cloudhsm.Store
	Race *Race // optional
}

// Change implements cloudhsm.Store.
func (s CloudHSMTwice) Change(ctx context.Context, event *audit.Event, fn func(cloudhsm.Tx) error) error {
	s.Race.run(event)
	return twice(ctx, event, s.Store.Change, fn)
}

// IdentityTwice runs the changes of an identity.Store twice.
type IdentityTwice struct {
	identity.Store
	Race *Race // optional
}

// Change implements identity.Store.
func (s IdentityTwice) Change(ctx context.Context, event *audit.Event, fn func(identity.Tx) error) error {
	s.Race.run(event)
	return twice(ctx, event, s.Store.Change, fn)
}

// NetworkTwice runs the changes of a network.Store twice.
type NetworkTwice struct{ network.Store }

// Change implements network.Store.
func (s NetworkTwice) Change(ctx context.Context, event *audit.Event, fn func(network.Tx) error) error {
	return twice(ctx, event, s.Store.Change, fn)
}

var errRolledBack = errors.New("storagetest: the first run of a change is rolled back")

// twice returns the outcome of the second run. It repeats failed runs too.
func twice[Tx any](
	ctx context.Context, event *audit.Event, change func(context.Context, *audit.Event, func(Tx) error) error, fn func(Tx) error,
) error {
	restore := event.Checkpoint()
	_ = change(ctx, event, func(tx Tx) error { return errors.Join(fn(tx), errRolledBack) })
	restore()
	return change(ctx, event, fn)
}
