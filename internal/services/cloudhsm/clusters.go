package cloudhsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// HSM types.
const (
	hsm1 = "hsm1.medium"
	hsm2 = "hsm2m.medium"
)

// deletedRetention is how long a DELETED cluster can still be described.
const deletedRetention = time.Hour

// StateMessages of AWS.
const (
	messageInitializing = "Cluster is initializing. State will change to INITIALIZED upon completion."
	messageDeleting     = "The cluster is being deleted."
	messageCreated      = "HSM created." // of active HSMs
)

func (s *Service) createCluster(ctx context.Context, call *operation.Call, in *api.CreateClusterInput) (*api.CreateClusterOutput, error) {
	c := &Cluster{
		Scope:         call.Scope,
		ID:            newID("cluster-"),
		Created:       call.Time.Truncate(time.Millisecond).UTC(),
		State:         types.ClusterStateCreateInProgress,
		HsmType:       aws.ToString(in.HsmType),
		SecurityGroup: newGroupID(),
	}
	var err error
	if c.Mode, err = s.checkMode(c.HsmType, in.Mode); err != nil {
		return nil, err
	}
	if c.VpcID, c.SubnetMapping, err = s.placement(ctx, call.Scope, in.SubnetIds); err != nil {
		return nil, err
	}
	var source *Backup
	if in.SourceBackupId != nil {
		if source, err = s.backups.sourceBackup(ctx, call, *in.SourceBackupId); err != nil {
			return nil, err
		}
		if err := c.inherit(source); err != nil {
			return nil, err
		}
	}
	if in.NetworkType == types.NetworkTypeDualstack {
		return nil, invalid("NetworkType DUALSTACK requires IPv6 CIDR blocks on VPC %s and all subnets.", c.VpcID)
	}
	if c.RetentionDays, err = checkRetention(in.BackupRetentionPolicy); err != nil {
		return nil, err
	}
	if c.Tags, err = mergeTags(nil, in.TagList); err != nil {
		return nil, err
	}
	if err := s.insert(ctx, call, c, source); err != nil {
		return nil, err
	}
	s.wake(c.Scope, c.ID)
	out := c.wire()
	return &api.CreateClusterOutput{Cluster: &out}, nil
}

// inherit sets the backup and its certificates in a new cluster. The cluster must have the backup's mode.
func (c *Cluster) inherit(b *Backup) error {
	if b.Mode != c.Mode {
		return invalid("Backup %s is of a cluster in mode %s and cannot be restored to a cluster in mode %s.", b.ID, b.Mode, c.Mode)
	}
	c.SourceBackupID, c.ClusterCertificate, c.TrustAnchor = b.ID, b.ClusterCertificate, b.TrustAnchor
	return nil
}

// placement resolves subnets. They must be in one VPC, at most one in each Availability Zone. The same subnet may be given
// several times.
func (s *Service) placement(ctx context.Context, scope arn.Scope, subnetIDs []string) (vpc string, zones map[string]string, err error) {
	zones = make(map[string]string)
	for _, id := range subnetIDs {
		in, zone, err := s.network.Subnet(ctx, scope, id)
		switch {
		case errors.Is(err, fault.ErrNotFound):
			return "", nil, fault.New(codeNotFound, "The subnet ID '%s' does not exist", id)
		case err != nil:
			return "", nil, fmt.Errorf("looking for subnet %s: %w", id, err)
		case vpc != "" && in != vpc:
			return "", nil, invalid("Subnets %s and %s are not in the same VPC.", subnetIDs[0], id)
		case zones[zone] != "" && zones[zone] != id:
			return "", nil, invalid("Subnets %s and %s are both in Availability Zone %s. Specify at most one subnet for each Availability Zone.", zones[zone], id, zone)
		}
		vpc, zones[zone] = in, id
	}
	return vpc, zones, nil
}

// checkMode returns the mode of a new cluster. Only hsm1.medium has a default.
func (s *Service) checkMode(hsmType string, asked types.ClusterMode) (types.ClusterMode, error) {
	switch hsmType {
	case hsm2:
		if asked == "" {
			return "", invalid("Mode is required for HSM type %s.", hsm2)
		}
		return asked, nil
	case hsm1:
		if asked == types.ClusterModeNonFips {
			return "", invalid("HSM type %s supports FIPS mode only.", hsm1)
		}
		if !s.hsm1 {
			return "", errHsmType
		}
		return types.ClusterModeFips, nil
	default:
		return "", errHsmType
	}
}

