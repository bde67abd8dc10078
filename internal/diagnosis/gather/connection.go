package gather

import (
	"context"
	"slices"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
)

// Connection reads only the facts for diagnosis.Store.Condition. Unlike Facts, its cost does not
// depend on the number of keys and events.
func Connection(ctx context.Context, c Config, entry kmstypes.CustomKeyStoresListEntry) diagnosis.Store {
	g := newGatherer(c)
	s := diagnosis.Store{Entry: entry}
	if isExternal(entry) {
		return s
	}

	g.readClusters(ctx)
	g.selectCluster(&s)

	var reads sync.WaitGroup
	if isDisconnected(entry) {
		reads.Go(func() { s.LastError = g.readLastError(ctx, entry.CustomKeyStoreId) })
	}
	if entry.ConnectionState == kmstypes.ConnectionStateTypeConnected {
		reads.Go(func() { s.Use = g.tryHsms(ctx, entry.CustomKeyStoreId) })
	}
	if s.Cluster.Known() {
		reads.Go(func() { s.Network = g.readNetwork(ctx, s.Cluster.Value) })
	}
	if s.Cluster.Value != nil && slices.ContainsFunc(s.Cluster.Value.Hsms, isActive) {
		reads.Go(func() { s.Machines = g.readMachines(ctx) })
		reads.Go(func() { g.readUsersWithLocks(ctx, &s) })
		reads.Go(func() {
			if logs := g.readLogs(ctx, &s); !unsupported(logs) {
				s.Log = kmsuserLog(logs)
			}
		})
	}
	reads.Wait()
	return s
}

// readUsersWithLocks prefers keyward's API, which needs no client configuration and lists the HSMs on
// which a user is locked.
func (g *gatherer) readUsersWithLocks(ctx context.Context, s *diagnosis.Store) {
	listed := g.listHsmUsers(ctx, s.Cluster.Value)
	s.Rules = derive(listed, listed.Value.rules())
	if s.Users = derive(listed, listed.Value.users()); !listed.Known() {
		g.readUsers(ctx, s)
	}
}

// StoreKeys describes the KMS keys in a key store. hidden counts the account's keys that the caller may
// not describe.
func StoreKeys(ctx context.Context, c aws.Config, id string) (keys []kmstypes.KeyMetadata, hidden int, err error) {
	g := newGatherer(Config{AWS: c})
	if g.readKeys(ctx); g.keys.Missing != nil {
		return nil, 0, g.keys.Missing
	}
	return g.keysOf(id), g.hidden, nil
}
