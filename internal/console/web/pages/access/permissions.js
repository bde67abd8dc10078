import { ActionDialog } from '../../action.js'
import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Grace } from '../../grace.js'
import { Button } from '../../kit/button.js'
import { TextField } from '../../kit/fields.js'
import { pretty } from '../../kit/json.js'
import { Menu } from '../../kit/menu.js'
import { Table } from '../../kit/table.js'
import { useRead, useReads } from '../../live.js'
import { StoredPolicyField, useEdit } from '../../policies/edit.js'
import { PolicyField } from '../../policies/field.js'
import { checkCurrent } from '../../preflight.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { nameOf } from './administrators.js'
import { compact, example, whyUnfinished } from './document.js'
import { PolicyPicker, typeOf } from './policypicker.js'
import { on } from './policyowner.js'

/** @typedef {import('./policyowner.js').Owner} Owner */
/** An attached policy; an inline one has no ARN. @typedef {{ owner: Owner, name: string, arn?: string }} Attached */

/**
 * usePolicies reads the policies of a user, role or group, and those of the user's groups.
 *
 * @param {Owner} owner @returns {{ policies?: Attached[], groups: string[], error?: Error }}
 */
export function usePolicies(owner) {
  const member = useRead(owner.kind === 'User' && operation('iam', 'ListGroupsForUser', { UserName: owner.name }))
  const groups = member.output?.Groups.map(({ GroupName }) => GroupName) ?? []
  const owners = [owner, ...groups.map(name => ({ kind: /** @type {const} */ ('Group'), name }))]
  const managed = useReads(owners.map(one => on(one, 'ListAttached*Policies', {})))
  const inline = useReads(owners.map(one => on(one, 'List*Policies', {})))
  const error = [member, ...managed, ...inline].find(answer => answer.error)?.error
  const known = (owner.kind !== 'User' || member.output) && [...managed, ...inline].every(({ output }) => output)
  const policies = owners.flatMap((one, n) => [
    ...(managed[n].output?.AttachedPolicies ?? []).map(({ PolicyName, PolicyArn }) => ({ owner: one, name: PolicyName, arn: PolicyArn })),
    ...(inline[n].output?.PolicyNames ?? []).map(name => ({ owner: one, name })),
  ])
  return { policies: known || error ? policies : undefined, groups, error }
}

/** removal returns the operation that takes a policy away. @param {Attached} policy */
export const removal = ({ owner, name, arn }) => (arn ? on(owner, 'Detach*Policy', { PolicyArn: arn }) : on(owner, 'Delete*Policy', { PolicyName: name }))

/** Boundary shows the policy that limits what the others of a user or role allow. @param {{ of: AWS.User['PermissionsBoundary'] }} props */
export const Boundary = ({ of }) => html`
  <div><dt>Permissions boundary</dt><dd>${of ? html`<a href=${href('policies', of.PermissionsBoundaryArn)}>${nameOf(of.PermissionsBoundaryArn)}</a>` : 'Not set'}</dd></div>`

/** Permissions is the tab Permissions of a user, role or group. @param {{ owner: Owner }} props */
export function Permissions({ owner }) {
  const { policies, error } = usePolicies(owner)
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const [open, setOpen] = useState(/** @type {'' | 'attach' | 'remove' | 'create' | Attached} */ (''))
  const idOf = (/** @type {Attached} */ policy) => [policy.owner.kind, policy.owner.name, policy.arn ?? policy.name].join(' ')
  const chosen = policies?.filter(policy => selected.has(idOf(policy))) ?? []
  const close = () => {
    setOpen('')
    setSelected(new Set())
  }
  const via = (/** @type {Attached} */ policy) => (policy.owner !== owner ? `Group ${policy.owner.name}` : policy.arn ? 'Directly' : 'Inline')
  /** @type {import('../../kit/table.js').Column<Attached>[]} */
  const columns = [
    {
      name: 'Policy name', value: policy => policy.name,
      cell: policy => (policy.arn ? html`<a href=${href('policies', policy.arn)}>${policy.name}</a>` : html`<button type="button" class="link" onClick=${() => setOpen(policy)}>${policy.name}</button>`),
    },
    { name: 'Type', value: policy => (policy.arn ? typeOf(policy.arn) : 'Customer inline') },
    {
      name: 'Attached via', value: via,
      cell: policy => (policy.owner === owner ? via(policy) : html`Group <a href=${href('groups', policy.owner.name)}>${policy.owner.name}</a>`),
    },
  ]
  const items = [{ text: 'Attach policies', onSelect: () => setOpen('attach') }, { text: 'Create inline policy', onSelect: () => setOpen('create') }]
  const ofGroup = chosen.find(policy => policy.owner !== owner)
  return html`
    <${Problem} error=${error} />
    <${Table} title="Permissions policies" level=${2} rows=${policies} id=${idOf} ...${{ columns, selected }} onSelect=${setSelected}
      empty=${owner.kind === 'Group' ? 'No policies are attached to this group.' : 'No policies are attached. Key policies, grants and role trust policies can still allow access.'}
      actions=${html`
        <${Button} why=${(!chosen.length && 'Select a policy first.') || (ofGroup && `${ofGroup.name} is inherited from the group ${ofGroup.owner.name}.`)} onClick=${() => setOpen('remove')}>Remove<//>
        <${Menu} label="Add permissions" items=${items} />`} />
    ${open === 'attach' && html`<${Attach} owner=${owner} without=${(policies ?? []).flatMap(policy => (policy.owner === owner && policy.arn) || [])} onClose=${close} />`}
    ${open === 'create' && html`<${InlinePolicy} owner=${owner} onClose=${close} />`}
    ${typeof open === 'object' && html`<${EditInlinePolicy} policy=${open} onClose=${close} />`}
    ${open === 'remove' && html`
      <${ActionDialog} title=${`Remove ${chosen.length === 1 ? chosen[0].name : `${chosen.length} policies`}?`} submit="Remove" operations=${chosen.map(removal)} onCancel=${close} onDone=${close}>
        <p>The removal takes effect within a second. Managed policies are detached, but not deleted. Inline policies are deleted.</p>
        <${Grace} />
      <//>`}`
}

