package keystore

import (
	"context"
	"encoding/hex"
	"errors"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/kms/keys"
)

// A failed CreateKey can leave a backing key in the cluster: the reply was lost, the HSMs agreed after the call had
// ended, or the process died before the KMS key was stored. So each backing key has a durable record (UnclaimedKey)
// from before its generation until a KMS key uses it. Inventories remove abandoned keys from the cluster. Keys without
// such a record are never removed, because they may belong to a person, another store or an earlier installation.

const (
	// cleanUpTime limits the immediate removal of a key that may exist.
	cleanUpTime = 3 * time.Second
	// maxDelay is how long after its request a key may still appear in the cluster. An HSM that was suspended can
	// process the request when it continues.
	maxDelay = 24 * time.Hour
)

// expectKey stores the record of a backing key before the key is generated. The store cannot be deleted until the record is claimed,
// abandoned or deleted.
func (m *Manager) expectKey(ctx context.Context, storeID, backingKeyID string) error {
	return asNotFound(m.store.Change(ctx, nil, func(tx Tx) error {
		return tx.InsertUnclaimed(UnclaimedKey{StoreID: storeID, BackingKeyID: backingKeyID, Requested: m.now()})
	}), storeID)
}

// generationFailed removes a key that a failed generation may have left in the cluster.
func (m *Manager) generationFailed(ctx context.Context, pool Pool, k *keys.Key, id []byte, cause error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTime)
	defer cancel()
	backingKeyID := hex.EncodeToString(id)
	var err error
	if noKeyLeft(cause) {
		err = m.forgetUnclaimed(ctx, backingKeyID)
	} else {
		// Keep the record, because the key may appear later.
		err = errors.Join(m.abandonKey(ctx, backingKeyID), discard(ctx, pool, id))
	}
	if err != nil {
		m.log.Warn("a failed CreateKey may have left a key in the cluster; an inventory will remove it",
			"keyStore", k.StoreID, k.Scope.LogAttr(), "backingKeyId", backingKeyID, "error", err)
	}
}

// noKeyLeft reports whether a failed generation certainly created no key.
func noKeyLeft(cause error) bool {
	var clientError *hsmproto.Error
	return !errors.Is(cause, hsmclient.ErrAmbiguous) &&
		(errors.As(cause, &clientError) || errors.Is(cause, hsmclient.ErrUnreachable))
}

// abandonKey marks a backing key as abandoned, so that no KMS key can use it. It has no effect on keys that are in use.
func (m *Manager) abandonKey(ctx context.Context, backingKeyID string) error {
	return ignoreNotFound(m.store.Change(ctx, nil, func(tx Tx) error { return tx.Abandon(backingKeyID) }))
}

func (m *Manager) forgetUnclaimed(ctx context.Context, backingKeyID string) error {
	return ignoreNotFound(m.store.Change(ctx, nil, func(tx Tx) error { return tx.DeleteUnclaimed(backingKeyID) }))
}

func ignoreNotFound(err error) error {
	if errors.Is(err, fault.ErrNotFound) {
		return nil
	}
	return err
}

// removeAbandoned deletes the abandoned keys in the inventory from the cluster. It deletes the records of keys that did
// not appear within maxDelay.
func (l *link) removeAbandoned(ctx context.Context, v *inventory) error {
	if l.m.shared != nil { // one of the processes may have died
		if err := l.m.store.Change(ctx, nil, func(tx Tx) error { return tx.AbandonAll(l.m.now().Add(-unclaimedTime)) }); err != nil {
			return err
		}
	}
	unclaimed, err := l.m.store.UnclaimedKeys(ctx, l.record.ID)
	if err != nil {
		return fault.UnlessNoProof(err) // an inventory after the repair removes them
	}
	var failed error
	for _, u := range unclaimed {
		_, held := v.held[u.BackingKeyID]
		switch {
		case !u.Abandoned: // its CreateKey call is still running
		case held:
			failed = errors.Join(failed, l.removeKey(ctx, u.BackingKeyID))
		case l.m.now().Sub(u.Requested) > maxDelay:
			failed = errors.Join(failed, l.m.forgetUnclaimed(ctx, u.BackingKeyID))
		}
	}
	return failed
}

func (l *link) removeKey(ctx context.Context, backingKeyID string) error {
	id, err := hex.DecodeString(backingKeyID)
	if err != nil {
		return err
	}
	if err := discard(ctx, l.pool, id); err != nil {
		return err
	}
	l.m.log.Info("removed a key that a failed CreateKey had left in the cluster", l.record.logAttr(), "backingKeyId", backingKeyID)
	return nil
}
