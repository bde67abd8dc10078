import { ActionForm } from '../../action.js'
import { address, go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Command } from '../../kit/copy.js'
import { TextField } from '../../kit/fields.js'
import { Notice } from '../../kit/notice.js'
import { bare } from '../../kit/pasted.js'
import { Time } from '../../kit/time.js'
import { linkTo } from '../../invitation.js'
import { rehearse } from '../../preflight.js'
import { machineTime, session } from '../../session.js'
import { html, useState } from '../../vendor/preact.js'
import { Choices } from '../keys/choices.js'
import { KeyNames } from '../keys/keynames.js'
import { KeyPicker } from '../keys/picker.js'
import { encode, endOf } from './invitationcode.js'
import { canUse, maxKeys, permissionsFor } from './invitationpolicy.js'
import { isLocal } from './shell.js'
import { userName } from './users.js'

/** @typedef {import('./invitationpolicy.js').Task} Task */
/** @typedef {{ name: string, link: string, end: Date }} Invitation */

/** originOf returns the scheme and host of a URL, or "". People paste the address of any page of the console. @param {string} url */
const originOf = url => (URL.canParse(bare(url)) ? new URL(bare(url)).origin.replace(/^null$/, '') : '')

/** Invite is the page that creates a user, and a link that signs the user in. */
export function Invite() {
  const [name, setName] = useState('')
  const [task, setTask] = useState(/** @type {Task} */ ('use'))
  const [all, setAll] = useState(false)
  const [keys, setKeys] = useState(/** @type {Set<string>} */ (new Set()))
  const [url, setUrl] = useState(location.origin)
  const [suffix] = useState(() => crypto.randomUUID().slice(0, 4))
  const [invitation, setInvitation] = useState(/** @type {Invitation | null} */ (null))
  const [unusable, setUnusable] = useState(/** @type {string[]} */ ([]))
  if (invitation) return html`<${Invited} ...${invitation} />`

  const only = task === 'use' && !all ? [...keys] : undefined
  const operations = [
    operation('iam', 'CreateUser', { UserName: name }),
    ...permissionsFor(name, task, session?.account ?? '', only?.map(id => `arn:aws:kms:${address.region}:${session?.account}:key/${id}`), suffix),
    operation('iam', 'CreateAccessKey', { UserName: name }),
  ]

  const check = async (/** @type {AWS.AnyOperation[]} */ remaining) => {
    if (!only) return
    const denied = (await rehearse(remaining, only)).filter(({ Allowed }) => !canUse(Allowed)).map(({ KeyId }) => KeyId)
    setUnusable(denied)
    if (denied.length) throw new Error(`${name} could not use ${denied.length} of the selected keys, so no invitation was created.`)
  }

  const origin = originOf(url)
  const done = async (/** @type {any[]} */ outputs) => {
    const now = machineTime()
    const at = only?.length === 1 ? ['keys', only[0], 'try'] : ['keys']
    const code = await encode(outputs.at(-1).AccessKey, now, address.region, task === 'use' ? at : [])
    setInvitation({ name, link: linkTo(origin + location.pathname, code), end: endOf(now) })
  }

  const here = isLocal(origin)
  const insecure = !here && !origin.startsWith('https://') // browsers sign requests only on pages that came over HTTPS
  const why = (only?.length === 0 && 'Select a KMS key first.') ||
    (only && only.length > maxKeys && `Select at most ${maxKeys} keys, or choose All keys.`) ||
    (insecure && 'Enter a URL that begins with https:// first.')
  const blocked = unusable.filter(id => only?.includes(id))

  return html`
    <h1 tabindex="-1">Invite a colleague</h1>
    <div class="panel">
      <${ActionForm} submit="Create invitation" ...${{ operations, check, why }} changed=${name !== '' || keys.size > 0}
        onCancel=${() => go('users')} onDone=${done}>
        <p>Create an IAM user and a one-time link that your colleague can use to sign in from a browser.</p>
        <${TextField} label="User name" value=${name} onInput=${setName} ...${userName} autocomplete="off" />
        <${Choices} legend="Access level" value=${task} onInput=${setTask} options=${[
          { value: 'use', text: 'Key user', hint: 'Can encrypt, decrypt, sign and verify.' },
          { value: 'read', text: 'Read-only', hint: 'Can view everything in the account, but can change only their own access keys. Key policies and grants can give the user additional permissions.' },
          { value: 'administer', text: 'Administrator', hint: 'Has full access to the account, subject to key policies and trust policies. In the management account, an administrator can also manage the installation.' },
        ]} />
        ${task === 'use' && html`
          <${Choices} legend="Keys" value=${String(all)} onInput=${(/** @type {string} */ value) => setAll(value === 'true')} options=${[
            { value: 'false', text: 'Specific keys', hint: 'Sees only these keys, listed by ID. Can use their aliases in requests, but cannot list aliases.' },
            { value: 'true', text: 'All keys', hint: 'Can decrypt with every key whose policy enables IAM policies, in all Regions, including future keys.' },
          ]} />`}
        ${only && html`<${KeyPicker} selected=${keys} onSelect=${setKeys} />`}
        ${blocked.length > 0 && html`
          <${Notice} is="broken" title="Your colleague could not use these keys">
            <${KeyNames} ids=${blocked} />
            <p>Their key policies do not enable IAM policies, or a key policy or guardrail denies their use. Deselect these keys. After you
              create the invitation, you can add the user to their key policies.</p>
          <//>`}
        <${TextField} label="keyward URL" value=${url} onInput=${setUrl} required
          hint=${here ? 'This URL works only on this computer. Enter a URL that your colleague can reach.' : origin && `The invitation link points to ${origin}${location.pathname}.`} />
      <//>
    </div>`
}

/** Invited shows the link, this once. @param {Invitation} props */
const Invited = ({ name, link, end }) => html`
  <h1 tabindex="-1">${name} is invited</h1>
  <section class="panel" aria-label="Link">
    <p>Send this link only to your colleague:</p>
    <${Command} label="Copy the link">${link}<//>
    <${Notice} is="atRisk" title="Anyone with this link can sign in as ${name}">
      Treat the link like an access key. It can be used once, and expires at <${Time} at=${end} />. It will not be shown again.
    <//>
    <p>To revoke the invitation, delete the access key for <a href=${href('users', name, 'security-credentials')}>${name}</a>.</p>
    <div><${Button} onClick=${() => go('users', name)}>Done<//></div>
  </section>`
