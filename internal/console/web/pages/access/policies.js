import { ActionDialog } from '../../action.js'
import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { TextField } from '../../kit/fields.js'
import { Table } from '../../kit/table.js'
import { useRead } from '../../live.js'
import { PolicyField } from '../../policies/field.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { compact, example, whyUnfinished } from './document.js'
import { typeOf } from './policypicker.js'

/** usesOf counts the entities that have a policy, by its purpose. @param {AWS.ManagedPolicy} policy */
const usesOf = ({ AttachmentCount: attached, PermissionsBoundaryUsageCount: bounded }) =>
  [attached && `Permissions policy (${attached})`, bounded && `Permissions boundary (${bounded})`].filter(Boolean).join(', ') || 'None'

/** @type {import('../../kit/table.js').Column<AWS.ManagedPolicy>[]} */
const columns = [
  { name: 'Policy name', value: policy => policy.PolicyName, cell: policy => html`<a href=${href('policies', policy.Arn)}>${policy.PolicyName}</a>` },
  { name: 'Type', value: policy => typeOf(policy.Arn) },
  { name: 'Used as', value: usesOf },
]

/** Policies lists the managed policies that can be attached to users and roles. */
export function Policies() {
  const { output, error } = useRead(operation('iam', 'ListPolicies'))
  const [creating, setCreating] = useState(false)
  return html`
    <${Problem} error=${error} />
    <${Table} title="Policies" rows=${output?.Policies} id=${(/** @type {AWS.ManagedPolicy} */ policy) => policy.Arn} columns=${columns}
      actions=${html`<${Button} primary onClick=${() => setCreating(true)}>Create policy<//>`} empty="No policies. A policy defines permissions for users, groups and roles." />
    ${creating && html`<${CreatePolicy} onClose=${() => setCreating(false)} />`}`
}

/** @param {{ onClose: () => void }} props */
function CreatePolicy({ onClose }) {
  const [name, setName] = useState('')
  const [description, setDescription] = useState('')
  const [text, setText] = useState(example)
  const done = (/** @type {any[]} */ [{ Policy }]) => {
    onClose()
    go('policies', Policy.Arn)
  }
  return html`
    <${ActionDialog} title="Create policy" submit="Create policy" operations=${[operation('iam', 'CreatePolicy', { PolicyName: name, PolicyDocument: compact(text), Description: description || undefined })]}
      changed=${!!(name || description) || text !== example} why=${whyUnfinished(text)} onCancel=${onClose} onDone=${done}>
      <${TextField} label="Policy name" value=${name} onInput=${setName} required maxlength=${128} pattern="[\\w+=,.@\\-]+" title="Letters, digits and +=,.@-_" autocomplete="off" />
      <${TextField} label="Description" value=${description} onInput=${setDescription} maxlength=${1000} hint="You cannot change the description later." />
      <${PolicyField} type="IDENTITY_POLICY" label="Policy" value=${text} onInput=${setText} />
    <//>`
}
