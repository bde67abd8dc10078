import { Button } from '../../../kit/button.js'
import { CheckField, TextField } from '../../../kit/fields.js'
import { bare } from '../../../kit/pasted.js'
import { html } from '../../../vendor/preact.js'
import { PeoplePicker } from '../people.js'

/** @typedef {import('./create.js').StepProps} StepProps */

/** Administrators is the step Define key administrative permissions. @param {StepProps} props */
export const Administrators = ({ given, change }) => html`
  <h3>Key administrators</h3>
  <p>Choose who can manage this key. Administrators are not given permission to use the key, but they can change
    the key policy or create grants. IAM policies in your account can also allow any action on the key.</p>
  <${PeoplePicker} selected=${new Set(given.administrators)} onSelect=${(/** @type {Set<string>} */ all) => change({ administrators: [...all] })} />
  <h3>Key deletion</h3>
  <${CheckField} label="Allow key administrators to delete this key" checked=${given.mayDelete} onInput=${(/** @type {boolean} */ mayDelete) => change({ mayDelete })} />`

/** Users is the step Define key usage permissions. @param {StepProps} props */
export function Users({ given, change }) {
  const set = (/** @type {string[]} */ accounts) => change({ accounts })
  return html`
    <h3>This account</h3>
    <p>Choose who can use the key for cryptographic operations. A Deny in their own policies still applies.</p>
    <${PeoplePicker} selected=${new Set(given.users)} onSelect=${(/** @type {Set<string>} */ all) => change({ users: [...all] })} />
    <h3>Other AWS accounts</h3>
    <p>The administrators of these accounts decide which of their users and roles can use the key.</p>
    ${given.accounts.map((account, n) => html`
      <div class="entry">
        <${TextField} label="Account ID" value=${account} required pattern="\\d{12}" title="12 digits" inputmode="numeric" onInput=${(/** @type {string} */ id) => set(given.accounts.with(n, bare(id)))} />
        <${Button} onClick=${() => set(given.accounts.toSpliced(n, 1))}>Remove<//>
      </div>`)}
    <${Button} onClick=${() => set([...given.accounts, ''])}>Add another AWS account<//>`
}
