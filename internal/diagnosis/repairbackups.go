package diagnosis

import (
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
)

func (p *planner) undeleteBackup() {
	if p.undelete != "" {
		p.add(Step{Purpose: "Cancel the deletion of the newest backup."}.with(awsCall("cloudhsmv2", "RestoreBackup", "BackupId", p.undelete)))
		p.undelete = ""
	}
}

// chooseBackup returns the newest backup that can have the required keys, or nil. One that is being deleted is the last resort.
func (p *planner) chooseBackup() *hsmtypes.Backup {
	all := slices.Concat(p.backups(hsmtypes.BackupStateReady), p.backups(hsmtypes.BackupStatePendingDeletion))
	at := slices.IndexFunc(all, func(b hsmtypes.Backup) bool { return p.suits(&b) })
	if at < 0 {
		return nil
	}
	return &all[at]
}

// suits reports whether a backup may have all keys that the repair must bring back.
func (p *planner) suits(b *hsmtypes.Backup) bool {
	return !p.restore.lost || !slices.ContainsFunc(p.Keys.Value, func(k kmstypes.KeyMetadata) bool {
		return k.KeyState == kmstypes.KeyStateUnavailable && !p.mayHold(*b, k)
	})
}

// mayHold reports whether a backup may have the material of a key that was lost. It must be newer than the key, and older than
// the first use that failed since the last successful one.
func (p *planner) mayHold(b hsmtypes.Backup, k kmstypes.KeyMetadata) bool {
	made := aws.ToTime(b.CreateTimestamp)
	if made.Before(aws.ToTime(k.CreationDate)) || !p.inCluster(aws.ToString(b.ClusterId), aws.ToTime(k.CreationDate)) {
		return false
	}
	for _, e := range p.Events.Value { // newest first
		switch {
		case e.Key != aws.ToString(k.Arn):
		case e.ErrorCode == "":
			return true
		case e.ErrorCode == "KMSInvalidStateException" && made.After(e.Time):
			return false
		}
	}
	return true
}

// inCluster reports whether a cluster can have got a key that was created at a time. A cluster that was made from a backup has the keys of
// that backup and its own, but not the keys that the old cluster got in between. The old cluster has no newer ones.
func (c *chain) inCluster(id string, created time.Time) bool {
	if c.cluster() == nil || c.cluster().SourceBackupId == nil {
		return true
	}
	began := aws.ToTime(c.cluster().CreateTimestamp)
	if id != c.clusterID() {
		return created.Before(began)
	}
	source := slices.IndexFunc(c.Backups.Value, func(b hsmtypes.Backup) bool { return aws.ToString(b.BackupId) == *c.cluster().SourceBackupId })
	return source < 0 || created.After(began) || created.Before(aws.ToTime(c.Backups.Value[source].CreateTimestamp))
}

// newerKeys returns the number of the store's KMS keys that a backup cannot have. If the keys are unknown, it is 1 if KMS may have created some
// since. Only a connected store gets new keys.
func (p *planner) newerKeys(b *hsmtypes.Backup) (n int) {
	if !p.Keys.Known() {
		since := p.Now.Add(-maxBackupAge)
		if last := p.lastEvent("ConnectCustomKeyStore"); last != nil {
			since = last.Time
		}
		if aws.ToTime(b.CreateTimestamp).Before(since) {
			n = 1
		}
	}
	for _, k := range p.Keys.Value {
		if aws.ToTime(k.CreationDate).After(aws.ToTime(b.CreateTimestamp)) {
			n++
		}
	}
	return n
}

// needsFresh reports whether the old cluster should make another backup first.
func (p *planner) needsFresh(b *hsmtypes.Backup) bool {
	return p.restore.current && !p.restore.lost && len(p.activeHsms()) > 0 && p.newerKeys(b) > 0
}

// freshBackup adds an HSM to the old cluster, which makes a backup (AWS CloudHSM User Guide, "AWS CloudHSM cluster backups").
func (p *planner) freshBackup(newest string) {
	s := Step{Purpose: "Some keys are newer than the newest backup. Add an HSM to the old cluster, which makes another, and wait for it."}
	if len(p.hsms(hsmtypes.HsmStateCreateInProgress))+len(p.ownBackups(hsmtypes.BackupStateCreateInProgress)) > 0 {
		s = Step{Purpose: "Some keys are newer than the newest backup. Wait for the next one, which the old cluster is making.", Waits: true}
	} else {
		s = s.with(awsCall("cloudhsmv2", "CreateHsm", "ClusterId", p.clusterID(), "AvailabilityZone", zones(p.activeHsms())[0]))
	}
	p.add(s.then("BACKUP=%s; while [ \"$BACKUP\" = %[1]s ]; do sleep 2; BACKUP=$(aws cloudhsmv2 describe-backups --filters clusterIds=%[2]s,states=READY --query 'Backups[0].BackupId' --output text); done",
		newest, p.clusterID()))
}
