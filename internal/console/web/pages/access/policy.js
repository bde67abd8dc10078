import { ActionDialog } from '../../action.js'
import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Grace } from '../../grace.js'
import { Button } from '../../kit/button.js'
import { Command, Id } from '../../kit/copy.js'
import { pretty } from '../../kit/json.js'
import { Table } from '../../kit/table.js'
import { Tabs } from '../../kit/tabs.js'
import { Time } from '../../kit/time.js'
import { useRead, useReads } from '../../live.js'
import { notify } from '../../notices.js'
import { StoredPolicyField, useEdit } from '../../policies/edit.js'
import { checkCurrent } from '../../preflight.js'
import { Problem } from '../../problem.js'
import { html, useRef, useState } from '../../vendor/preact.js'
import { compact } from './document.js'
import { typeOf } from './policypicker.js'

/** IAM's quota for a managed policy. */
const maxVersions = 5

const tabs = [
  { id: 'permissions', text: 'Permissions', content: Document },
  { id: 'entities', text: 'Entities attached', content: Entities },
  { id: 'versions', text: 'Policy versions', content: Versions },
]

/** Policy is the page of a managed policy. @param {{ id: string, tab?: string }} props the id is its ARN */
export function Policy({ id, tab }) {
  const { output, error } = useRead(operation('iam', 'GetPolicy', { PolicyArn: id }))
  const [deleting, setDeleting] = useState(false)
  if (!output) return html`<${Problem} error=${error} />`
  const policy = output.Policy
  const { content: Content } = tabs.find(one => one.id === tab) ?? tabs[0]
  const why = (typeOf(id) === 'AWS managed' && 'AWS manages this policy.') || (policy.AttachmentCount + policy.PermissionsBoundaryUsageCount > 0 && 'Detach the policy from all users, groups and roles first.')
  return html`
    <header class="title"><h1 tabindex="-1">${policy.PolicyName}</h1><div class="actions"><${Button} why=${why} onClick=${() => setDeleting(true)}>Delete<//></div></header>
    <${Problem} error=${error} />
    <section class="block" aria-label="Policy details">
      <h2>Policy details</h2>
      <dl class="facts">
        <div><dt>Type</dt><dd>${typeOf(id)}</dd></div>
        <div><dt>Creation time</dt><dd><${Time} at=${policy.CreateDate} /></dd></div>
        <div class="wide"><dt>ARN</dt><dd><${Id}>${id}<//></dd></div>
        <div class="wide"><dt>Description</dt><dd>${policy.Description || '-'}</dd></div>
      </dl>
    </section>
    <${Tabs} label="Details" tabs=${tabs.map(one => ({ text: one.text, href: href('policies', id, one.id), current: one.content === Content }))} />
    <${Content} policy=${policy} />
    ${deleting && html`<${DeletePolicy} policy=${policy} onClose=${() => setDeleting(false)} />`}`
}

/** @typedef {{ policy: AWS.ManagedPolicy }} Props */

