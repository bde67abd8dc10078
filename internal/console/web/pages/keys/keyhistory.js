import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { useRead } from '../../live.js'
import { html } from '../../vendor/preact.js'
import { History } from '../events/history.js'

/** KeyHistory is the history of a key, with the backups that have its key material. @param {{ metadata: AWS.KeyMetadata }} props */
export function KeyHistory({ metadata: { KeyId, CreationDate, CloudHsmClusterId: cluster } }) {
  const { output } = useRead(!!cluster && operation('cloudhsmv2', 'DescribeBackups', { Filters: { clusterIds: [cluster] } }))
  const marks = (output?.Backups ?? []).filter(backup => backup.BackupState === 'READY' && backup.CreateTimestamp >= CreationDate)
    .map(backup => ({ at: backup.CreateTimestamp, text: 'Cluster backup', href: href('backups') }))
  return html`<${History} ids=${[KeyId]} marks=${marks} />`
}
