package server

import (
	"context"

	"keyward/internal/console"
	"keyward/internal/installation"
)

// keysRestored makes the key store on a cluster notice restored keys: in this process before it returns, and in other nodes a moment later.
func (i *core) keysRestored(ctx context.Context, clusterID string) error {
	if err := i.stores.TakeInventoryOf(ctx, clusterID); err != nil {
		return err
	}
	i.changes.Note(console.Keys)
	return i.data.DB.PutSetting(ctx, installation.RestoredKeysSetting, []byte(clusterID))
}

// followRestoredKeys takes inventories after any node has restored keys.
func (n *node) followRestoredKeys(ctx context.Context, changed <-chan struct{}) {
	for {
		select {
		case <-changed:
			n.stores.StartInventories()
		case <-ctx.Done():
			return
		}
	}
}
