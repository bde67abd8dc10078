import { CommandFor } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { Command } from '../../kit/copy.js'
import { SelectField } from '../../kit/fields.js'
import { html, useState } from '../../vendor/preact.js'
import { membersOf, nameOf } from './read.js'

/** AccountCommands shows how to create, close and reopen accounts. @param {{ targets: import('./read.js').Target[] }} props */
export function AccountCommands({ targets }) {
  const [AccountId, setAccount] = useState('')
  const members = membersOf(targets)
  const status = members.find(({ Id }) => Id === AccountId)?.status
  const options = [{ value: '', text: 'Choose an account' }, ...members.map(one => ({ value: one.Id, text: nameOf(one) }))]

  return html`
    <section class="commands" aria-label="Manage accounts">
      <h2>Manage accounts</h2>
      <p>To create an account, run this command with the team's name and email address:</p>
      <${CommandFor} operation=${operation('organizations', 'CreateAccount', { AccountName: 'example', Email: 'team@example.com' })} />
      <${SelectField} label="Account to close or reopen" value=${AccountId} onInput=${setAccount} options=${options} />
      ${status === 'Active' && html`
        <p>Closing the account stops its credentials and keys, also for other accounts. You can reopen it later.</p>
        <${CommandFor} operation=${operation('organizations', 'CloseAccount', { AccountId })} />`}
      ${status === 'Closed' && html`<${Command}>${`keyward admin reopen-account ${AccountId}`}<//>`}
    </section>`
}
