package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/terminal"
)

// requiredZones is the number of zones in which UpdateCustomKeyStore requires an active HSM.
const requiredZones = 2

// findTarget validates the cluster or the backup. It sets Cluster if an earlier run has restored the
// backup.
func (m *mover) findTarget(ctx context.Context) error {
	if missing := cmp.Or(m.store.Cluster.Missing, m.store.Backups.Missing); missing != nil {
		return missing
	}

	switch {
	case m.Cluster == m.store.clusterID():
		return nil
	case m.Cluster != "":
		return m.findCluster()
	case m.Backup == "":
		return errors.New("the ID of the cluster or backup is empty")
	}

	m.source = m.backup(m.Backup)
	if err := m.findEarlierRestore(ctx); err != nil || m.Cluster != "" {
		return err
	}

	if len(m.Subnets) == 0 {
		m.Subnets = m.store.SubnetsForRestore()
	}

	switch unknown := slices.IndexFunc(m.Subnets, m.store.LacksSubnet); {
	case unknown >= 0:
		return &Error{m.Subnets[unknown] + " does not exist", "aws ec2 describe-subnets"}
	case m.source == nil:
		list := terminal.Command("aws", "cloudhsmv2", "describe-backups", "--filters", "clusterIds="+m.store.clusterID())
		return &Error{m.Backup + " is not a backup of the key store's cluster or its predecessor", list}
	case m.source.BackupState == types.BackupStatePendingDeletion:
		undo := terminal.Command("aws", "cloudhsmv2", "restore-backup", "--backup-id", m.Backup)
		return &Error{m.Backup + " is pending deletion", undo}
	case len(m.Subnets) < requiredZones:
		return &Error{"the new cluster needs subnets with free addresses in two zones", "add --subnet ID --subnet ID"}
	default:
		return nil
	}
}

func (m *mover) findCluster() error {
	for _, c := range m.store.Relatives {
		if *c.ClusterId == m.Cluster {
			m.source = m.backup(aws.ToString(c.SourceBackupId))
			return nil
		}
	}

	reason := fmt.Sprintf("%s does not exist, or does not share a backup history with %s", m.Cluster, m.store.clusterID())
	return &Error{reason, "aws cloudhsmv2 describe-clusters"}
}

// findEarlierRestore ignores clusters that someone else restored, because applications may use them.
func (m *mover) findEarlierRestore(ctx context.Context) error {
	matches := func(c *types.Cluster) bool {
		subnets := slices.Sorted(maps.Values(c.SubnetMapping))
		sameSubnets := len(m.Subnets) == 0 || slices.Equal(subnets, slices.Sorted(slices.Values(m.Subnets)))
		return sameSubnets && aws.ToString(c.SourceBackupId) == m.Backup
	}

	if current := m.store.Cluster.Value; current != nil && matches(current) {
		m.Cluster = m.store.clusterID()
		return nil
	}

	for _, c := range m.store.Relatives {
		if !matches(&c) {
			continue
		}
		if ours, err := m.hasMark(ctx, "CreateCluster", *c.ClusterId, m.mark()); err != nil || ours {
			m.Cluster = *c.ClusterId
			return err
		}
	}
	return nil
}

func (m *mover) mark() string { return replacesMark + m.store.clusterID() }

func (m *mover) backup(id string) *types.Backup {
	for _, b := range m.store.Backups.Value {
		if *b.BackupId == id {
			return &b
		}
	}
	return nil
}

// restoreCluster creates the cluster and its HSMs, unless they exist.
func (m *mover) restoreCluster(ctx context.Context) (err error) {
	if m.store, err = m.recheck(ctx, m.store); err != nil {
		return err
	}
	if m.Cluster == "" { // a colleague may have started during the prompt
		if err := m.findEarlierRestore(ctx); err != nil {
			return err
		}
	}

	if m.Cluster == "" {
		m.say("Restoring %s.", m.Backup)
		m.Cluster, err = m.create(ctx, m.mark(), "CreateCluster", "SourceBackupId", m.Backup,
			"HsmType", aws.ToString(m.source.HsmType), "Mode", m.source.Mode, "SubnetIds", m.Subnets)
		if err != nil {
			return err
		}
		m.say("Created %s. If the move stops, repeat the command to continue with this cluster.", m.Cluster)
	}

	if _, err := m.performer().AwaitHSMs(ctx, m.Cluster, 0); err != nil {
		return err
	}
	target, err := m.examineTarget(ctx)
	if err != nil {
		return err
	}

	zones := activeZones(target.Cluster.Value)
	for _, zone := range slices.Sorted(maps.Keys(target.Cluster.Value.SubnetMapping)) {
		if len(zones) >= requiredZones || zones[zone] {
			continue
		}
		if err := m.addHSM(ctx, m.Cluster, zone, m.mark()); err != nil {
			return err
		}
		zones[zone] = true
	}
	return nil
}

func activeZones(c *types.Cluster) map[string]bool {
	zones := make(map[string]bool)
	for _, hsm := range c.Hsms {
		if hsm.State == types.HsmStateActive {
			zones[*hsm.AvailabilityZone] = true
		}
	}
	return zones
}
