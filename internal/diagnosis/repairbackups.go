package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"
)

func (p *planner) undeleteBackup() {
	if p.undelete != "" {
		p.add(Step{Purpose: "Cancel the deletion of the newest backup."}.with(AWSCall("cloudhsmv2", "RestoreBackup", "BackupId", p.undelete)))
		p.undelete = ""
	}
}

// chooseBackup returns the newest backup that can have the required keys, or nil. One that is being deleted is the last resort.
func (p *planner) chooseBackup() *hsmtypes.Backup {
	all := slices.Concat(p.backups(hsmtypes.BackupStateReady), p.backups(hsmtypes.BackupStatePendingDeletion))
	if own := slices.Concat(p.ownBackups(hsmtypes.BackupStateReady), p.ownBackups(hsmtypes.BackupStatePendingDeletion)); len(own) > 0 && !p.restore.lost {
		all = own // a cluster that the store has left may have newer backups, but not newer keys
	}
	all = slices.DeleteFunc(all, func(b hsmtypes.Backup) bool { return !p.suits(&b) })
	if len(all) == 0 {
		return nil
	}
	endangered := slices.IndexFunc(all, func(b hsmtypes.Backup) bool { return aws.ToString(b.BackupId) == p.undelete })
	if endangered >= 0 && p.clusterGone() {
		return &all[endangered] // it contains keys that the others lack
	}
	if better := slices.DeleteFunc(slices.Clone(all), p.unlikely); len(better) > 0 {
		all = better
	}
	likely := slices.IndexFunc(all, func(b hsmtypes.Backup) bool { return !p.restore.lost || !p.sinceConnecting(b) })
	return &all[max(likely, 0)]
}

// suits reports whether a backup may have all keys that the repair must bring back.
func (p *planner) suits(b *hsmtypes.Backup) bool {
	return !p.restore.lost || !slices.ContainsFunc(p.Keys.Value, func(k kmstypes.KeyMetadata) bool {
		return k.KeyState == kmstypes.KeyStateUnavailable && !p.mayHold(*b, k)
	})
}

// unlikely reports whether an earlier move suggests that a backup lacks a key that the repair must bring back.
func (p *planner) unlikely(b hsmtypes.Backup) bool {
	return p.restore.lost && slices.ContainsFunc(p.Keys.Value, func(k kmstypes.KeyMetadata) bool {
		return k.KeyState == kmstypes.KeyStateUnavailable && len(p.against(b, k)) > 0
	})
}

// createdAfter returns the IDs of the store's KMS keys that are newer than a backup.
func (p *planner) createdAfter(b *hsmtypes.Backup) (ids []string) {
	for _, k := range p.Keys.Value {
		if aws.ToTime(k.CreationDate).After(aws.ToTime(b.CreateTimestamp)) {
			ids = append(ids, keyID(aws.ToString(k.Arn)))
		}
	}
	return ids
}

// newerKeys returns the number of the store's KMS keys that a backup cannot have. If some keys are unknown, it is 1 if KMS may have created some
// since. Only a connected store gets new keys.
func (p *planner) newerKeys(b *hsmtypes.Backup) int {
	if n := len(p.createdAfter(b)); n > 0 {
		return n
	}
	if complete, known := p.CompleteBackups[aws.ToString(b.BackupId)]; known && !complete {
		return 1
	} else if !known && !p.seesAllKeys() {
		since := p.Now.Add(-maxBackupAge)
		if last := p.lastEvent("ConnectCustomKeyStore"); last != nil {
			since = last.Time
		}
		if aws.ToTime(b.CreateTimestamp).Before(since) {
			return 1
		}
	}
	return 0
}

func (c *chain) seesAllKeys() bool { return c.Keys.Known() && !c.HiddenKeys }

// acceptsMissingKeys reports whether the move to a backup must be allowed to leave keys behind.
// Unknown keys are no reason for that, because the move has keyward check them. AWS cannot do so.
func (p *planner) acceptsMissingKeys(b *hsmtypes.Backup) bool {
	if p.OnAWS && !p.seesAllKeys() && !p.inService() {
		return true
	}
	return len(p.createdAfter(b)) > 0 && !p.needsFresh(b)
}

// warnOfNewerKeys names the KMS keys that a move to a cluster from the backup makes unavailable.
func (p *planner) warnOfNewerKeys(b *hsmtypes.Backup) {
	if p.newerKeys(b) == 0 {
		return
	}
	text := "Note that KMS keys created after this backup will become Unavailable."
	if ids := p.createdAfter(b); len(ids) > 0 {
		text = fmt.Sprintf("Note that %s created after this backup will become Unavailable when you switch clusters: %s.",
			count(len(ids), "KMS key"), strings.Join(p.keyNames(ids), ", "))
	}
	if len(p.activeHsms()) > 0 {
		text += fmt.Sprintf(" Keep %s, which contains their key material. %s", p.clusterID(), replicateAdvice)
	}
	p.add(Step{Purpose: text})
}

// needsFresh reports whether the old cluster should make another backup first.
func (p *planner) needsFresh(b *hsmtypes.Backup) bool {
	return p.restore.current && !p.restore.lost && len(p.activeHsms()) > 0 && p.newerKeys(b) > 0
}

// freshBackup adds an HSM to the old cluster, which makes a backup (AWS CloudHSM User Guide, "AWS CloudHSM cluster backups").
func (p *planner) freshBackup(newest string) {
	s := Step{Purpose: "Some keys were created after the latest backup. " +
		"Add an HSM to the old cluster to trigger a new backup, and wait for the backup to complete."}
	if len(p.hsms(hsmtypes.HsmStateCreateInProgress))+len(p.ownBackups(hsmtypes.BackupStateCreateInProgress)) > 0 {
		s = Step{Purpose: "Some keys were created after the latest backup. " +
			"Wait for the old cluster to finish its next backup.", Waits: true}
	} else {
		s = s.with(AWSCall("cloudhsmv2", "CreateHsm", "ClusterId", p.clusterID(), "AvailabilityZone", zones(p.activeHsms())[0]))
	}
	p.add(s.line(p.awaitBackup(newest)))
}
