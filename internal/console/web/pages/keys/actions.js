import { operation } from '../../aws/operation.js'
import { Menu } from '../../kit/menu.js'
import { useReads } from '../../live.js'
import { html, useState } from '../../vendor/preact.js'
import { CancelDeletion, DeleteMaterial, Disable, Enable } from './dialogs.js'
import { ScheduleDeletion } from './deletion.js'
import { EditTags } from './tags.js'

const cancelFirst = 'Cancel the deletion first.'
const importFirst = 'Import key material first.'
const wait = 'Wait for the current operation to finish.'
const scheduled = 'Deletion is already scheduled.'
const notScheduled = 'Not scheduled for deletion.'

/** @typedef {Partial<Record<AWS.KeyMetadata['KeyState'], string>>} Refusals */

const ending = { PendingDeletion: cancelFirst, PendingReplicaDeletion: cancelFirst }

/** The actions, the permission that they need, and why they cannot be done in a key state. @type {Record<string, { form: (props: FormProps) => any, needs: string, why: Refusals }>} */
const actions = {
  Enable: { form: Enable, needs: 'EnableKey', why: { ...ending, Enabled: 'Already enabled.', PendingImport: importFirst, Creating: wait, Updating: wait } },
  Disable: { form: Disable, needs: 'DisableKey', why: { ...ending, Disabled: 'Already disabled.', PendingImport: importFirst, Creating: wait, Updating: wait } },
  'Schedule key deletion': { form: ScheduleDeletion, needs: 'ScheduleKeyDeletion', why: { PendingDeletion: scheduled, PendingReplicaDeletion: scheduled, Updating: wait } },
  'Cancel key deletion': {
    form: CancelDeletion, needs: 'CancelKeyDeletion',
    why: { Enabled: notScheduled, Disabled: notScheduled, PendingImport: notScheduled, Unavailable: notScheduled, Creating: notScheduled, Updating: notScheduled },
  },
  'Add or edit tags': { form: EditTags, needs: 'TagResource', why: ending },
  'Delete key material': { form: DeleteMaterial, needs: 'DeleteImportedKeyMaterial', why: { PendingImport: 'There is no key material.', Creating: wait, Updating: wait } },
}

/** @typedef {{ ids: string[], unavailable: boolean, onClose: () => void }} FormProps unavailable: the key store of a key is not connected */

/** KeyActions is the menu of actions for KMS keys. @param {{ ids: string[], permissions?: import('./permissions.js').Permissions }} props */
export function KeyActions({ ids, permissions }) {
  const [open, setOpen] = useState(/** @type {{ action: string, ids: string[] } | null} */ (null))
  const answers = useReads(ids.map(id => operation('kms', 'DescribeKey', { KeyId: id })))
  const keys = answers.flatMap(({ output }) => output?.KeyMetadata ?? [])
  const reading = answers.some(({ output, error }) => !output && !error)
  const items = Object.keys(actions).map(text => ({
    text, why: (!ids.length && 'Select a KMS key first.') || (reading && 'Loading key states …') || permissions?.why(actions[text].needs) || refusal(text, keys), onSelect: () => setOpen({ action: text, ids }),
  }))
  const Form = open && actions[open.action].form
  return html`
    <${Menu} label="Key actions" items=${items} />
    ${Form && html`<${Form} ids=${open.ids} unavailable=${keys.some(key => key.KeyState === 'Unavailable')} onClose=${() => setOpen(null)} />`}`
}

/** refusal returns why an action cannot be done with all of the keys, or "". @param {string} action @param {AWS.KeyMetadata[]} keys */
function refusal(action, keys) {
  const reasons = keys.map(({ KeyManager, KeyState, Origin }) =>
    (KeyManager === 'AWS' && 'AWS manages this key.') || (action === 'Delete key material' && Origin !== 'EXTERNAL' && 'Only imported key material can be deleted.') || actions[action].why[KeyState]).filter(reason => !!reason)
  const [first = ''] = reasons
  const count = reasons.filter(reason => reason === first).length
  return count === keys.length || !first ? first : `${count} of ${keys.length} keys: ${first}`
}
