import { ActionDialog } from '../../action.js'
import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Grace } from '../../grace.js'
import { Button } from '../../kit/button.js'
import { Id } from '../../kit/copy.js'
import { Table } from '../../kit/table.js'
import { Tabs } from '../../kit/tabs.js'
import { Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { notify } from '../../notices.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { EntityHistory } from './history.js'
import { Permissions, removal, usePolicies } from './permissions.js'
import { allUsers, useUserColumns } from './users.js'

/** @typedef {{ name: string, members: AWS.User[] }} Props */

const nameOf = (/** @type {AWS.User} */ user) => user.UserName

/** Group is the page of an IAM user group. @param {{ id: string, tab?: string }} props the id is the group's name */
export function Group({ id, tab }) {
  const { output, error } = useRead(operation('iam', 'GetGroup', { GroupName: id, MaxItems: 1000 }))
  const [deleting, setDeleting] = useState(false)
  if (!output) return html`<${Problem} error=${error} />`
  const { Arn, CreateDate } = output.Group
  const permissions = tab === 'permissions'
  return html`
    <header class="title"><h1 tabindex="-1">${id}</h1><div class="actions"><${Button} onClick=${() => setDeleting(true)}>Delete<//></div></header>
    <${Problem} error=${error} />
    <div class="columns even">
      <section class="block" aria-label="Summary">
        <h2>Summary</h2>
        <dl class="facts">
          <div><dt>Creation time</dt><dd><${Time} at=${CreateDate} /></dd></div>
          <div class="wide"><dt>ARN</dt><dd><${Id}>${Arn}<//></dd></div>
        </dl>
      </section>
      <${EntityHistory} arn=${Arn} />
    </div>
    <${Tabs} label="Details" tabs=${[
      { text: 'Users', href: href('groups', id, 'users'), current: !permissions },
      { text: 'Permissions', href: href('groups', id, 'permissions'), current: permissions },
    ]} />
    ${permissions ? html`<${Permissions} owner=${{ kind: 'Group', name: id }} />` : html`<${Members} name=${id} members=${output.Users} />`}
    ${deleting && html`<${DeleteGroup} name=${id} members=${output.Users} onClose=${() => setDeleting(false)} />`}`
}

/** leave returns the operation that removes a user from a group. @param {string} GroupName @param {AWS.User} user */
const leave = (GroupName, { UserName }) => operation('iam', 'RemoveUserFromGroup', { GroupName, UserName })

/** Members is the tab Users of a group. @param {Props} props */
function Members({ name, members }) {
  const { columns, note } = useUserColumns()
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const [open, setOpen] = useState(/** @type {'' | 'add' | 'remove'} */ (''))
  const chosen = members.filter(user => selected.has(user.UserName))
  const close = () => {
    setOpen('')
    setSelected(new Set())
  }
  return html`
    <${Table} title="Users in this group" level=${2} rows=${members} id=${nameOf} ...${{ columns, selected }} onSelect=${setSelected}
      empty="This group is empty. Users that you add inherit the group's policies."
      actions=${html`
        <${Button} why=${!chosen.length && 'Select a user first.'} onClick=${() => setOpen('remove')}>Remove<//>
        <${Button} onClick=${() => setOpen('add')}>Add users<//>`} />
    ${members.length > 0 && note}
    ${open === 'add' && html`<${AddUsers} ...${{ name, members }} onClose=${close} />`}
    ${open === 'remove' && html`
      <${ActionDialog} title=${`Remove ${chosen.length === 1 ? chosen[0].UserName : `${chosen.length} users`} from ${name}?`} submit="Remove"
        operations=${chosen.map(user => leave(name, user))} onCancel=${close} onDone=${close}>
        <p>The group's policies, including any Deny statements, stop applying within a second. The users keep their access keys and other policies.</p>
        <${Grace} />
      <//>`}`
}

/** @param {Props & { onClose: () => void }} props */
function AddUsers({ name, members, onClose }) {
  const { output, error } = useRead(allUsers)
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const inside = new Set(members.map(nameOf))
  return html`
    <${ActionDialog} title=${`Add users to ${name}`} submit="Add users" operations=${[...selected].map(UserName => operation('iam', 'AddUserToGroup', { GroupName: name, UserName }))}
      changed=${selected.size > 0} why=${!selected.size && 'Select a user first.'} onCancel=${onClose} onDone=${onClose}>
      <${Problem} error=${error} />
      <${Table} title="Other users" level=${2} rows=${output?.Users.filter(user => !inside.has(user.UserName))} id=${nameOf}
        columns=${[{ name: 'User name', value: nameOf }]} selected=${selected} onSelect=${setSelected} empty="All users are in this group." />
    <//>`
}

/** DeleteGroup removes the group's users and policies, which IAM requires, and then the group. @param {Props & { onClose: () => void }} props */
function DeleteGroup({ name, members, onClose }) {
  const { policies, error } = usePolicies({ kind: 'Group', name })
  const operations = [...members.map(user => leave(name, user)), ...(policies ?? []).map(removal), operation('iam', 'DeleteGroup', { GroupName: name })]
  const done = () => {
    onClose()
    notify(`${name} was deleted.`)
    go('groups')
  }
  return html`
    <${ActionDialog} title=${`Delete ${name}?`} submit="Delete" confirm=${name} operations=${operations} why=${!policies && 'Loading group policies …'} onCancel=${onClose} onDone=${done}>
      <${Problem} error=${error} />
      <p>The group's inline policies are also deleted, but its users are not. The group's policies, including any
        Deny statements, stop applying to those users within a second.</p>
      <${Grace} />
    <//>`
}
