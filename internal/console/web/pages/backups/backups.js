import { operation } from '../../aws/operation.js'
import { timeText } from '../../kit/time.js'
import { useRead } from '../../live.js'

/** useBackups returns the backups of the Region. CloudHSM also lists deleted ones for a while. */
export function useBackups() {
  const { output, error } = useRead(operation('cloudhsmv2', 'DescribeBackups'))
  return { backups: output?.Backups.filter(backup => backup.BackupState !== 'DELETED'), error }
}

/** backupText describes a backup in a list of choices. @param {AWS.Backup} backup */
export const backupText = ({ BackupId, CreateTimestamp, ClusterId, SourceCluster }) =>
  `${BackupId}, ${timeText(CreateTimestamp)}, of ${ClusterId ?? SourceCluster}`

/**
 * expirationOf returns when a backup is deleted, or why it is kept. The retention policy of its cluster decides, which copies and backups of
 * deleted clusters do not have.
 *
 * @param {AWS.Backup} backup @param {AWS.Backup[]} backups @param {AWS.Cluster[]} clusters
 * @returns {Date | string}
 */
export function expirationOf(backup, backups, clusters) {
  if (backup.BackupState === 'PENDING_DELETION') return backup.DeleteTimestamp
  if (backup.NeverExpires) return 'Never'
  const cluster = clusters.find(one => one.ClusterId === backup.ClusterId)
  if (!cluster) return 'Never (no cluster)'
  const newer = backups.some(one => one.ClusterId === backup.ClusterId && one.BackupState === 'READY' && one.CreateTimestamp > backup.CreateTimestamp)
  if (!newer) return 'Retained as latest backup'
  const day = 24 * 3600_000
  return new Date(backup.CreateTimestamp.getTime() + Number(cluster.BackupRetentionPolicy.Value) * day)
}
