import { ActionForm } from '../../action.js'
import { address, go, href } from '../../address.js'
import { Client } from '../../aws/client.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Command } from '../../kit/copy.js'
import { TextField } from '../../kit/fields.js'
import { Notice } from '../../kit/notice.js'
import { Time } from '../../kit/time.js'
import { linkTo } from '../../invitation.js'
import { Problem } from '../../problem.js'
import { session } from '../../session.js'
import { html, useState } from '../../vendor/preact.js'
import { Choices } from '../keys/choices.js'
import { KeyPicker } from '../keys/picker.js'
import { encode, endOf } from './invitationcode.js'
import { permissionsFor } from './invitationpolicy.js'
import { isLocal } from './shell.js'
import { userName } from './users.js'

/** @typedef {import('./invitationpolicy.js').Task} Task */
/** @typedef {{ name: string, link: string, end: Date }} Invitation */

/** Invite is the page that creates a user, and a link that signs the user in. */
export function Invite() {
  const [name, setName] = useState('')
  const [task, setTask] = useState(/** @type {Task} */ ('use'))
  const [all, setAll] = useState(false)
  const [keys, setKeys] = useState(/** @type {Set<string>} */ (new Set()))
  const [origin, setOrigin] = useState(location.origin)
  const [invitation, setInvitation] = useState(/** @type {Invitation | null} */ (null))
  const [error, setError] = useState(/** @type {Error | undefined} */ (undefined))
  if (invitation) return html`<${Invited} ...${invitation} />`

  const only = task === 'use' && !all ? [...keys] : undefined
  const operations = [
    operation('iam', 'CreateUser', { UserName: name }),
    ...permissionsFor(name, task, session?.account ?? '', only?.map(id => `arn:aws:kms:${address.region}:${session?.account}:key/${id}`)),
    operation('iam', 'CreateAccessKey', { UserName: name }),
  ]
  const done = async (/** @type {any[]} */ outputs) => {
    try {
      const now = await new Client({ accessKeyId: '', days: {} }, location.origin).now()
      const at = only?.length === 1 ? ['keys', only[0], 'try'] : ['keys']
      const code = await encode(outputs[outputs.length - 1].AccessKey, now, address.region, task === 'use' ? at : [])
      setInvitation({ name, link: linkTo(`${origin.replace(/\/+$/, '')}${location.pathname}`, code), end: endOf(now) })
    } catch (failure) {
      setError(/** @type {Error} */ (failure))
    }
  }
  const here = isLocal(origin)
  const insecure = !here && !origin.startsWith('https://') // browsers sign requests only on pages that came over HTTPS
  return html`
    <h1 tabindex="-1">Invite a colleague</h1>
    <div class="panel">
      <${ActionForm} submit="Create invitation" operations=${operations} changed=${name !== '' || keys.size > 0} why=${(only?.length === 0 && 'Select a KMS key first.') || (insecure && 'Enter a URL that begins with https:// first.')}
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
            { value: 'false', text: 'Specific keys', hint: 'The key policy must enable IAM policies, as the default key policy does.' },
            { value: 'true', text: 'All keys', hint: 'Can decrypt with every key whose policy enables IAM policies, in all Regions, including future keys.' },
          ]} />`}
        ${only && html`<${KeyPicker} selected=${keys} onSelect=${setKeys} />`}
        <${TextField} label="keyward URL" value=${origin} onInput=${setOrigin} required
          hint=${here ? 'This URL works only on this computer. Enter a URL that your colleague can reach.' : 'The invitation link points to this URL.'} />
        <${Problem} error=${error} />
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
