package cloudhsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// Methods for other services. Missing clusters return fault.ErrNotFound.

// Cluster returns a cluster in any state. A DELETED one can be read for an hour.
func (s *Service) Cluster(ctx context.Context, scope arn.Scope, id string) (*Cluster, error) {
	return s.store.Cluster(ctx, scope, id)
}

// AllClusters returns the clusters of all accounts and Regions.
func (s *Service) AllClusters(ctx context.Context) ([]*Cluster, error) {
	return s.store.AllClusters(ctx)
}

// Tags returns the tags of each cluster and backup of a scope that has any, by ARN.
func (s *Service) Tags(ctx context.Context, scope arn.Scope) (map[string][]types.Tag, error) {
	clusters, err := fault.SkipCorrupted(s.store.Clusters(ctx, scope))
	if err != nil {
		return nil, fmt.Errorf("listing clusters: %w", err)
	}
	backups, err := fault.SkipCorrupted(s.store.Backups(ctx, scope))
	if err != nil {
		return nil, fmt.Errorf("listing backups: %w", err)
	}
	all := make(map[string][]types.Tag)
	for _, c := range clusters {
		if len(c.Tags) > 0 && c.State != types.ClusterStateDeleted {
			all[c.ARN()] = c.Tags
		}
	}
	for _, b := range backups {
		if len(b.Tags) > 0 && b.State != types.BackupStateDeleted {
			all[b.ARN()] = b.Tags
		}
	}
	return all, nil
}

// ClusterOf returns the cluster that has an HSM, of any account and Region.
func (s *Service) ClusterOf(ctx context.Context, hsmID string) (*Cluster, error) {
	all, err := s.store.AllClusters(ctx)
	for _, c := range all {
		if c.hsm(hsmID) != nil {
			return c, nil
		}
	}
	return nil, cmp.Or(err, fault.ErrNotFound)
}

// NotInStep returns the HSMs that lack acknowledged changes of their clusters, or do not serve clients.
func (s *Service) NotInStep(ctx context.Context) (waiting []string, err error) {
	all, err := fault.SkipCorrupted(s.store.AllClusters(ctx)) // must not make other clusters' hosts unready
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		for _, h := range c.Hsms {
			if !h.InStep || h.Stalled() || !s.servesClients(c, h) {
				waiting = append(waiting, h.ID)
			}
		}
	}
	return waiting, nil
}

// servesClients reports whether an HSM knows a leader and, in an activated cluster, accepts logins.
func (s *Service) servesClients(c *Cluster, h Hsm) bool {
	health := s.fleet.Health(h.ID)
	return health.Live && health.Status.Leader != "" && (health.Status.Activated || !c.Serving())
}

// SecurityGroupIntact reports whether the cluster's security group exists and still has both rules: TCP 2223–2225 from
// and to itself.
func (s *Service) SecurityGroupIntact(ctx context.Context, c *Cluster) (bool, error) {
	intact, err := s.network.ClusterGroupIntact(ctx, c.Scope, c.SecurityGroup)
	if errors.Is(err, fault.ErrNotFound) {
		return false, nil
	}
	return intact, err
}

// MissingSubnets returns the ids of the cluster's subnets that no longer exist, sorted.
func (s *Service) MissingSubnets(ctx context.Context, c *Cluster) ([]string, error) {
	var missing []string
	for _, id := range slices.Sorted(maps.Values(c.SubnetMapping)) {
		_, _, err := s.network.Subnet(ctx, c.Scope, id)
		switch {
		case errors.Is(err, fault.ErrNotFound):
			missing = append(missing, id)
		case err != nil:
			return nil, fmt.Errorf("looking for subnet %s: %w", id, err)
		}
	}
	return missing, nil
}
