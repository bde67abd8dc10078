package sqlstore

import (
	"context"
	"errors"
	"strings"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/cloudhsm"
)

// CloudHSM returns the store of clusters and backups.
func (db *DB) CloudHSM() cloudhsm.Store { return clusters{db} }

type clusters struct{ db *DB }

var clusterTable = describe(layout{name: "cluster", key: 3, material: true}, func(c *cloudhsm.Cluster) []field {
	return []field{
		{"account", &c.Scope.Account}, {"region", &c.Scope.Region}, {"id", &c.ID},
		{"version", &c.Version}, {"created_ms", asMillis(&c.Created)}, {"body", asJSON(c)},
	}
})

var (
	selectCluster = clusterTable.by("account, region, id", "")
	listClusters  = clusterTable.by("account, region", ` ORDER BY created_ms, id`)
	allClusters   = clusterTable.by("", ` ORDER BY created_ms, id`)
)

// findCluster reports a cluster as absent only if all clusters are intact, because the corrupted
// part of a row may be its ID or scope.
func findCluster(ctx context.Context, from source, scope arn.Scope, id string) (*cloudhsm.Cluster, error) {
	c, err := selectCluster.one(ctx, from, scope.Account, scope.Region, id)
	if errors.Is(err, fault.ErrNotFound) {
		if _, err := allClusters.all(ctx, from); err != nil {
			return nil, err
		}
	}
	return c, err
}

func (s clusters) Cluster(ctx context.Context, scope arn.Scope, id string) (*cloudhsm.Cluster, error) {
	return findCluster(ctx, s.db.read, scope, id)
}

func (s clusters) Clusters(ctx context.Context, scope arn.Scope) ([]*cloudhsm.Cluster, error) {
	return listClusters.all(ctx, s.db.read, scope.Account, scope.Region)
}

func (s clusters) AllClusters(ctx context.Context) ([]*cloudhsm.Cluster, error) {
	return allClusters.all(ctx, s.db.read)
}

func (s clusters) Change(ctx context.Context, event *audit.Event, fn func(cloudhsm.Tx) error) error {
	return s.db.changeUncached(ctx, event, ClusterStore, func(t transaction) error { return fn(clusterTx{t}) })
}

// clusterTx implements cloudhsm.Tx.
type clusterTx struct{ transaction }

func (t clusterTx) Cluster(scope arn.Scope, id string) (*cloudhsm.Cluster, error) {
	return findCluster(t.ctx, t, scope, id)
}

func (t clusterTx) Clusters(scope arn.Scope) ([]*cloudhsm.Cluster, error) {
	return listClusters.all(t.ctx, t, scope.Account, scope.Region)
}

func (t clusterTx) AllClusters() ([]*cloudhsm.Cluster, error) { return allClusters.all(t.ctx, t) }

func (t clusterTx) Insert(c *cloudhsm.Cluster) error { return clusterTable.insert(t.transaction, c) }

func (t clusterTx) Update(c *cloudhsm.Cluster) error {
	return clusterTable.update(t.transaction, c, &c.Version)
}

func (t clusterTx) Delete(c *cloudhsm.Cluster) error {
	return t.swap(`DELETE FROM cluster WHERE account = ? AND region = ? AND id = ? AND version = ?`, c.Scope.Account, c.Scope.Region, c.ID, c.Version)
}

// pendingRebuildsSetting holds IDs, separated by spaces. It is missing if there are none.
const pendingRebuildsSetting = "cloudhsm/pending rebuilds"

func (t clusterTx) PendingRebuilds() ([]string, error) {
	text, err := t.db.readSetting(t.ctx, t, pendingRebuildsSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}
	return strings.Fields(string(text)), err
}

func (t clusterTx) SetPendingRebuilds(enis []string) error {
	if len(enis) == 0 {
		return t.exec(`DELETE FROM setting WHERE name = ?`, pendingRebuildsSetting)
	}
	return t.storeSetting(pendingRebuildsSetting, []byte(strings.Join(enis, " ")))
}