/** @param {{ owner: Owner, without: string[], onClose: () => void }} props */
function Attach({ owner, without, onClose }) {
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  return html`
    <${ActionDialog} title=${`Attach policies to ${owner.name}`} submit="Add permissions" operations=${[...selected].map(arn => on(owner, 'Attach*Policy', { PolicyArn: arn }))}
      changed=${selected.size > 0} why=${!selected.size && 'Select a policy first.'} onCancel=${onClose} onDone=${onClose}>
      <${PolicyPicker} ...${{ selected, without }} onSelect=${setSelected} />
    <//>`
}

/** EditInlinePolicy reads an inline policy before it edits it. @param {{ policy: Attached, onClose: () => void }} props */
function EditInlinePolicy({ policy: { owner, name }, onClose }) {
  const { output, error } = useRead(on(owner, 'Get*Policy', { PolicyName: name }))
  return output ? html`<${InlinePolicy} ...${{ owner, name, onClose }} before=${pretty(output.PolicyDocument)} />` : html`<${Problem} error=${error} />`
}

/** @param {{ owner: Owner, name?: string, before?: string, onClose: () => void }} props without a name, the policy is new */
function InlinePolicy({ owner, name, before, onClose }) {
  const [given, setGiven] = useState(name ?? '')
  const edit = useEdit(before ?? example)
  const savedBy = (/** @type {Record<string, any>} */ { requestParameters }) => (requestParameters?.policyName === name ? requestParameters?.policyDocument : undefined)

  // Put*Policy replaces a policy of the same name, whatever its case.
  const listing = on(owner, 'List*Policies', {})
  const isFree = (/** @type {{ PolicyNames: string[] }} */ { PolicyNames }) => !PolicyNames.some(one => one.toLowerCase() === given.toLowerCase())
  const existing = useRead(!name && listing).output
  const taken = !!existing && !isFree(existing)
  const check = () => (name
    ? checkCurrent(on(owner, 'Get*Policy', { PolicyName: name }), ({ PolicyDocument }) => edit.isShown(PolicyDocument))
    : checkCurrent(listing, isFree))
  const why = name ? edit.why : (taken && 'Choose another name first.') || whyUnfinished(edit.text)

  return html`
    <${ActionDialog} title=${name ?? 'Create inline policy'} submit=${name ? 'Save changes' : 'Create policy'} changed=${edit.changed || given !== (name ?? '')}
      operations=${[on(owner, 'Put*Policy', { PolicyName: given, PolicyDocument: compact(edit.text) })]} ...${{ why, check }} onCancel=${onClose} onDone=${onClose}>
      ${!name && html`<${TextField} label="Policy name" value=${given} onInput=${setGiven} required maxlength=${128} pattern="[\\w+=,.@\\-]+" title="Letters, digits and +=,.@-_"
        error=${taken && `${owner.name} already has an inline policy with this name.`} />`}
      ${name ? html`<${StoredPolicyField} type="IDENTITY_POLICY" label="Policy" ...${{ edit, savedBy }} of=${owner.name} />`
        : html`<${PolicyField} type="IDENTITY_POLICY" label="Policy" value=${edit.text} onInput=${edit.setText} />`}
    <//>`
}
