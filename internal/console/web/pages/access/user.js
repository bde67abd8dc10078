import { ActionDialog } from '../../action.js'
import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Grace } from '../../grace.js'
import { Button } from '../../kit/button.js'
import { Id } from '../../kit/copy.js'
import { Dialog } from '../../kit/dialog.js'
import { Tabs } from '../../kit/tabs.js'
import { Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { notify } from '../../notices.js'
import { Problem } from '../../problem.js'
import { session } from '../../session.js'
import { html, useState } from '../../vendor/preact.js'
import { AccessKeys } from './accesskeys.js'
import { EntityHistory } from './history.js'
import { KeysAtRisk, useKeysAtRisk } from './lockedkeys.js'
import { Boundary, Permissions, removal, usePolicies } from './permissions.js'
import { WayToPower } from './way.js'

/** User is the page of an IAM user. @param {{ id: string, tab?: string }} props the id is the user's name */
export function User({ id, tab }) {
  const { output, error } = useRead(operation('iam', 'GetUser', { UserName: id }))
  const [deleting, setDeleting] = useState(false)
  if (!output) return html`<${Problem} error=${error} />`
  const { Arn, CreateDate, PermissionsBoundary } = output.User
  const credentials = tab === 'security-credentials'
  return html`
    <header class="title"><h1 tabindex="-1">${id}</h1><div class="actions"><${Button} onClick=${() => setDeleting(true)}>Delete<//></div></header>
    <${Problem} error=${error} />
    <div class="columns even">
      <div>
        <section class="block" aria-label="Summary">
          <h2>Summary</h2>
          <dl class="facts">
            <div><dt>Creation time</dt><dd><${Time} at=${CreateDate} /></dd></div>
            <${Boundary} of=${PermissionsBoundary} />
            <div class="wide"><dt>ARN</dt><dd><${Id}>${Arn}<//></dd></div>
          </dl>
        </section>
        <${WayToPower} arn=${Arn} />
      </div>
      <${EntityHistory} arn=${Arn} />
    </div>
    <${Tabs} label="Details" tabs=${[
      { text: 'Permissions', href: href('users', id, 'permissions'), current: !credentials },
      { text: 'Security credentials', href: href('users', id, 'security-credentials'), current: credentials },
    ]} />
    ${credentials ? html`<${AccessKeys} user=${id} />` : html`<${Permissions} owner=${{ kind: 'User', name: id }} />`}
    ${deleting && html`<${DeleteUser} name=${id} arn=${Arn} onClose=${() => setDeleting(false)} />`}`
}

/** DeleteUser removes what IAM wants to be removed first, and then the user. @param {{ name: string, arn: string, onClose: () => void }} props */
function DeleteUser({ name, arn, onClose }) {
  const atRisk = useKeysAtRisk(arn)
  const owner = { kind: /** @type {const} */ ('User'), name }
  const { policies, groups, error } = usePolicies(owner)
  const keys = useRead(operation('iam', 'ListAccessKeys', { UserName: name }))
  const operations = [
    ...(keys.output?.AccessKeyMetadata ?? []).map(({ AccessKeyId }) => operation('iam', 'DeleteAccessKey', { UserName: name, AccessKeyId })),
    ...groups.map(GroupName => operation('iam', 'RemoveUserFromGroup', { UserName: name, GroupName })),
    ...(policies ?? []).filter(policy => policy.owner.kind === 'User').map(removal),
    operation('iam', 'DeleteUser', { UserName: name }),
  ]
  const done = () => {
    onClose()
    notify(`${name} was deleted.`)
    go('users')
  }
  if (keys.output?.AccessKeyMetadata.some(({ AccessKeyId }) => AccessKeyId === session?.credentials.accessKeyId)) {
    return html`
      <${Dialog} title=${`Cannot delete ${name}`} onClose=${onClose}>
        <p>You are signed in as this user. Sign in as another administrator to delete it.</p>
      <//>`
  }

  return html`
    <${ActionDialog} title=${`Delete ${name}?`} submit="Delete" confirm=${name} operations=${operations} why=${!policies || !keys.output ? 'Loading access keys and policies …' : atRisk.why} onCancel=${onClose} onDone=${done}>
      <${Problem} error=${error ?? keys.error} />
      <${KeysAtRisk} name=${name} atRisk=${atRisk} />
      <p>The user's access keys and inline policies are also deleted. A new user with the same name does not inherit
        this user's permissions from key policies and grants.</p>
      <${Grace} />
    <//>`
}
