import { ActionDialog } from '../../action.js'
import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Id } from '../../kit/copy.js'
import { TextField } from '../../kit/fields.js'
import { Table } from '../../kit/table.js'
import { Time, fromNow, timeText } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { machineTime } from '../../session.js'
import { html, useState } from '../../vendor/preact.js'
import { useAccessColumn } from './administrators.js'

/** What IAM accepts as the name of a user. */
export const userName = { required: true, maxlength: 64, pattern: '[\\w+=,.@\\-]+', title: 'Letters, digits and +=,.@-_' }

/** allUsers lists the account's users in pages of the largest size. */
export const allUsers = operation('iam', 'ListUsers', { MaxItems: 1000 })

/** useUserColumns returns the columns of a table of users. With an error, those that IAM's lists do not have are empty. */
export function useUserColumns() {
  const { output, error } = useRead(operation('keyward', 'ListUserActivity'))
  const access = useAccessColumn()
  const byName = new Map(output?.Users.map(one => [one.UserName, one]))
  const of = (/** @type {AWS.User} */ user) => byName.get(user.UserName)
  /** @type {import('../../kit/table.js').Column<AWS.User>[]} */
  const columns = [
    { name: 'User name', value: user => user.UserName, cell: user => html`<a href=${href('users', user.UserName)}>${user.UserName}</a>` },
    access.column,
    {
      name: 'Groups', value: user => of(user)?.Groups,
      cell: user => (of(user)?.Groups.length ? of(user)?.Groups.map(name => html`<div><a href=${href('groups', name)}>${name}</a></div>`) : '-'),
    },
    { name: 'Last activity', value: user => of(user)?.LastTime?.toISOString(), cell: user => html`<${LastActivity} activity=${of(user)} />` },
    { name: 'Creation time', value: user => user.CreateDate.toISOString(), cell: user => html`<${Time} at=${user.CreateDate} />` },
    { name: 'Path', value: user => user.Path, optional: true },
    { name: 'ARN', value: user => user.Arn, cell: user => html`<${Id}>${user.Arn}<//>`, optional: true },
  ]
  return { columns, note: access.note, error: access.error ?? error }
}

/** LastActivity shows the last use of a user's access keys. @param {{ activity: AWS.UserActivity | undefined }} props */
function LastActivity({ activity }) {
  if (!activity?.LastTime) return activity ? 'None' : '-'
  const { LastTime, LastService } = activity
  return html`<time datetime=${LastTime.toISOString()} title=${`${timeText(LastTime)} (${LastService})`}>${fromNow(LastTime, machineTime())}</time>`
}

/** Users lists the IAM users of the account, administrators first. */
export function Users() {
  const { output, error } = useRead(allUsers)
  const { columns, note, error: unread } = useUserColumns()
  const [creating, setCreating] = useState(false)
  return html`
    <${Problem} error=${error ?? unread} title=${error ? undefined : 'Some columns could not be loaded'} />
    <${Table} title="Users" rows=${output?.Users} id=${(/** @type {AWS.User} */ user) => user.UserName} columns=${columns} order=${{ column: columns[1].name, down: false }}
      actions=${html`<${Button} onClick=${() => setCreating(true)}>Create user<//><${Button} primary onClick=${() => go('invite')}>Invite a colleague<//>`}
      empty="No users. An IAM user represents a person or application with long-term access keys." />
    ${note}
    ${creating && html`<${CreateUser} onClose=${() => setCreating(false)} />`}`
}

/** @param {{ onClose: () => void }} props */
function CreateUser({ onClose }) {
  const [name, setName] = useState('')
  return html`
    <${ActionDialog} title="Create user" submit="Create user" operations=${[operation('iam', 'CreateUser', { UserName: name })]} changed=${name !== ''} onCancel=${onClose} onDone=${() => { onClose(); go('users', name) }}>
      <p>The new user will not have any policies or access keys. To add a person, use <a href=${href('invite')}>an invitation</a>, which creates a user with a policy and an access key.</p>
      <${TextField} label="User name" value=${name} onInput=${setName} ...${userName} autocomplete="off" />
    <//>`
}
