// Dialogs that show, create, edit and delete a guardrail.
import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { Command, Id } from '../../kit/copy.js'
import { Dialog } from '../../kit/dialog.js'
import { SelectField, TextField } from '../../kit/fields.js'
import { pretty } from '../../kit/json.js'
import { Long } from '../../kit/text.js'
import { useRead } from '../../live.js'
import { notify } from '../../notices.js'
import { StoredPolicyField, useEdit } from '../../policies/edit.js'
import { PolicyField } from '../../policies/field.js'
import { checkCurrent } from '../../preflight.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { compact, whyUnfinished } from '../access/document.js'
import { Impact } from './attachments.js'
import { nameOf } from './read.js'

/** @typedef {import('./read.js').DialogProps} Props */

/** @param {Props} props */
export function ViewGuardrail({ guardrail: { Id: PolicyId, Arn, Name, Description, targets }, onClose }) {
  const { output, error } = useRead(operation('organizations', 'DescribePolicy', { PolicyId }))
  return html`
    <${Dialog} title=${Name} onClose=${onClose}>
      <dl class="facts">
        <div class="wide"><dt>Description</dt><dd>${Description || '-'}</dd></div>
        <div class="wide"><dt>ARN</dt><dd><${Id}>${Arn}<//></dd></div>
        <div class="wide"><dt>Attached to</dt><dd><${Long}>${targets.map(nameOf).join(', ') || '-'}<//></dd></div>
      </dl>
      <div class="guardrail">
        <${Problem} error=${error} />
        ${output && html`<${Command} label="Copy policy">${pretty(output.Policy.Content)}<//>`}
      </div>
    <//>`
}

/** exampleOf returns a policy to begin with. @param {AWS.PolicyType} type */
const exampleOf = type => pretty(JSON.stringify({
  Version: '2012-10-17',
  Statement: [{
    Effect: 'Deny', Principal: type === 'RESOURCE_CONTROL_POLICY' ? '*' : undefined, Action: 'kms:ScheduleKeyDeletion', Resource: '*',
    Condition: { NumericLessThan: { 'kms:ScheduleKeyDeletionPendingWindowInDays': '30' } },
  }],
}))

const typeOptions = [
  { value: 'SERVICE_CONTROL_POLICY', text: 'Service control policy (SCP)' },
  { value: 'RESOURCE_CONTROL_POLICY', text: 'Resource control policy (RCP)' },
]

/** @param {{ onClose: () => void }} props */
export function CreateGuardrail({ onClose }) {
  const [Type, setType] = useState(/** @type {AWS.PolicyType} */ ('SERVICE_CONTROL_POLICY'))
  const [Name, setName] = useState('')
  const [Description, setDescription] = useState('')
  const [text, setText] = useState(exampleOf(Type))

  const choose = (/** @type {AWS.PolicyType} */ type) => {
    if (text === exampleOf(Type)) setText(exampleOf(type))
    setType(type)
  }
  const done = () => {
    onClose()
    notify(`${Name} was created.`)
  }
  return html`
    <${ActionDialog} title="Create guardrail" submit="Create guardrail" onCancel=${onClose} onDone=${done}
      operations=${[operation('organizations', 'CreatePolicy', { Type, Name, Description, Content: compact(text) })]}
      changed=${!!(Name || Description) || text !== exampleOf(Type)} why=${whyUnfinished(text)}>
      <${TextField} label="Name" value=${Name} onInput=${setName} required maxlength=${128} autocomplete="off" />
      <${TextField} label="Description" value=${Description} onInput=${setDescription} maxlength=${512} />
      <${SelectField} label="Type" value=${Type} onInput=${choose} options=${typeOptions} />
      <${PolicyField} type=${Type} label="Policy" value=${text} onInput=${setText} />
      <p>The guardrail has no effect until you attach it.</p>
    <//>`
}

/** @param {Props} props */
export function EditGuardrail(props) {
  const { output, error } = useRead(operation('organizations', 'DescribePolicy', { PolicyId: props.guardrail.Id }))
  if (output) return html`<${EditContent} ...${props} stored=${output.Policy.Content} />`
  return error && html`<${Dialog} title=${`Edit ${props.guardrail.Name}`} onClose=${props.onClose}><${Problem} error=${error} /><//>`
}

/** @param {Props & { stored: string }} props */
function EditContent({ guardrail, targets, stored, onClose }) {
  const edit = useEdit(stored)
  const savedBy = (/** @type {Record<string, any>} */ { requestParameters }) => requestParameters?.content
  const update = operation('organizations', 'UpdatePolicy', { PolicyId: guardrail.Id, Content: compact(edit.text) })
  const read = operation('organizations', 'DescribePolicy', { PolicyId: guardrail.Id })
  const check = () => checkCurrent(read, ({ Policy }) => edit.isShown(Policy.Content))
  return html`
    <${ActionDialog} title=${`Edit ${guardrail.Name}`} submit="Save changes" operations=${[update]} check=${check}
      changed=${edit.changed} why=${edit.why} onCancel=${onClose} onDone=${onClose}>
      <${Impact} some=${guardrail.targets} all=${targets} />
      <${StoredPolicyField} type=${guardrail.Type} label="Policy" ...${{ edit, savedBy }} of=${guardrail.Id} byLookup />
    <//>`
}

/** @param {Props} props */
export function DeleteGuardrail({ guardrail: { Id: PolicyId, Name }, onClose }) {
  const done = () => {
    onClose()
    notify(`${Name} was deleted.`)
  }
  return html`
    <${ActionDialog} title=${`Delete ${Name}?`} submit="Delete" confirm=${Name} onCancel=${onClose} onDone=${done}
      operations=${[operation('organizations', 'DeletePolicy', { PolicyId })]}>
      <p>The guardrail is not attached, so no account is affected.</p>
    <//>`
}