/** Document shows the version in effect. @param {Props} props */
function Document({ policy: { Arn, DefaultVersionId } }) {
  const { output, error } = useRead(operation('iam', 'GetPolicyVersion', { PolicyArn: Arn, VersionId: DefaultVersionId }))
  const [editing, setEditing] = useState(false)
  const text = output && pretty(output.PolicyVersion.Document)

  // The editor stays open while a colleague's new version is loading.
  const loaded = useRef({ before: '', version: '' })
  if (text) loaded.current = { before: text, version: DefaultVersionId }
  return html`
    <section class="block" aria-label="Permissions defined in this policy">
      <header>
        <h2>Permissions defined in this policy</h2>
        <${Button} why=${(typeOf(Arn) === 'AWS managed' && 'AWS manages this policy.') || (!text && 'Loading policy …')} onClick=${() => setEditing(true)}>Edit<//>
      </header>
      ${text ? html`<${Command} label="Copy policy">${text}<//>` : html`<${Problem} error=${error} />`}
      ${editing && html`<${EditPolicy} arn=${Arn} ...${loaded.current} onClose=${() => setEditing(false)} />`}
    </section>`
}

/**
 * EditPolicy saves a new version, and deletes the oldest one if there are too many.
 *
 * @param {{ arn: string, before: string, version: string, onClose: () => void }} props before is the text of the version
 */
function EditPolicy({ arn, before, version, onClose }) {
  const { output, error } = useRead(operation('iam', 'ListPolicyVersions', { PolicyArn: arn }))
  const edit = useEdit(before)
  const savedBy = (/** @type {Record<string, any>} */ { requestParameters }) => requestParameters?.policyDocument
  const oldest = output && output.Versions.length >= maxVersions && output.Versions.filter(version => !version.IsDefaultVersion).sort((a, b) => a.CreateDate.getTime() - b.CreateDate.getTime() || Number(a.VersionId.slice(1)) - Number(b.VersionId.slice(1)))[0]
  const operations = [
    ...(oldest ? [operation('iam', 'DeletePolicyVersion', { PolicyArn: arn, VersionId: oldest.VersionId })] : []),
    operation('iam', 'CreatePolicyVersion', { PolicyArn: arn, PolicyDocument: compact(edit.text), SetAsDefault: true }),
  ]
  const check = () => checkCurrent(operation('iam', 'GetPolicy', { PolicyArn: arn }), ({ Policy }) => Policy.DefaultVersionId === version)
  return html`
    <${ActionDialog} title="Edit policy" submit="Save changes" ...${{ operations, check }} changed=${edit.changed} why=${edit.why} onCancel=${onClose} onDone=${onClose}>
      <${Problem} error=${error} />
      <${StoredPolicyField} type="IDENTITY_POLICY" label="Policy" ...${{ edit, savedBy }} of=${arn} />
      <p>Changes apply to all attached entities. ${output && (oldest ? `The oldest version, ${oldest.VersionId}, will be deleted, because a policy can have at most ${maxVersions} versions.` : 'The current version remains available under Policy versions.')}</p>
    <//>`
}

/** Entities lists who has the policy. @param {Props} props */
function Entities({ policy: { Arn } }) {
  const usages = /** @type {const} */ ([['PermissionsPolicy', 'Permissions policy'], ['PermissionsBoundary', 'Permissions boundary']])
  const answers = useReads(usages.map(([PolicyUsageFilter]) => operation('iam', 'ListEntitiesForPolicy', { PolicyArn: Arn, PolicyUsageFilter })))
  const error = answers.find(answer => answer.error)?.error
  const rows = answers.every(({ output }) => output) ? answers.flatMap(({ output }, n) => [
    ...(output?.PolicyUsers ?? []).map(({ UserName }) => ({ name: UserName, type: 'User', at: href('users', UserName) })),
    ...(output?.PolicyRoles ?? []).map(({ RoleName }) => ({ name: RoleName, type: 'Role', at: href('roles', RoleName) })),
    ...(output?.PolicyGroups ?? []).map(({ GroupName }) => ({ name: GroupName, type: 'Group', at: href('groups', GroupName) })),
  ].map(row => ({ ...row, usage: usages[n][1] }))) : undefined
  /** @typedef {{ name: string, type: string, at: string, usage: string }} Entity */
  /** @type {import('../../kit/table.js').Column<Entity>[]} */
  const columns = [
    { name: 'Entity name', value: row => row.name, cell: row => html`<a href=${row.at}>${row.name}</a>` },
    { name: 'Entity type', value: row => row.type },
    { name: 'Used as', value: row => row.usage },
  ]
  return html`
    <${Problem} error=${error} />
    <${Table} title="Entities attached" level=${2} rows=${rows} id=${(/** @type {Entity} */ row) => `${row.type} ${row.name} ${row.usage}`} columns=${columns} empty="This policy is not in use. To attach it, open a user, group or role." />`
}

