// Dialogs that attach and detach a guardrail. Each changes one target, so it cannot stop halfway.
import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { Grace } from '../../grace.js'
import { SelectField } from '../../kit/fields.js'
import { Notice } from '../../kit/notice.js'
import { Long } from '../../kit/text.js'
import { notify } from '../../notices.js'
import { html, useState } from '../../vendor/preact.js'
import { membersOf, nameOf } from './read.js'

/** @typedef {import('./read.js').DialogProps} Props @typedef {import('./read.js').Target} Target */

const fullSCP = 'p-FullAWSAccess'
const noTarget = { value: '', text: 'Choose the root or an account' }

/** @param {Props} props */
export function Attach({ guardrail, targets, onClose }) {
  const [TargetId, setTarget] = useState('')
  const target = targets.find(({ Id }) => Id === TargetId)
  const options = targets.map(one => ({
    value: one.Id, text: nameOf(one), why: guardrail.targets.includes(one) ? 'already attached' : undefined,
  }))

  const done = () => {
    onClose()
    notify(`${guardrail.Name} was attached to ${target?.Name || TargetId}.`)
  }
  return html`
    <${ActionDialog} title=${`Attach ${guardrail.Name}`} submit="Attach" onCancel=${onClose} onDone=${done}
      operations=${target ? [operation('organizations', 'AttachPolicy', { PolicyId: guardrail.Id, TargetId })] : []}
      why=${!target && 'Choose a target first.'} confirm=${target?.isRoot ? target.Name : undefined}>
      <${SelectField} label="Target" value=${TargetId} onInput=${setTarget} options=${[noTarget, ...options]} />
      ${target && html`<${Impact} some=${[target]} all=${targets} />`}
    <//>`
}

/** @param {Props} props */
export function Detach({ guardrail, guardrails, targets, onClose }) {
  const [TargetId, setTarget] = useState('')
  const target = targets.find(({ Id }) => Id === TargetId)

  const isSCP = guardrail.Type === 'SERVICE_CONTROL_POLICY'
  const remaining = (/** @type {Target} */ at) =>
    guardrails.filter(one => one !== guardrail && one.Type === guardrail.Type && one.targets.includes(at))
  const options = guardrail.targets.map(one => ({
    value: one.Id, text: nameOf(one), why: isSCP && !remaining(one).length ? 'has no other SCP' : undefined,
  }))
  const restricts = isSCP && target && !target.isManagement && !remaining(target).some(({ Id }) => Id === fullSCP)

  const done = () => {
    onClose()
    notify(`${guardrail.Name} was detached from ${target?.Name || TargetId}.`)
  }
  return html`
    <${ActionDialog} title=${`Detach ${guardrail.Name}`} submit="Detach" onCancel=${onClose} onDone=${done}
      operations=${target ? [operation('organizations', 'DetachPolicy', { PolicyId: guardrail.Id, TargetId })] : []}
      why=${!target && 'Choose a target first.'} confirm=${restricts ? target.Name || target.Id : undefined}>
      <${SelectField} label="Target" value=${TargetId} onInput=${setTarget} options=${[noTarget, ...options]} />
      ${restricts && html`
        <${Notice} is="atRisk" title="This can deny every request">
          Without FullAWSAccess, a request succeeds only if one of these SCPs allows it:
          ${' '}${remaining(target).map(({ Name }) => Name).join(', ')}. An SCP with only Deny statements allows nothing.
        <//>`}
      ${target && html`<${Impact} some=${[target]} all=${targets} />`}
    <//>`
}

/** Impact says whom a change on some targets affects. @param {{ some: Target[], all: Target[] }} props */
export function Impact({ some, all }) {
  if (some.every(({ isManagement }) => isManagement)) {
    return html`<p>This change affects no account.${some.length > 0 && ' The management account is exempt from guardrails.'}</p>`
  }

  const whom = some.some(({ isRoot }) => isRoot)
    ? `every member account (currently ${membersOf(all).length}), including future ones`
    : membersOf(some).map(nameOf).join(', ')
  return html`
    <${Notice} is="atRisk" title="This takes effect within a second, even for existing sessions">
      <${Long}>${`It affects ${whom}.`}<//>
    <//>
    <${Grace} />`
}
