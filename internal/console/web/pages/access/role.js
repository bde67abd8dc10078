import { ActionDialog } from '../../action.js'
import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Grace } from '../../grace.js'
import { Button } from '../../kit/button.js'
import { Command, Id } from '../../kit/copy.js'
import { pretty } from '../../kit/json.js'
import { Notice } from '../../kit/notice.js'
import { Tabs } from '../../kit/tabs.js'
import { Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { notify } from '../../notices.js'
import { StoredPolicyField, useEdit } from '../../policies/edit.js'
import { useFindings } from '../../policies/field.js'
import { checkCurrent } from '../../preflight.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { compact } from './document.js'
import { EntityHistory } from './history.js'
import { KeysAtRisk, useKeysAtRisk } from './lockedkeys.js'
import { Boundary, Permissions, removal, usePolicies } from './permissions.js'
import { RevokeSessions } from './revoke.js'
import { Trusted, trustCovers, useTrusted } from './trusted.js'
import { WayToPower } from './way.js'

/** Role is the page of an IAM role. @param {{ id: string, tab?: string }} props the id is the role's name */
export function Role({ id, tab }) {
  const { output, error } = useRead(operation('iam', 'GetRole', { RoleName: id }))
  const [deleting, setDeleting] = useState(false)
  const [revoking, setRevoking] = useState(false)
  if (!output) return html`<${Problem} error=${error} />`
  const { Arn, RoleName, CreateDate, Description, MaxSessionDuration, AssumeRolePolicyDocument, PermissionsBoundary } = output.Role
  const trust = tab === 'trust-relationships'
  return html`
    <header class="title">
      <h1 tabindex="-1">${id}</h1>
      <div class="actions"><${Button} onClick=${() => setRevoking(true)}>Revoke sessions<//><${Button} onClick=${() => setDeleting(true)}>Delete<//></div>
    </header>
    <${Problem} error=${error} />
    <${OpenToStrangers} policy=${AssumeRolePolicyDocument} />
    <div class="columns even">
      <div>
        <section class="block" aria-label="Summary">
          <h2>Summary</h2>
          <dl class="facts">
            <div><dt>Creation time</dt><dd><${Time} at=${CreateDate} /></dd></div>
            <div><dt>Maximum session duration</dt><dd>${MaxSessionDuration / 60} minutes</dd></div>
            <${Boundary} of=${PermissionsBoundary} />
            <div class="wide"><dt>ARN</dt><dd><${Id}>${Arn}<//></dd></div>
            <div class="wide"><dt>Description</dt><dd>${Description || '-'}</dd></div>
          </dl>
        </section>
        <${WayToPower} arn=${Arn} />
      </div>
      <${EntityHistory} arn=${Arn} />
    </div>
    <${Tabs} label="Details" tabs=${[
      { text: 'Permissions', href: href('roles', id, 'permissions'), current: !trust },
      { text: 'Trust relationships', href: href('roles', id, 'trust-relationships'), current: trust },
    ]} />
    ${trust ? html`<${Trust} name=${RoleName} policy=${pretty(AssumeRolePolicyDocument)} />` : html`<${Permissions} owner=${{ kind: 'Role', name: id }} />`}
    ${revoking && html`<${RevokeSessions} name=${id} of=${{ RoleName: id }} onClose=${() => setRevoking(false)} />`}
    ${deleting && html`<${DeleteRole} name=${id} arn=${Arn} onClose=${() => setDeleting(false)} />`}`
}

/** OpenToStrangers warns of a trust policy that admits other customers of a shared identity provider. @param {{ policy: string }} props */
function OpenToStrangers({ policy }) {
  const findings = useFindings('TRUST_POLICY', policy).filter(({ Element }) => Element?.includes(':oidc-provider/'))
  return findings.length > 0 && html`
    <${Notice} is="atRisk" title="Users outside your organization may be able to assume this role">
      ${findings.map(({ Statement, Text }) => html`<div>Statement ${Statement}: ${Text}</div>`)}
    <//>`
}

/** @param {{ name: string, policy: string }} props */
function Trust({ name, policy }) {
  const [editing, setEditing] = useState(false)
  const { trustedBy, error } = useTrusted()
  return html`
    <section class="block" aria-label="Trusted entities">
      <header><h2>Trusted entities</h2><${Button} onClick=${() => setEditing(true)}>Edit trust policy<//></header>
      <${Problem} error=${error} title="The trust policy could not be evaluated" />
      ${trustedBy && html`<div><${Trusted} entities=${trustedBy(name)} /></div><small class="covers">${trustCovers}</small>`}
      <${Command} label="Copy policy">${policy}<//>
      ${editing && html`<${EditTrust} ...${{ name, policy }} onClose=${() => setEditing(false)} />`}
    </section>`
}

/** @param {{ name: string, policy: string, onClose: () => void }} props */
function EditTrust({ name, policy, onClose }) {
  const edit = useEdit(policy)
  const savedBy = (/** @type {Record<string, any>} */ { requestParameters: given }) => (given?.roleName === name && (given.assumeRolePolicyDocument ?? given.policyDocument)) || undefined
  const check = () => checkCurrent(operation('iam', 'GetRole', { RoleName: name }), ({ Role }) => edit.isShown(Role.AssumeRolePolicyDocument))
  return html`
    <${ActionDialog} title="Edit trust policy" submit="Update policy" operations=${[operation('iam', 'UpdateAssumeRolePolicy', { RoleName: name, PolicyDocument: compact(edit.text) })]}
      check=${check} changed=${edit.changed} why=${edit.why} onCancel=${onClose} onDone=${onClose}>
      <${StoredPolicyField} type="TRUST_POLICY" label="Trust policy" ...${{ edit, savedBy }} of=${name} />
    <//>`
}

/** @param {{ name: string, arn: string, onClose: () => void }} props */
function DeleteRole({ name, arn, onClose }) {
  const atRisk = useKeysAtRisk(arn)
  const { policies, error } = usePolicies({ kind: 'Role', name })
  const done = () => {
    onClose()
    notify(`${name} was deleted.`)
    go('roles')
  }
  return html`
    <${ActionDialog} title=${`Delete ${name}?`} submit="Delete" confirm=${name} operations=${[...(policies ?? []).map(removal), operation('iam', 'DeleteRole', { RoleName: name })]}
      why=${policies ? atRisk.why : 'Loading role policies …'} onCancel=${onClose} onDone=${done}>
      <${Problem} error=${error} />
      <${KeysAtRisk} name=${name} atRisk=${atRisk} />
      <p>The role's active sessions are revoked within a second, and its inline policies are deleted.</p>
      <${Grace} />
      <p>If this role was used to assume other roles, those chained sessions remain valid. To end them too, revoke this role's sessions before you delete the role.</p>
    <//>`
}
