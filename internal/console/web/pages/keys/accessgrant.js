import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { CheckField, TextField } from '../../kit/fields.js'
import { bare } from '../../kit/pasted.js'
import { useRead } from '../../live.js'
import { html, useId, useState } from '../../vendor/preact.js'
import { contextOf } from './encryptioncontext.js'
import { KeyNames } from './keynames.js'
import { usesOf } from './operations.js'

/** @typedef {AWS.Input<'kms', 'CreateGrant'>['Operations']} Operations */

/** CreateGrant lets a user or role use the key. @param {import('./key.js').KeyProps & { onClose: () => void }} props */
export function CreateGrant({ metadata, onClose }) {
  const list = useId()
  const users = useRead(operation('iam', 'ListUsers')).output?.Users ?? []
  const roles = useRead(operation('iam', 'ListRoles')).output?.Roles ?? []
  const [grantee, setGrantee] = useState('')
  const [chosen, setChosen] = useState(/** @type {string[]} */ ([]))
  const [name, setName] = useState('')
  const [context, setContext] = useState('')
  const symmetric = metadata.KeySpec === 'SYMMETRIC_DEFAULT'
  const possible = [...usesOf(metadata), 'DescribeKey', 'RetireGrant', 'CreateGrant']
  const subset = contextOf(context)
  const create = operation('kms', 'CreateGrant', {
    KeyId: metadata.KeyId, GranteePrincipal: grantee, Operations: /** @type {Operations} */ (possible.filter(one => chosen.includes(one))), Name: name || undefined,
    Constraints: subset && { EncryptionContextSubset: subset },
  })
  const why = (!chosen.length && 'Select an operation first.') || (chosen.join() === 'CreateGrant' && 'Select at least one operation besides CreateGrant.') || (context && !subset && 'Correct the encryption context first.')
  return html`
    <${ActionDialog} title="Create grant" submit="Create grant" operations=${[create]} changed=${!!(grantee || chosen.length || name || context)} why=${why} onCancel=${onClose} onDone=${onClose}>
      <${KeyNames} ids=${[metadata.KeyId]} />
      <${TextField} label="Grantee principal" value=${grantee} onInput=${(/** @type {string} */ text) => setGrantee(bare(text))} required list=${list} autocomplete="off" placeholder="arn:aws:iam::"
        hint="The ARN of a user or role. Principals in other accounts also need an IAM policy in their own account." />
      <datalist id=${list}>${[...users, ...roles].map(({ Arn }) => html`<option value=${Arn} />`)}</datalist>
      <fieldset class="operations"><legend>Operations</legend>
        ${possible.map(one => html`<${CheckField} label=${one} checked=${chosen.includes(one)} onInput=${(/** @type {boolean} */ on) => setChosen(on ? [...chosen, one] : chosen.filter(other => other !== one))} />`)}
      </fieldset>
      ${symmetric && html`<${TextField} label="Required encryption context" value=${context} onInput=${setContext} error=${context && !subset && 'Use the format {"name": "value"}.'}
        hint=${'Optional, for example {"app": "shop"}. The grant then allows only requests whose encryption context includes these key-value pairs.'} />`}
      <${TextField} label="Name" value=${name} onInput=${setName} maxlength=${256} hint="Optional. A name prevents a duplicate grant if you create the same grant again." />
    <//>`
}
