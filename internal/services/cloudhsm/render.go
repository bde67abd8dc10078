package cloudhsm

import (
	"maps"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
)

// wire returns the cluster as the API shows it. Hsms and Certificates are always present; other empty members are
// omitted.
func (c *Cluster) wire() types.Cluster {
	return types.Cluster{
		BackupPolicy:          types.BackupPolicyDefault,
		BackupRetentionPolicy: &types.BackupRetentionPolicy{Type: types.BackupRetentionTypeDays, Value: &c.RetentionDays},
		Certificates:          c.certificates(),
		ClusterId:             &c.ID,
		CreateTimestamp:       &c.Created,
		HsmType:               &c.HsmType,
		Hsms:                  operation.Each(c.Hsms, func(h Hsm) types.Hsm { return h.wire(c) }),
		Mode:                  c.Mode,
		NetworkType:           types.NetworkTypeIpv4,
		SecurityGroup:         &c.SecurityGroup,
		SourceBackupId:        operation.Optional(c.SourceBackupID),
		State:                 c.State,
		StateMessage:          operation.Optional(c.StateMessage),
		SubnetMapping:         maps.Clone(c.SubnetMapping),
		TagList:               slices.Clone(c.Tags),
		VpcId:                 &c.VpcID,
	}
}

// certificates returns the certificates that the API shows: the cluster certificate once an HSM has it (in a cluster
// created from a backup, at once), and the first HSM's certificates before that.
func (c *Cluster) certificates() *types.Certificates {
	switch c.State {
	case types.ClusterStateUninitialized, types.ClusterStateInitializeInProgress:
		return &types.Certificates{
			ClusterCsr:                      operation.Optional(c.ClusterCSR),
			HsmCertificate:                  operation.Optional(c.HsmCertificate),
			AwsHardwareCertificate:          operation.Optional(c.ProviderHardware),
			ManufacturerHardwareCertificate: operation.Optional(c.ManufacturerHardware),
		}
	default:
		return &types.Certificates{ClusterCertificate: operation.Optional(c.ClusterCertificate)}
	}
}

func (h *Hsm) wire(c *Cluster) types.Hsm {
	message := h.StateMessage
	if h.State == types.HsmStateActive && message == "" {
		message = messageCreated
	}
	return types.Hsm{
		AvailabilityZone: aws.String(h.Zone),
		ClusterId:        aws.String(c.ID),
		EniId:            aws.String(h.EniID),
		EniIp:            aws.String(h.EniIP),
		HsmId:            aws.String(h.ID),
		HsmType:          aws.String(c.HsmType),
		State:            h.State,
		StateMessage:     operation.Optional(message),
		SubnetId:         aws.String(h.SubnetID),
	}
}

// setEventResource records the cluster as a resource of the call's event.
func setEventResource(call *operation.Call, c *Cluster) { call.AddResource(clusterResource, c.ARN()) }

// clusterResource is CloudTrail's type name for clusters.
const clusterResource = "AWS::CloudHSM::Cluster"

// clusterEvent returns a cluster as part of an event's response elements.
func clusterEvent(c *Cluster) audit.Members {
	return audit.Members{
		{Name: "backupPolicy", Value: string(types.BackupPolicyDefault)},
		{Name: "clusterId", Value: c.ID},
		{Name: "createTimestamp", Value: c.Created},
		{Name: "hsmType", Value: c.HsmType},
		{Name: "mode", Value: string(c.Mode)},
		{Name: "securityGroup", Value: c.SecurityGroup},
		{Name: "state", Value: string(c.State)},
		{Name: "subnetMapping", Value: c.SubnetMapping},
		{Name: "vpcId", Value: c.VpcID},
	}
}

func hsmEvent(c *Cluster, h *Hsm) audit.Members {
	return audit.Members{
		{Name: "availabilityZone", Value: h.Zone},
		{Name: "clusterId", Value: c.ID},
		{Name: "eniId", Value: h.EniID},
		{Name: "eniIp", Value: h.EniIP},
		{Name: "hsmId", Value: h.ID},
		{Name: "state", Value: string(h.State)},
		{Name: "subnetId", Value: h.SubnetID},
	}
}

// wire returns the backup as the API shows it. Empty members are omitted.
func (b *Backup) wire() types.Backup {
	name := b.ARN()
	out := types.Backup{
		BackupArn:       &name,
		BackupId:        &b.ID,
		BackupState:     b.State,
		ClusterId:       operation.Optional(b.ClusterID),
		CopyTimestamp:   optionalTime(b.Copied),
		CreateTimestamp: &b.Created,
		HsmType:         &b.HsmType,
		Mode:            b.Mode,
		NeverExpires:    &b.NeverExpires,
		SourceBackup:    operation.Optional(b.SourceBackup),
		SourceCluster:   operation.Optional(b.SourceCluster),
		SourceRegion:    operation.Optional(b.SourceRegion),
		TagList:         slices.Clone(b.Tags),
	}
	if b.State == types.BackupStatePendingDeletion {
		out.DeleteTimestamp = optionalTime(b.Removal)
	}
	return out
}

// optionalTime returns nil for a zero time, so that the API omits the member.
func optionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

// backupResource is CloudTrail's type name for backups.
const backupResource = "AWS::CloudHSM::Backup"

// backupEvent returns a backup as part of an event's response elements.
func backupEvent(b *Backup) audit.Members {
	members := audit.Members{
		{Name: "backupId", Value: b.ID},
		{Name: "backupState", Value: string(b.State)},
		{Name: "createTimestamp", Value: b.Created},
		{Name: "neverExpires", Value: b.NeverExpires},
	}
	if b.ClusterID != "" {
		members = append(members, audit.Member{Name: "clusterId", Value: b.ClusterID})
	}
	if b.State == types.BackupStatePendingDeletion {
		members = append(members, audit.Member{Name: "deleteTimestamp", Value: b.Removal})
	}
	return members
}

// destinationEvent returns a copy as part of the response elements of CopyBackupToRegion.
func destinationEvent(b *Backup) audit.Members {
	return audit.Members{
		{Name: "createTimestamp", Value: b.Created},
		{Name: "sourceBackup", Value: b.SourceBackup},
		{Name: "sourceCluster", Value: b.SourceCluster},
		{Name: "sourceRegion", Value: b.SourceRegion},
	}
}