/** Versions lists the versions of the policy. @param {Props} props */
function Versions({ policy: { Arn } }) {
  const { output, error } = useRead(operation('iam', 'ListPolicyVersions', { PolicyArn: Arn }))
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const [open, setOpen] = useState(/** @type {'' | 'default' | 'delete'} */ (''))
  const chosen = output?.Versions.filter(version => selected.has(version.VersionId)) ?? []
  const [version] = chosen
  const why = (chosen.length !== 1 && 'Select one version first.') || (version.IsDefaultVersion && 'This is the default version.')
  const close = () => {
    setOpen('')
    setSelected(new Set())
  }
  /** @type {import('../../kit/table.js').Column<AWS.PolicyVersion>[]} */
  const columns = [
    { name: 'Version', value: one => one.VersionId, cell: one => html`${one.VersionId} ${one.IsDefaultVersion && '(Default)'}` },
    { name: 'Creation time', value: one => one.CreateDate.toISOString(), cell: one => html`<${Time} at=${one.CreateDate} />` },
  ]
  return html`
    <${Problem} error=${error} />
    <${Table} title="Policy versions" level=${2} rows=${output?.Versions} id=${(/** @type {AWS.PolicyVersion} */ one) => one.VersionId} ...${{ columns, selected }} onSelect=${setSelected}
      order=${{ column: 'Version', down: true }} empty=""
      actions=${html`<${Button} why=${why} onClick=${() => setOpen('delete')}>Delete<//><${Button} why=${why} onClick=${() => setOpen('default')}>Set as default<//>`} />
    ${open === 'default' && html`
      <${ActionDialog} title=${`Set ${version.VersionId} as default?`} submit="Set as default" operations=${[operation('iam', 'SetDefaultPolicyVersion', { PolicyArn: Arn, VersionId: version.VersionId })]} onCancel=${close} onDone=${close}>
        <p>This version takes effect for all attached entities within a second.</p>
        <${Grace} />
        <${VersionText} arn=${Arn} version=${version.VersionId} />
      <//>`}
    ${open === 'delete' && html`
      <${ActionDialog} title=${`Delete ${version.VersionId}?`} submit="Delete" operations=${[operation('iam', 'DeletePolicyVersion', { PolicyArn: Arn, VersionId: version.VersionId })]} onCancel=${close} onDone=${close}>
        <${VersionText} arn=${Arn} version=${version.VersionId} />
      <//>`}`
}

/** @param {{ arn: string, version: string }} props */
function VersionText({ arn, version }) {
  const { output, error } = useRead(operation('iam', 'GetPolicyVersion', { PolicyArn: arn, VersionId: version }))
  return output ? html`<${Command} label="Copy policy">${pretty(output.PolicyVersion.Document)}<//>` : html`<${Problem} error=${error} />`
}

/** @param {Props & { onClose: () => void }} props */
function DeletePolicy({ policy: { Arn, PolicyName }, onClose }) {
  const { output, error } = useRead(operation('iam', 'ListPolicyVersions', { PolicyArn: Arn }))
  const others = output?.Versions.filter(version => !version.IsDefaultVersion) ?? []
  const done = () => {
    onClose()
    notify(`${PolicyName} was deleted.`)
    go('policies')
  }
  return html`
    <${ActionDialog} title=${`Delete ${PolicyName}?`} submit="Delete" confirm=${PolicyName} why=${!output && 'Loading policy versions …'} onCancel=${onClose} onDone=${done}
      operations=${[...others.map(({ VersionId }) => operation('iam', 'DeletePolicyVersion', { PolicyArn: Arn, VersionId })), operation('iam', 'DeletePolicy', { PolicyArn: Arn })]}>
      <${Problem} error=${error} />
      <p>This permanently deletes the policy and all of its versions.</p>
    <//>`
}
