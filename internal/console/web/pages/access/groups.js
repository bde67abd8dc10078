import { ActionDialog } from '../../action.js'
import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Id } from '../../kit/copy.js'
import { TextField } from '../../kit/fields.js'
import { Table } from '../../kit/table.js'
import { Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { on } from './policyowner.js'
import { PolicyPicker } from './policypicker.js'
import { userName } from './users.js'

/** Groups lists the IAM user groups of the account. */
export function Groups() {
  const { output, error } = useRead(operation('iam', 'ListGroups'))
  const activity = useRead(operation('keyward', 'ListUserActivity'))
  const [creating, setCreating] = useState(false)
  const members = (/** @type {AWS.Group} */ group) => activity.output?.Users.filter(user => user.Groups.includes(group.GroupName)).length
  /** @type {import('../../kit/table.js').Column<AWS.Group>[]} */
  const columns = [
    { name: 'Group name', value: group => group.GroupName, cell: group => html`<a href=${href('groups', group.GroupName)}>${group.GroupName}</a>` },
    { name: 'Users', value: members },
    { name: 'Creation time', value: group => group.CreateDate.toISOString(), cell: group => html`<${Time} at=${group.CreateDate} />` },
    { name: 'ARN', value: group => group.Arn, cell: group => html`<${Id}>${group.Arn}<//>`, optional: true },
  ]
  return html`
    <${Problem} error=${error} />
    <${Table} title="User groups" rows=${output?.Groups} id=${(/** @type {AWS.Group} */ group) => group.GroupName} columns=${columns}
      actions=${html`<${Button} primary onClick=${() => setCreating(true)}>Create group<//>`}
      empty="No user groups. Use a group to apply the same policies to several users." />
    ${creating && html`<${CreateGroup} onClose=${() => setCreating(false)} />`}`
}

/** @param {{ onClose: () => void }} props */
function CreateGroup({ onClose }) {
  const [name, setName] = useState('')
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const operations = [
    operation('iam', 'CreateGroup', { GroupName: name }),
    ...[...selected].map(PolicyArn => on({ kind: 'Group', name }, 'Attach*Policy', { PolicyArn })),
  ]
  return html`
    <${ActionDialog} title="Create group" submit="Create group" operations=${operations} changed=${!!(name || selected.size)} onCancel=${onClose} onDone=${() => { onClose(); go('groups', name) }}>
      <${TextField} label="Group name" value=${name} onInput=${setName} ...${userName} maxlength=${128} autocomplete="off" />
      <${PolicyPicker} selected=${selected} onSelect=${setSelected} />
    <//>`
}
