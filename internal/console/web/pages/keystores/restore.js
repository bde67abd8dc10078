// Lost key material returns from the cluster's backups, as with `keyward admin restore-keys`.
import { address, href } from '../../address.js'
import { Refusal } from '../../aws/client.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Dialog } from '../../kit/dialog.js'
import { TextField } from '../../kit/fields.js'
import { Notice } from '../../kit/notice.js'
import { hurry, refresh, useRead } from '../../live.js'
import { notify } from '../../notices.js'
import { Problem } from '../../problem.js'
import * as session from '../../session.js'
import { html, useEffect, useRef, useState } from '../../vendor/preact.js'
import { keysText } from '../keys/dialogs.js'
import { KeyStatus } from '../keys/status.js'

/** @typedef {AWS.LostMaterial} Material */

/** Keys per call. It is below the server's 250, so that an answer has no second page. */
const batch = 50
/** The most keys that a list names. */
const listed = 5

/**
 * RestoreDialog asks for the login of an administrator of the HSMs, and restores all lost material or that of one key. Its parent must outlive
 * the step, which disappears as the keys return.
 *
 * @param {{ step: AWS.Step, only?: string, onClose: () => void }} props
 */
export function RestoreDialog({ step, only, onClose }) {
  const ClusterId = String(step.Calls?.[0].Input.ClusterId)
  const find = operation('keyward', 'FindLostKeys', { ClusterId })
  const found = useRead(find)
  const [Username, setUsername] = useState('admin')
  const [Password, setPassword] = useState('')
  const { restore, running, error } = useRestore(onClose, () => refresh(find))
  const lost = found.output?.Material.filter(({ KeyId }) => !only || KeyId === only)
  const possible = lost?.filter(key => !key.Problem) ?? []
  const file = step.PasswordFile
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault()
    restore({ ClusterId, Username, Password }, possible)
  }
  return html`
    <${Dialog} title="Restore key material" onClose=${onClose}>
      <form onSubmit=${submit}>
        <p>keyward copies the key material from backups into ${ClusterId}. The key store stays connected, and its other keys keep working.</p>
        ${running ? html`<${Progress} ...${running} />` : lost ? html`<${Lost} keys=${lost} only=${only} />` : !found.error && html`<p role="status">Searching the backups …</p>`}
        <${Problem} error=${found.error} />
        <${TextField} label="HSM admin user name" value=${Username} onInput=${setUsername} required autocomplete="off" hint="An HSM user with the admin role who does not use MFA." />
        <${TextField} label="Password" type="password" value=${Password} onInput=${setPassword} required autofocus autocomplete="off"
          hint=${file && Username === 'admin' && `The initial password is in the file ${file}.`} />
        <footer>
          ${error && html`<${Failure} error=${error} />`}
          <${Button} onClick=${onClose}>${running ? 'Hide' : 'Cancel'}<//>
          <${Button} primary busy=${!!running} why=${!running && !possible.length && (lost ? 'There is nothing to restore.' : 'The backups have not been searched.')}>Restore<//>
        </footer>
      </form>
    <//>`
}

/**
 * useRestore returns a function that restores keys in batches, with its state. It goes on when the dialog is closed, and leaves its result in a
 * message.
 *
 * @param {() => void} onDone @param {() => void} onFailure
 */
function useRestore(onDone, onFailure) {
  const [state, setState] = useState(/** @type {{ running?: { done: number, total: number }, error?: Error }} */ ({}))
  const now = useRef({ open: true, running: false }).current
  useEffect(() => () => { now.open = false }, [])
  const restore = async (/** @type {{ ClusterId: string, Username: string, Password: string }} */ login, /** @type {Material[]} */ keys) => {
    if (now.running) return
    now.running = true
    const { region } = address
    const results = /** @type {Material[]} */ ([])
    try {
      while (results.length < keys.length) {
        setState({ running: { done: results.length, total: keys.length } })
        const next = keys.slice(results.length, results.length + batch)
        const { Keys } = await session.call(operation('keyward', 'RestoreKeys', { ...login, KeyIds: next.map(key => key.KeyId) }), region)
        results.push(...next.map(({ KeyId, Alias }) => Keys.find(key => key.KeyId === KeyId) ?? { KeyId, Alias }))
      }
      if (now.open) onDone()
    } catch (error) {
      setState({ error: /** @type {Error} */ (error) })
      if (!now.open) notify('Restoring key material did not finish', whyFailed(/** @type {Error} */ (error)), 'broken')
      onFailure()
    }
    now.running = false
    if (results.length) report(results, keys.length, region)
    hurry()
  }
  return { restore, ...state }
}

/** report says what the server answered. A key without a backup or a problem had its material already. @param {Material[]} keys @param {number} total @param {string} region */
function report(keys, total, region) {
  const back = keys.filter(key => !key.Problem).map(key => key.KeyId)
  const title = back.length === total ? `Key material restored for ${keysText(back)}` : `Restore confirmed for ${back.length} of ${total} KMS keys`
  const outcome = (/** @type {Material} */ { KeyId, BackupId }) => html`${BackupId ? `Restored from ${BackupId}` : 'Already restored'}. <${KeyStatus} id=${KeyId} region=${region} />`
  notify(title, html`
    <${Materials} keys=${keys} outcome=${outcome} />
    <p>Decryption has not been tested. You can test it on each key's “Try it” tab.</p>`, back.length === total ? 'well' : 'atRisk')
}

/** @param {{ keys: Material[], only?: string }} props */
const Lost = ({ keys, only }) => (keys.length
  ? html`<${Materials} keys=${keys} outcome=${(/** @type {Material} */ key) => `Key material found in ${key.BackupId}.`} />`
  : html`<p role="status">The HSMs now have key material for ${only ? 'this KMS key' : 'all KMS keys in the key store'}.</p>`)

/** Materials lists keys, those with a problem first. @param {{ keys: Material[], outcome: (key: Material) => any }} props */
const Materials = ({ keys, outcome }) => html`
  <ul class="materials">
    ${keys.toSorted((a, b) => Number(!a.Problem) - Number(!b.Problem)).slice(0, listed).map(key => html`
      <li key=${key.KeyId}><a href=${href('keys', key.KeyId)}>${key.Alias || key.KeyId}</a> <small>${key.Problem ? `Cannot be restored: ${key.Problem}.` : outcome(key)}</small></li>`)}
    ${keys.length > listed && html`<li>and ${keys.length - listed} more</li>`}
  </ul>`

/** @param {{ done: number, total: number }} props */
const Progress = ({ done, total }) => html`
  <${Notice} is="busy" title=${`Restoring: ${done} of ${total} done`}>
    ${done > 0 && html`<progress value=${done} max=${total} aria-label="KMS keys"></progress>`}
    <p>This can take two minutes${total > batch && ` for every ${batch} keys`}. The restore continues if you hide this dialog, but not if you close or reload the tab.</p>
  <//>`

/** whyFailed describes an error. Anything but a refusal, such as a proxy's timeout, leaves the outcome unknown. @param {Error} error */
const whyFailed = error => (error instanceof Refusal ? error.message : 'keyward did not respond, so the restore may not have completed. It is safe to try again.')

/** @param {{ error: Error }} props */
const Failure = ({ error }) => (error instanceof Refusal ? html`<${Problem} error=${error} />` : html`<${Notice} is="unknown" title="The result is unknown">${whyFailed(error)}<//>`)
