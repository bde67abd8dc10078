import { href } from '../../address.js'
import { Id } from '../../kit/copy.js'
import { Table } from '../../kit/table.js'
import { Time } from '../../kit/time.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { useClusters } from '../clusters/clusters.js'
import { State } from '../clusters/state.js'
import { BackupActions } from './actions.js'
import { expirationOf, useBackups } from './backups.js'

const newestFirst = { column: 'Creation time', down: true }
const about = 'CloudHSM backs up each active cluster every day, and before an HSM is added or deleted. A backup contains the users and keys of the HSMs.'

/** BackupTable lists the backups of the Region or of one cluster, or only the one with an id. @param {{ cluster?: string, id?: string }} props */
export function BackupTable({ cluster, id }) {
  const { backups, error } = useBackups()
  const { clusters = [] } = useClusters()
  const [selected, setSelected] = useState(new Set(id ? [id] : []))
  const rows = backups?.filter(backup => (!cluster || backup.ClusterId === cluster) && (!id || backup.BackupId === id))
  const chosen = rows?.filter(row => selected.has(row.BackupId)) ?? []

  const expiration = (/** @type {AWS.Backup} */ row) => expirationOf(row, backups ?? [], clusters)
  const clusterOf = (/** @type {AWS.Backup} */ row) => row.ClusterId ?? row.SourceCluster
  /** @type {import('../../kit/table.js').Column<AWS.Backup>[]} */
  const columns = [
    { name: 'Backup ID', value: row => row.BackupId, cell: row => html`<${Id}>${row.BackupId}<//>` },
    { name: 'State', value: row => row.BackupState, cell: row => html`<${State} state=${row.BackupState} />` },
    { name: 'Creation time', value: row => row.CreateTimestamp.toISOString(), cell: row => html`<${Time} at=${row.CreateTimestamp} />` },
    {
      name: 'Expiration time', value: row => { const at = expiration(row); return at instanceof Date ? at.toISOString() : at },
      cell: row => { const at = expiration(row); return html`<span class="flows">${at instanceof Date ? html`<${Time} at=${at} />` : at}</span>` },
    },
    {
      name: 'Cluster ID', value: clusterOf, optional: !!cluster,
      cell: row => (clusters.some(one => one.ClusterId === clusterOf(row)) ? html`<a href=${href('clusters', clusterOf(row))}><code>${clusterOf(row)}</code></a>` : html`<code>${clusterOf(row)}</code>`),
    },
    { name: 'Copied from', value: row => row.SourceRegion ?? '-', optional: true },
  ]
  return html`
    <${Problem} error=${error} />
    <${Table} title="Backups" level=${cluster ? 2 : 1} id=${(/** @type {AWS.Backup} */ row) => row.BackupId} ...${{ rows, columns, selected }} onSelect=${setSelected} order=${newestFirst}
      actions=${html`<${BackupActions} backups=${chosen} />`}
      empty=${id ? `There is no backup ${id} in this Region.` : about} />`
}