var errHsmType = invalid("Provided HsmType is not supported.")

func (s *Service) insert(ctx context.Context, call *operation.Call, c *Cluster, source *Backup) error {
	return s.store.Change(ctx, call.Event, func(tx Tx) error {
		all, err := fault.SkipCorrupted(tx.Clusters(c.Scope))
		if err != nil {
			return err
		}
		existing := 0
		for _, other := range all {
			if other.State != types.ClusterStateDeleted {
				existing++
			}
		}
		if existing >= s.quotas.Clusters {
			return overQuota("The account has reached its limit of %d clusters in this Region.", s.quotas.Clusters)
		}
		if source != nil && source.Interim {
			b, err := findBackup(tx.Backup, source.Scope, source.ID)
			if err == nil {
				err = b.saveUsed(tx)
			}
			if err != nil {
				return err
			}
		}
		setEventResource(call, c)
		call.Event.Response.Add("cluster", clusterEvent(c))
		return tx.Insert(c)
	})
}

// findCluster returns a cluster that is not DELETED. Only DescribeClusters shows DELETED ones.
func findCluster(read func(arn.Scope, string) (*Cluster, error), scope arn.Scope, id string) (*Cluster, error) {
	c, err := read(scope, id)
	if errors.Is(err, fault.ErrNotFound) || (err == nil && c.State == types.ClusterStateDeleted) {
		return nil, clusterNotFound(id)
	}
	return c, err
}

// change applies fn to a cluster in the transaction of the call's event and returns the changed cluster.
func (s *Service) change(ctx context.Context, call *operation.Call, id string, fn func(Tx, *Cluster) error) (*Cluster, error) {
	var changed *Cluster
	err := s.store.Change(ctx, call.Event, func(tx Tx) error {
		c, err := findCluster(tx.Cluster, call.Scope, id)
		if err != nil {
			return err
		}
		setEventResource(call, c)
		if err := fn(tx, c); err != nil {
			return err
		}
		changed = c
		return tx.Update(c)
	})
	if err != nil {
		return nil, err
	}
	s.wake(changed.Scope, changed.ID)
	return changed, nil
}

func (s *Service) initializeCluster(ctx context.Context, call *operation.Call, in *api.InitializeClusterInput) (*api.InitializeClusterOutput, error) {
	signed, anchor := aws.ToString(in.SignedCert), aws.ToString(in.TrustAnchor)
	if err := cmp.Or(checkCharacters("signedCert", signed), checkCharacters("trustAnchor", anchor)); err != nil {
		return nil, err
	}
	c, err := s.change(ctx, call, aws.ToString(in.ClusterId), func(_ Tx, c *Cluster) error {
		if err := permit("InitializeCluster", c); err != nil {
			return err
		}
		if len(c.ActiveHsms()) == 0 || c.ClusterCSR == "" {
			return invalid("Cluster %s has no HSM in state ACTIVE. Create one before you initialize the cluster.", c.ID)
		}
		var err error
		if c.ClusterCertificate, c.TrustAnchor, err = checkInitialization(c.ClusterCSR, signed, anchor, call.Time); err != nil {
			return err
		}
		call.Event.Response.Add("state", string(types.ClusterStateInitializeInProgress))
		call.Event.Response.Add("stateMessage", messageInitializing)
		return c.enter(types.ClusterStateInitializeInProgress, messageInitializing)
	})
	if err != nil {
		return nil, err
	}
	return &api.InitializeClusterOutput{State: c.State, StateMessage: &c.StateMessage}, nil
}

