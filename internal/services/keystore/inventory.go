package keystore

import (
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/base/delay"
	"keyward/internal/hsm/hsmproto"
)

// inventory lists the keys that a store's cluster held at one time. KMS keys without material in it are Unavailable
// until a later inventory has it (AWS KMS Developer Guide, "Troubleshooting a custom key store").
type inventory struct {
	taken time.Time
	held  map[string]string // labels of kmsuser's keys by backing key ID
}

// pageSize is the maximum number of keys that an HSM lists in one reply.
const pageSize = 1000

const (
	firstInventoryTimeout = 300 * time.Millisecond // maximum wait for the first inventory while connecting
	inventoryRetry        = 15 * time.Second       // delay after a failed inventory
)

// maxHeld limits the size of an inventory. A cluster holds at most 16,666 keys (CloudHSM User Guide, "AWS CloudHSM
// quotas").
const maxHeld = 20_000

// maxSkew is how much the clocks of processes that manage the same stores may differ.
const maxSkew = 5 * time.Minute

// isMissing reports whether the latest inventory lacks a key. It is false for keys created since then.
func (l *link) isMissing(backingKeyID string, created time.Time) bool {
	v := l.inventory.Load()
	if v == nil {
		return false
	}
	if _, held := v.held[backingKeyID]; held {
		return false
	}
	_, newer := l.newKeys.Load(backingKeyID)
	if l.m.shared != nil && created.After(v.taken.Add(-maxSkew)) {
		newer = true // another process may have created it
	}
	return !newer
}

// takeInventory reads the keys in the cluster and removes abandoned ones. If reading fails, the previous inventory
// stays.
func (l *link) takeInventory(ctx context.Context) error {
	l.inventoryMu.Lock()
	defer l.inventoryMu.Unlock()
	var older []any // keys created before this inventory started
	l.newKeys.Range(func(id, _ any) bool { older = append(older, id); return true })
	taken := l.m.now()
	v, err := readInventory(ctx, l.pool)
	if err != nil {
		return err
	}
	v.taken = taken
	previous := l.inventory.Swap(v)
	for _, id := range older {
		l.newKeys.Delete(id)
	}
	// Equal inventories can hide a loss: neither lists a new key whose material is gone. Other processes create keys unnoticed.
	if previous == nil || !maps.Equal(previous.held, v.held) || len(older) > 0 || l.m.shared != nil {
		l.m.keysChanged()
	}
	return l.removeAbandoned(ctx, v)
}

// TakeInventoryOf takes an inventory of a cluster now, if a key store is logged in to it.
func (m *Manager) TakeInventoryOf(ctx context.Context, clusterID string) error {
	for _, e := range *m.view.Load() {
		if e.record.ClusterID != clusterID || !e.usable || e.link == nil {
			continue
		}
		if _, err := e.link.ready(ctx); err == nil { // otherwise, an inventory follows its login
			return e.link.takeInventory(ctx)
		}
	}
	return nil
}

// StartInventories starts inventories of all key stores. It does not block.
func (m *Manager) StartInventories() {
	for _, e := range *m.view.Load() {
		if e.link != nil {
			delay.Wake(e.link.recount)
		}
	}
}

func readInventory(ctx context.Context, pool Pool) (*inventory, error) {
	held, err := ownKeys(ctx, pool, hsmproto.FindKeysRequest{})
	if err != nil {
		return nil, err
	}

	v := &inventory{held: make(map[string]string)}
	for _, key := range held {
		v.held[hex.EncodeToString(key.ID)] = key.Label
	}
	return v, nil
}

// ownKeys reads the references, IDs and labels of kmsuser's matching secret keys, page by page. If
// the total changes, it starts again: a key deleted in between may have moved another one to a page
// that was already read.
func ownKeys(ctx context.Context, pool Pool, filter hsmproto.FindKeysRequest) ([]hsmproto.Key, error) {
	filter.Class = new(hsmproto.ClassSecret) // kmsuser also sees the public keys of all users
	filter.Max = pageSize

	var held []hsmproto.Key
	total := -1
	for offset := 0; offset < maxHeld; {
		filter.Offset = offset
		page, err := pool.FindKeys(ctx, filter)
		if err != nil {
			return nil, err
		}
		if total >= 0 && page.Total != total {
			held = nil
			offset, total = 0, -1
			continue
		}
		total = page.Total
		for _, key := range page.Keys {
			if key.Owner == kmsuser {
				held = append(held, hsmproto.Key{Reference: key.Reference, ID: key.ID, Label: key.Label})
			}
		}
		offset += len(page.Keys)
		if len(page.Keys) == 0 || offset >= total {
			break
		}
	}
	return held, nil
}

// Labels lists the labels of all keys that KMS has in a cluster. Each is the ARN of a KMS key. KMS only sees them while a key store is
// connected to the cluster.
func (m *Manager) Labels(ctx context.Context, scope arn.Scope, clusterID string) (labels []string, connected bool, err error) {
	for _, e := range *m.view.Load() {
		if e.record.Scope != scope || e.record.ClusterID != clusterID || !e.usable || e.link == nil {
			continue
		}
		pool, err := e.link.ready(ctx)
		if err != nil {
			return nil, true, err
		}
		v, err := readInventory(ctx, pool)
		if err != nil {
			return nil, true, err
		}
		return slices.Collect(maps.Values(v.held)), true, nil
	}
	return nil, false, nil
}
