package server

import (
	"context"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/nodes/preload"
	"keyward/internal/services/identity"
	"keyward/internal/services/kms/keys"
)

// loadedInterval is the time between two checks whether the first load has ended.
const loadedInterval = 10 * time.Millisecond

// openLoader keeps all records in memory that cryptographic calls need, if the node has a grace.
func (n *node) openLoader(context.Context) error {
	if n.config.OutageGrace == 0 {
		return nil
	}
	allKeys := n.keys.Preload(keys.PreloadBudget(), n.config.Log)
	n.metrics.AddPreloader(allKeys)
	credentials := n.identity.Preload(n.data.DB.Inventory(), identity.PreloadBudget())
	n.metrics.AddCredentials(credentials)
	n.loader = preload.New(n.config.Log, map[string]preload.Source{"keys": allKeys, "credentials": credentials, "enclave roots": n.enclaves})
	n.background(n.loader.Run)
	return nil
}

// loading reports whether the first load is in progress.
func (i *core) loading() bool { return i.loader != nil && !i.loader.Loaded() }

// awaitLoad waits for the end of the first load, or of ctx. It returns an error if the node fails meanwhile.
func (n *node) awaitLoad(ctx context.Context) error {
	if n.loading() {
		n.config.Progress("loading keys and credentials", 0)
	}
	for n.loading() && delay.Sleep(ctx, loadedInterval) {
		select {
		case err := <-n.failed:
			return err
		default:
		}
	}
	return nil
}
