package cloudhsm

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
)

// ownBackups returns the cluster's backups of all kinds and states, in the order in which they were made. all is sorted by date.
func (c *Cluster) ownBackups(all []*Backup) []*Backup {
	own := slices.DeleteFunc(slices.Clone(all), func(b *Backup) bool { return b.ClusterID != c.ID })
	slices.SortStableFunc(own, func(a, b *Backup) int { return cmp.Compare(c.rank(a), c.rank(b)) })
	return own
}

// rank orders backups. Those without a serial number come last, because nextSerial numbers all that exist.
//
// Among them, dates decide, except for dates that a wrong clock must have given: those after LastBackup. The limit is a day later, because
// a backup file has the next backup of a cluster together with its older record.
func (c *Cluster) rank(b *Backup) int64 {
	switch {
	case b.Serial > 0:
		return b.Serial
	case b.Created.After(c.LastBackup.Add(backupEvery + time.Hour)):
		return math.MaxInt64 - 1
	default:
		return math.MaxInt64
	}
}

// nextSerial returns the serial number for the cluster's next backup. It first numbers the backups that earlier releases have made.
func (c *Cluster) nextSerial(tx Tx) (int64, error) {
	all, incomplete := tx.Backups(c.Scope)
	if err := fault.UnlessNoProof(incomplete); err != nil {
		return 0, err
	}
	var serial int64
	for _, b := range c.ownBackups(all) {
		if b.Serial == 0 {
			b.Serial = serial + 1
			if err := tx.UpdateBackup(b); err != nil {
				return 0, err
			}
		}
		serial = b.Serial
	}
	if incomplete != nil {
		// The new backup must still be the latest once the corrupted ones are repaired. Their numbers
		// are unknown, but grow far more slowly than the clock.
		serial = max(serial, time.Now().UnixMilli())
	}
	return serial + 1, nil
}

// newestBackup returns the cluster's newest READY backup of one of the kinds, or nil.
func (c *Cluster) newestBackup(all []*Backup, kinds ...Kind) *Backup {
	for _, b := range slices.Backward(c.ownBackups(all)) {
		if b.State == types.BackupStateReady && slices.Contains(kinds, b.Kind) {
			return b
		}
	}
	return nil
}

// latestBackup returns the backup that the cluster's next first HSM is restored from: the cluster's own newest one, or
// else the one that the cluster was created from, which may be another account's. It returns nil if there is neither.
func (c *Cluster) latestBackup(all []*Backup) *Backup {
	if own := c.newestBackup(all, Ordinary, Checkpoint); own != nil {
		return own
	}
	for _, b := range all {
		if b.ID == c.SourceBackupID && b.State == types.BackupStateReady {
			return b
		}
	}
	return nil
}
