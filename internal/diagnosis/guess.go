package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
)

// AWS does not list the keys of a backup. This file guesses them from dates, from the audit trail, and from earlier repairs.

const (
	guessed = "This backup is a best guess, based on dates and the audit log. " +
		"If it does not contain the lost key material, the doctor skips this backup on the next run."

	// AWS CloudHSM User Guide, "Replicate a key with CloudHSM CLI".
	replicateAdvice = "You can copy a key between the two clusters with \"key replicate\" in CloudHSM CLI, " +
		"but this has not been tested with AWS KMS."
)

// usesMaterial lists the operations that succeed only if the HSMs have the key's material.
var usesMaterial = []string{"Encrypt", "Decrypt", "ReEncrypt", "GenerateDataKey", "GenerateDataKeyWithoutPlaintext"}

// mayHold reports whether a backup may have the material of a key that was lost. It must be newer than the key, and older than the first use
// that failed since the last successful one. No earlier repair may have tried it, or a copy of it.
func (c *chain) mayHold(b hsmtypes.Backup, k kmstypes.KeyMetadata) bool {
	made, created := aws.ToTime(b.CreateTimestamp), aws.ToTime(k.CreationDate)
	if made.Before(created) || aws.ToString(b.ClusterId) == c.clusterID() && c.leftBehind(k) {
		return false
	}
	if own := c.cluster(); own != nil && own.SourceBackupId != nil && aws.ToString(b.ClusterId) != c.clusterID() && !created.Before(aws.ToTime(own.CreateTimestamp)) {
		return false // the key was created in the store's cluster, not in the older one
	}
	_, failed := c.lastUses(k)
	return (failed.IsZero() || !made.After(failed)) && !slices.ContainsFunc(c.against(b, k), func(t hsmtypes.Cluster) bool {
		restored := aws.ToTime(t.CreateTimestamp)
		copied := aws.ToString(b.ClusterId) == aws.ToString(t.ClusterId) && made.Sub(restored) < repairTime
		return aws.ToString(b.BackupId) == aws.ToString(t.SourceBackupId) || copied || !failed.IsZero() && failed.Before(restored)
	})
}

// repairTime is how long a restored cluster takes to get its HSMs. The backups that it makes meanwhile are copies of its source.
const repairTime = time.Hour

// against returns the restored clusters that suggest that a backup lacks a key, because no event shows that the key worked in them. That is no
// proof: the key may have been idle, and lost later.
func (c *chain) against(b hsmtypes.Backup, k kmstypes.KeyMetadata) []hsmtypes.Cluster {
	worked, _ := c.lastUses(k)
	return slices.DeleteFunc(c.tried(), func(t hsmtypes.Cluster) bool {
		return !worked.Before(aws.ToTime(t.CreateTimestamp)) || !c.rulesOut(t, b, aws.ToTime(k.CreationDate))
	})
}

// lastUses returns when a key's material last worked, and when its use first failed after that. A time is zero if no event shows it.
func (c *chain) lastUses(k kmstypes.KeyMetadata) (worked, failed time.Time) {
	for _, e := range c.Events.Value { // newest first
		switch {
		case e.Key != aws.ToString(k.Arn) || !slices.Contains(usesMaterial, e.Name):
		case e.ErrorCode == "":
			return e.Time.Add(time.Second), failed // events have whole seconds
		case e.ErrorCode == "KMSInvalidStateException":
			failed = e.Time
		}
	}
	return time.Time{}, failed
}

// tried returns the clusters that the store has used: its own, and related ones to which it has connected.
func (c *chain) tried() (all []hsmtypes.Cluster) {
	if c.cluster() != nil {
		all = append(all, *c.cluster())
	}
	for _, r := range c.Relatives {
		if slices.ContainsFunc(c.Events.Value, func(e Event) bool {
			return e.Name == "ConnectCustomKeyStore" && e.ErrorCode == "" && e.Cluster == aws.ToString(r.ClusterId)
		}) {
			all = append(all, r)
		}
	}
	return all
}

// rulesOut reports whether a backup must lack a key, given that a restored cluster never had the key. If the cluster's source is newer
// than the key, the key was already lost. Then it is not in the source, in later backups of the same cluster, or in those of the restored one.
func (c *chain) rulesOut(restored hsmtypes.Cluster, b hsmtypes.Backup, keyCreated time.Time) bool {
	source := c.source(&restored)
	if source == nil || aws.ToTime(source.CreateTimestamp).Before(keyCreated) {
		return false
	}
	maker := aws.ToString(b.ClusterId)
	return maker == aws.ToString(restored.ClusterId) ||
		maker == aws.ToString(source.ClusterId) && !aws.ToTime(b.CreateTimestamp).Before(aws.ToTime(source.CreateTimestamp))
}

// source returns the backup from which a cluster was restored, or nil.
func (c *chain) source(cluster *hsmtypes.Cluster) *hsmtypes.Backup {
	if cluster == nil || cluster.SourceBackupId == nil {
		return nil
	}
	at := slices.IndexFunc(c.Backups.Value, func(b hsmtypes.Backup) bool { return aws.ToString(b.BackupId) == *cluster.SourceBackupId })
	if at < 0 {
		return nil
	}
	return &c.Backups.Value[at]
}

// sinceConnecting reports whether the store's cluster made a backup during the current connection. Such a backup probably lacks lost keys,
// because only kmsuser can delete them, and nobody else can log in as kmsuser while KMS is connected.
func (c *chain) sinceConnecting(b hsmtypes.Backup) bool {
	last := c.lastEvent("ConnectCustomKeyStore")
	return last != nil && aws.ToString(b.ClusterId) == c.clusterID() && aws.ToTime(b.CreateTimestamp).Truncate(time.Second).After(last.Time)
}

// leftBehind reports whether a key was created in the old cluster after the backup from which the store's cluster was restored.
func (c *chain) leftBehind(k kmstypes.KeyMetadata) bool {
	source, created := c.source(c.cluster()), aws.ToTime(k.CreationDate)
	return source != nil && !created.Before(aws.ToTime(source.CreateTimestamp)) && !created.After(aws.ToTime(c.cluster().CreateTimestamp))
}

// nameOldCluster says where the material of keys is that an earlier move left behind.
func (p *planner) nameOldCluster() {
	var ids []string
	for _, k := range p.Keys.Value {
		if k.KeyState == kmstypes.KeyStateUnavailable && p.leftBehind(k) {
			ids = append(ids, keyID(aws.ToString(k.Arn)))
		}
	}
	if len(ids) > 0 {
		p.add(Step{Purpose: fmt.Sprintf("When the key store last switched clusters, "+
			"the key material for %s remained in %s. Keep that cluster and its backups. "+
			"%s Switching clusters again would make the recovered keys unavailable.",
			strings.Join(p.keyNames(ids), ", "), aws.ToString(p.source(p.cluster()).ClusterId), replicateAdvice)})
	}
}
