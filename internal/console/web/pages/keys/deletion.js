import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { Grace } from '../../grace.js'
import { CheckField, TextField } from '../../kit/fields.js'
import { Notice } from '../../kit/notice.js'
import { Time } from '../../kit/time.js'
import { notify } from '../../notices.js'
import { html, useState } from '../../vendor/preact.js'
import { keysText } from './dialogs.js'
import { KeyNames } from './keynames.js'
import { RecentUse } from './recentuse.js'

/** ScheduleDeletion schedules the deletion of keys. @param {import('./actions.js').FormProps} props */
export function ScheduleDeletion({ ids, onClose }) {
  const [days, setDays] = useState('30')
  const [confirmed, setConfirmed] = useState(false)
  const operations = ids.map(id => operation('kms', 'ScheduleKeyDeletion', { KeyId: id, PendingWindowInDays: Number(days) }))
  const done = (/** @type {any[]} */ outputs) => {
    const date = outputs.find(output => output.DeletionDate)?.DeletionDate
    const primaries = date && outputs.some(output => !output.DeletionDate) && ' Primary keys are deleted later, after all their replica keys.'
    onClose()
    notify(`${keysText(ids)} will be deleted.`,
      html`${date ? html`<${Time} at=${date} />` : 'After all replica keys are deleted'}. Until then, you can cancel the deletion.${primaries}`)
  }
  return html`
    <${ActionDialog} title="Schedule key deletion" submit="Schedule deletion" operations=${operations} changed=${confirmed || days !== '30'} onCancel=${onClose} onDone=${done}
      why=${confirmed ? '' : 'Select the confirmation checkbox first.'}>
      <${KeyNames} ids=${ids} />
      <${RecentUse} ids=${ids} />
      <${Notice} is="atRisk" title="A deleted key can no longer decrypt its data">
        A key stops working as soon as you schedule its deletion, and is deleted after the waiting period.
        After that, only a backup of the installation can bring it back, and backups expire.
        If you are not sure, disable the key instead.
      <//>
      <${Grace} />
      <${TextField} label="Waiting period (in days)" type="number" min="7" max="30" required value=${days} onInput=${setDays} hint="7 to 30 days" />
      <${CheckField} label=${`Confirm you want to schedule ${ids.length === 1 ? 'this key' : 'these keys'} for deletion in ${days} days.`} checked=${confirmed} onInput=${setConfirmed} />
    <//>`
}
