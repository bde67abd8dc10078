package diagnosis

import (
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
)

// clusterGone reports whether the key store's cluster is known not to exist.
func (c *chain) clusterGone() bool {
	return c.Cluster.Known() && c.cluster() == nil
}

// endangeredLastBackup checks the backups of a deleted cluster, which may be the last copy of its
// keys. An older backup is no substitute if KMS keys were created after it.
func endangeredLastBackup(c *chain) []found {
	if !c.Backups.Known() || len(c.backups(hsmtypes.BackupStateCreateInProgress)) > 0 {
		return nil
	}

	ready := c.backups(hsmtypes.BackupStateReady)
	pending := c.backups(hsmtypes.BackupStatePendingDeletion)
	if len(ready)+len(pending) == 0 {
		return []found{{
			sentence: "The deleted cluster has no backup in this Region.",
			evidence: []Evidence{c.Backups.evidence("no READY backup")},
			needs:    needs{advice: []string{otherRegions}},
		}}
	}
	if len(pending) == 0 {
		return nil
	}

	newest := &pending[0]
	keys := "the cluster's keys"
	if len(ready) > 0 {
		p := planner{chain: c}
		exclusive := len(p.createdAfter(&ready[0])) - len(p.createdAfter(newest))
		if exclusive <= 0 {
			return nil
		}
		keys = count(exclusive, "KMS key")
	}

	id := aws.ToString(newest.BackupId)
	f := found{
		sentence: fmt.Sprintf("All backups that contain %s are pending deletion. Restore the backup %s before %s. "+
			"Otherwise, the backup is permanently deleted, and you lose any keys that have no other copy.",
			keys, id, date(aws.ToTime(newest.DeleteTimestamp))),
		evidence: []Evidence{c.Backups.evidence(id + " is PENDING_DELETION")},
		needs:    needs{undelete: id},
	}
	c.blameDeletion(&f, "deleted the backup", id, "RestoreBackup", "DeleteBackup", "RestoreBackup")

	return []found{f}
}
