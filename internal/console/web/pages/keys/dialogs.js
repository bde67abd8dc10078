// Dialogs of key actions that have no fields.
import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { now } from '../../changes.js'
import { Grace } from '../../grace.js'
import { fromNow } from '../../kit/time.js'
import { useReads } from '../../live.js'
import { notify } from '../../notices.js'
import { html } from '../../vendor/preact.js'
import { KeyNames } from './keynames.js'

/** @typedef {import('./actions.js').FormProps} FormProps */

/** keysText returns "1 KMS key" or "3 KMS keys". @param {string[]} ids */
export const keysText = ids => (ids.length === 1 ? '1 KMS key' : `${ids.length} KMS keys`)

/** theseKeys returns "this KMS key" or "3 KMS keys". @param {string[]} ids */
export const theseKeys = ids => (ids.length === 1 ? 'this KMS key' : keysText(ids))

/** LastUse says when any of the keys was used last. @param {{ ids: string[] }} props */
export function LastUse({ ids }) {
  const answers = useReads(ids.map(KeyId => operation('kms', 'GetKeyLastUsage', { KeyId })))
  if (answers.some(({ output, error }) => !output && !error)) return 'Checking key usage …'

  const failure = answers.find(({ error }) => error)?.error
  if (failure) return `Key usage could not be checked: ${failure.message}`

  const [use] = answers
    .flatMap(({ output }) => (output?.KeyLastUsage?.Timestamp ? [output.KeyLastUsage] : []))
    .toSorted((a, b) => Number(b.Timestamp) - Number(a.Timestamp))
  return use ? `Last used ${fromNow(use.Timestamp, now())} (${use.Operation}).` : 'No usage data is available.'
}

const later = 'A key store is not connected. For keys in that key store, this change takes effect when it is reconnected.'

/**
 * @param {FormProps & { action: string, name: 'EnableKey' | 'DisableKey' | 'CancelKeyDeletion' | 'DeleteImportedKeyMaterial', done: string, submit?: string, cancel?: string, children: any }} props
 */
function KeyDialog({ ids, unavailable, onClose, action, name, done, submit = action, cancel, children }) {
  const finish = () => {
    onClose()
    notify(`${done} ${keysText(ids)}.`, unavailable && later)
  }
  return html`
    <${ActionDialog} title=${`${action} ${theseKeys(ids)}?`} submit=${submit} cancel=${cancel} operations=${ids.map(id => operation('kms', name, { KeyId: id }))} onCancel=${onClose} onDone=${finish}>
      <${KeyNames} ids=${ids} />
      <p>${children}</p>
      ${(name === 'DisableKey' || name === 'DeleteImportedKeyMaterial') && html`<${Grace} />`}
      ${unavailable && html`<p>${later}</p>`}
    <//>`
}

/** @param {FormProps} props */
export const Enable = props => html`<${KeyDialog} ...${props} action="Enable" name="EnableKey" done="Successfully enabled">Enabled keys can be used for cryptographic operations.<//>`

/** @param {FormProps} props */
export const Disable = props => html`
  <${KeyDialog} ...${props} action="Disable" name="DisableKey" done="Successfully disabled">
    A disabled key cannot be used for cryptographic operations until you enable it again. <${LastUse} ids=${props.ids} />
  <//>`

/** @param {FormProps} props */
export const CancelDeletion = props => html`
  <${KeyDialog} ...${props} unavailable=${false} action="Cancel the deletion of" submit="Cancel key deletion" cancel="Keep scheduled" name="CancelKeyDeletion" done="Canceled the deletion of">
    Canceling deletion leaves a key disabled. Enable the key to use it again.
  <//>`

/** @param {FormProps} props */
export const DeleteMaterial = props => html`
  <${KeyDialog} ...${props} action="Delete the key material of" submit="Delete key material" name="DeleteImportedKeyMaterial" done="Deleted the key material of">
    After you delete its key material, a key cannot be used until you reimport the same key material. <${LastUse} ids=${props.ids} />
  <//>`
