import { ActionDialog } from '../../action.js'
import { address, go, hrefIn } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { SelectField } from '../../kit/fields.js'
import { Menu } from '../../kit/menu.js'
import { notify } from '../../notices.js'
import { regions } from '../../regions.js'
import { html, useState } from '../../vendor/preact.js'
import { HsmTagFields } from '../clusters/tags.js'
import { LastCopies } from './lastcopies.js'

/** @typedef {{ backups: AWS.Backup[], onClose: () => void }} FormProps */

/** The actions with the state that they need, and why they do nothing otherwise. */
const actions = [
  { text: 'Copy backup to another region', form: Copy },
  { text: 'Delete', form: Delete },
  { text: 'Restore', form: Restore, state: 'PENDING_DELETION' },
  { text: 'Disable expiration', form: NeverExpire, why: (/** @type {AWS.Backup} */ backup) => backup.NeverExpires && 'Expiration is already disabled.' },
  { text: 'Use cluster retention policy', form: Expire, why: (/** @type {AWS.Backup} */ backup) => !backup.NeverExpires && 'The retention policy already applies.' },
]

/** BackupActions has the actions for the ticked backups. @param {{ backups: AWS.Backup[] }} props */
export function BackupActions({ backups }) {
  const [open, setOpen] = useState(/** @type {{ Form: any, backups: AWS.Backup[] } | null} */ (null))
  const items = actions.map(({ text, form, state = 'READY', why }) => ({
    text, onSelect: () => setOpen({ Form: form, backups }),
    why: !backups.length ? 'Select a backup first.' : backups.some(one => one.BackupState !== state) ? refusals[state] : backups.map(one => why?.(one)).find(Boolean) || '',
  }))
  const [backup] = backups
  const notOne = backups.length === 1 ? backup.BackupState !== 'READY' && refusals.READY : 'Select one backup first.'
  return html`
    <${Menu} label="Actions" items=${items} />
    <${Button} why=${notOne} onClick=${() => go('clusters', 'create', backup.BackupId)}>Create cluster<//>
    ${open && html`<${open.Form} backups=${open.backups} onClose=${() => setOpen(null)} />`}`
}

/** @type {Record<string, string>} */
const refusals = { READY: 'The backup must be in the Ready state. If it is pending deletion, restore it first.', PENDING_DELETION: 'Only backups that are pending deletion can be restored.' }

/** @param {AWS.Backup[]} backups */
const named = backups => (backups.length === 1 ? backups[0].BackupId : `${backups.length} backups`)

/** @param {FormProps & { title: string, submit: string, name: 'DeleteBackup' | 'RestoreBackup' | 'ModifyBackupAttributes', input?: object, endangers?: boolean, children: any }} props */
const Confirm = ({ backups, onClose, title, submit, name, input, endangers, children }) => html`
  <${ActionDialog} title=${title} submit=${submit} onCancel=${onClose} onDone=${onClose}
    operations=${backups.map(({ BackupId }) => operation('cloudhsmv2', name, { BackupId, ...input }))}>
    <p>${children}</p>
    ${endangers && html`<${LastCopies} backups=${backups} />`}
  <//>`

/** @param {FormProps} props */
function Delete(props) {
  return html`
    <${Confirm} ...${props} title=${`Delete ${named(props.backups)}?`} submit="Delete" name="DeleteBackup" endangers>
      You can restore a deleted backup for seven days. After that, any users and keys that exist only in that backup are lost.
    <//>`
}

/** @param {FormProps} props */
function Restore(props) {
  return html`
    <${Confirm} ...${props} title=${`Restore ${named(props.backups)}?`} submit="Restore" name="RestoreBackup">
      Restoring a backup cancels its deletion. If the backup expired under the cluster's retention policy, also disable its expiration so that it does not expire again.
    <//>`
}

/** @param {FormProps} props */
function NeverExpire(props) {
  return html`
    <${Confirm} ...${props} title=${`Disable expiration of ${named(props.backups)}?`} submit="Disable expiration" name="ModifyBackupAttributes" input=${{ NeverExpires: true }}>
      The backup is kept until you delete it.
    <//>`
}

/** @param {FormProps} props */
function Expire(props) {
  return html`
    <${Confirm} ...${props} title=${`Use the cluster retention policy for ${named(props.backups)}?`} submit="Use policy" name="ModifyBackupAttributes" input=${{ NeverExpires: false }} endangers>
      The backup expires after the cluster's retention period, unless it is the cluster's latest backup.
    <//>`
}

/** @param {FormProps} props */
function Copy({ backups, onClose }) {
  const others = Object.entries(regions).filter(([id]) => id !== address.region)
  const [region, setRegion] = useState(others[0][0])
  const [tags, setTags] = useState(/** @type {import('../clusters/tags.js').Tag[]} */ ([]))
  const copies = backups.map(({ BackupId }) => operation('cloudhsmv2', 'CopyBackupToRegion', { BackupId, DestinationRegion: region, TagList: tags.length ? tags : undefined }))
  const done = () => {
    onClose()
    notify(`${named(backups)} is being copied to ${region}.`, html`<a href=${hrefIn(region, 'backups')}>Go to the backups in ${region}</a>`)
  }
  return html`
    <${ActionDialog} title="Copy backup to another region" submit="Copy backup" operations=${copies} changed=${tags.length > 0} onCancel=${onClose} onDone=${done}>
      <p>Copies do not expire. If you do not add tags, the copy inherits the source backup's tags.</p>
      <${SelectField} label="Destination region" value=${region} onInput=${setRegion} options=${others.map(([value, name]) => ({ value, text: `${value} · ${name}` }))} />
      <${HsmTagFields} tags=${tags} onInput=${setTags} />
    <//>`
}
