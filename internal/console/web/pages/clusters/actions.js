import { ActionDialog } from '../../action.js'
import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { now } from '../../changes.js'
import { TextField } from '../../kit/fields.js'
import { Menu } from '../../kit/menu.js'
import { Notice } from '../../kit/notice.js'
import { Time } from '../../kit/time.js'
import { notify } from '../../notices.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { expirationOf, useBackups } from '../backups/backups.js'
import { LastCopies } from '../backups/lastcopies.js'
import { StoresUnchecked, useCluster, useStoresOf } from './clusters.js'

/** Actions with the reason why they cannot be done with a cluster now. @type {Record<string, (cluster: AWS.Cluster) => string | false>} */
const refusals = {
  Initialize: ({ State }) => State !== 'UNINITIALIZED' && (State === 'CREATE_IN_PROGRESS' ? 'The cluster is still being created.' : 'The cluster is already initialized.'),
  'Change backup retention period': ({ State }) => State === 'DELETE_IN_PROGRESS' && 'The cluster is being deleted.',
  'Delete cluster': ({ State, Hsms }) => (Hsms.length > 0 && 'Delete its HSMs first.') || (State.endsWith('IN_PROGRESS') && 'Wait for the current operation to finish.'),
}

/** ClusterActions is the menu of actions for the chosen cluster. @param {{ clusters: AWS.Cluster[], onDeleted?: () => void }} props */
export function ClusterActions({ clusters, onDeleted }) {
  const [open, setOpen] = useState(/** @type {{ action: string, cluster: AWS.Cluster } | null} */ (null))
  const [cluster] = clusters
  const items = Object.entries(refusals).map(([action, why]) => ({
    text: action, why: clusters.length === 1 ? why(cluster) || '' : 'Select one cluster first.',
    onSelect: () => (action === 'Initialize' ? go('clusters', cluster.ClusterId, 'initialize') : setOpen({ action, cluster })),
  }))
  const Form = open && (open.action === 'Delete cluster' ? Delete : Retention)
  return html`
    <${Menu} label="Actions" items=${items} />
    ${Form && html`<${Form} cluster=${open.cluster} onClose=${() => setOpen(null)} onDeleted=${onDeleted} />`}`
}

/** @typedef {{ cluster: AWS.Cluster, onClose: () => void, onDeleted?: () => void }} FormProps */

/** RetentionField takes the number of days after which a backup expires. @param {{ value: string, onInput: (days: string) => void }} props */
export const RetentionField = props => html`
  <${TextField} label="Backup retention period (in days)" type="number" min="7" max="379" required ...${props}
    hint="7 to 379 days. The cluster's latest backup does not expire." />`

/** @param {FormProps} props */
function Retention({ cluster: shown, onClose }) {
  const cluster = useCluster(shown.ClusterId).cluster ?? shown
  const { backups = [] } = useBackups()
  const current = cluster.BackupRetentionPolicy.Value
  const [entered, setDays] = useState(/** @type {string | undefined} */ (undefined))
  const days = entered ?? current
  const BackupRetentionPolicy = { Type: /** @type {const} */ ('DAYS'), Value: days }
  const change = operation('cloudhsmv2', 'ModifyCluster', { ClusterId: cluster.ClusterId, BackupRetentionPolicy })

  const expiring = backups.filter(backup => {
    const end = expirationOf(backup, backups, [{ ...cluster, BackupRetentionPolicy }])
    return backup.BackupState === 'READY' && end instanceof Date && end < now()
  })
  const done = () => {
    onClose()
    notify(`Backups of ${cluster.ClusterId} expire after ${days} days.`)
  }
  return html`
    <${ActionDialog} title="Change backup retention period" submit="Save" operations=${[change]} changed=${days !== current} why=${days === current && 'No changes to save.'}
      onCancel=${onClose} onDone=${done}>
      <${RetentionField} value=${days} onInput=${setDays} />
      ${Number(days) < Number(current) && html`<p>Backups older than the new retention period expire immediately. They can be restored for another seven days.</p>`}
      ${Number(days) >= 7 && html`<${LastCopies} backups=${expiring} />`}
    <//>`
}

/** @param {FormProps} props */
function Delete({ cluster, onClose, onDeleted }) {
  const id = cluster.ClusterId
  const stores = useStoresOf(id) ?? []
  const { backups, error } = useBackups()
  const own = backups?.filter(backup => backup.ClusterId === id) ?? []
  const pending = own.filter(backup => backup.BackupState === 'PENDING_DELETION')
  const kept = own.length - pending.length

  const done = () => {
    onClose()
    notify(`${id} was deleted.`, kept > 0 && `${keptText(kept)} until you delete ${kept === 1 ? 'it' : 'them'}.`)
    onDeleted?.()
  }
  return html`
    <${ActionDialog} title=${`Delete ${id}?`} submit="Delete" operations=${[operation('cloudhsmv2', 'DeleteCluster', { ClusterId: id })]} confirm=${id}
      onCancel=${onClose} onDone=${done}>
      <p>This cannot be undone. ${kept > 0 && `${keptText(kept)}, so you can restore users and keys to a new cluster.`}</p>
      <${Problem} error=${error} title="The cluster's backups could not be checked" />
      ${backups && !own.length && html`<p>The cluster has no backups in this Region.</p>`}
      ${pending.length > 0 && html`<${PendingBackups} pending=${pending} all=${!kept} />`}
      <${LastCopies} backups=${pending} />
      <${StoresUnchecked} />
      ${stores.map(store => html`<p>The key store <strong>${store.CustomKeyStoreName}</strong> uses this cluster and cannot be connected without it.</p>`)}
    <//>`
}

/** @param {number} count */
const keptText = count => (count === 1 ? '1 backup is kept' : `${count} backups are kept`)

/** PendingBackups warns that some or all backups of a cluster will disappear. @param {{ pending: AWS.Backup[], all: boolean }} props */
function PendingBackups({ pending, all }) {
  if (!all) return html`<p>${pending.length === 1 ? '1 other backup is' : `${pending.length} other backups are`} pending deletion.</p>`

  const [newest] = pending.toSorted((a, b) => Number(b.CreateTimestamp) - Number(a.CreateTimestamp))
  return html`
    <${Notice} is="broken" title="All backups of this cluster are pending deletion">
      To keep its users and keys, restore <a href=${href('backups', newest.BackupId)}>${newest.BackupId}</a> before <${Time} at=${newest.DeleteTimestamp} />.
    <//>`
}