func (s *Service) deleteCluster(ctx context.Context, call *operation.Call, in *api.DeleteClusterInput) (*api.DeleteClusterOutput, error) {
	c, err := s.change(ctx, call, aws.ToString(in.ClusterId), func(_ Tx, c *Cluster) error {
		if len(c.Hsms) > 0 {
			return invalid("Cluster %s has %d HSMs. Delete them before you delete the cluster.", c.ID, len(c.Hsms))
		}
		if err := permit("DeleteCluster", c); err != nil {
			return err
		}
		if err := c.enter(types.ClusterStateDeleteInProgress, messageDeleting); err != nil {
			return err
		}
		call.Event.Response.Add("cluster", clusterEvent(c))
		return nil
	})
	if err != nil {
		return nil, err
	}
	out := c.wire()
	return &api.DeleteClusterOutput{Cluster: &out}, nil
}

// gone reports whether a DELETED cluster is no longer shown.
func (c *Cluster) gone(now time.Time) bool {
	return c.State == types.ClusterStateDeleted && now.After(c.Expires)
}

// filters maps the filters of DescribeClusters to the values that they compare.
var filters = map[string]func(*Cluster) string{
	"clusterIds": func(c *Cluster) string { return c.ID },
	"vpcIds":     func(c *Cluster) string { return c.VpcID },
	"states":     func(c *Cluster) string { return string(c.State) },
}

// matches reports whether a cluster or backup passes all filters that were asked for. A filter passes if one of its values matches.
func matches[T any](one T, filters map[string]func(T) string, asked map[string][]string) bool {
	for name, values := range asked {
		if !slices.Contains(values, filters[name](one)) {
			return false
		}
	}
	return true
}

func (s *Service) describeClusters(ctx context.Context, call *operation.Call, in *api.DescribeClustersInput) (*api.DescribeClustersOutput, error) {
	for name := range in.Filters {
		if filters[name] == nil {
			return nil, invalid("Filter %s is not supported. Use clusterIds, vpcIds or states.", name)
		}
	}
	all, err := s.store.Clusters(ctx, call.Scope)
	if err == nil && len(in.Filters["clusterIds"]) > 0 {
		_, err = s.store.AllClusters(ctx) // the corrupted part of a row may be its scope
	}
	if err := unlessAllFound(err, all, in.Filters["clusterIds"], filters["clusterIds"]); err != nil {
		return nil, err
	}
	now := s.now()
	all = slices.DeleteFunc(all, func(c *Cluster) bool { return c.gone(now) || !matches(c, filters, in.Filters) })
	page, token, err := paginate(s.authority, pageRequest{
		operation: "DescribeClusters", scope: call.Scope, size: 25,
		max: in.MaxResults, token: aws.ToString(in.NextToken),
	}, all, sortKey)
	if err != nil {
		return nil, err
	}
	return &api.DescribeClustersOutput{Clusters: operation.Each(page, s.describe), NextToken: token}, nil
}

// sortKey orders clusters like the store, oldest first.
func sortKey(c *Cluster) string { return fmt.Sprintf("%016x %s", c.Created.UnixMilli(), c.ID) }

// modifyCluster changes the retention policy. Clusters cannot migrate to another HSM type, because new clusters have
// only one type to choose from.
func (s *Service) modifyCluster(ctx context.Context, call *operation.Call, in *api.ModifyClusterInput) (*api.ModifyClusterOutput, error) {
	if in.HsmType == nil && in.BackupRetentionPolicy == nil {
		return nil, invalid("Specify HsmType or BackupRetentionPolicy.")
	}
	c, err := s.change(ctx, call, aws.ToString(in.ClusterId), func(_ Tx, c *Cluster) (err error) {
		if t := aws.ToString(in.HsmType); in.HsmType != nil && t != c.HsmType {
			return invalid("Cluster %s has HSM type %s. Changing it to %s is not supported: create a cluster from a backup instead.", c.ID, c.HsmType, t)
		}
		if c.State == types.ClusterStateDeleteInProgress {
			return invalid("Cluster %s is in state %s.", c.ID, c.State)
		}
		if in.BackupRetentionPolicy != nil {
			c.RetentionDays, err = checkRetention(in.BackupRetentionPolicy)
		}
		call.Event.Response.Add("cluster", clusterEvent(c))
		return err
	})
	if err != nil {
		return nil, err
	}
	s.archivist.wake()
	out := c.wire()
	return &api.ModifyClusterOutput{Cluster: &out}, nil
}
