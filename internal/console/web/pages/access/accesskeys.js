import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { Grace } from '../../grace.js'
import { Button } from '../../kit/button.js'
import { Id } from '../../kit/copy.js'
import { Dialog } from '../../kit/dialog.js'
import { Menu } from '../../kit/menu.js'
import { Notice } from '../../kit/notice.js'
import { Status } from '../../kit/status.js'
import { Table } from '../../kit/table.js'
import { Time, fromNow } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { Problem, Unread } from '../../problem.js'
import { machineTime, session } from '../../session.js'
import { html, useState } from '../../vendor/preact.js'
import { ShellLines } from './shell.js'

/** IAM's quota for a user. */
const maxKeys = 2

/** AccessKeys is the tab Security credentials of a user. @param {{ user: string }} props */
export function AccessKeys({ user }) {
  const { output, error } = useRead(operation('iam', 'ListAccessKeys', { UserName: user }))
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const [open, setOpen] = useState(/** @type {'' | 'create' | 'activate' | 'deactivate' | 'delete'} */ (''))
  const [created, setCreated] = useState(/** @type {{ AccessKeyId: string, SecretAccessKey: string } | null} */ (null))
  const keys = output?.AccessKeyMetadata
  const chosen = keys?.filter(key => selected.has(key.AccessKeyId)) ?? []
  const close = () => {
    setOpen('')
    setSelected(new Set())
  }
  const none = !chosen.length && 'Select an access key first.'
  const items = [
    { text: 'Activate', why: none || (chosen.every(key => key.Status === 'Active') && 'Already active.'), onSelect: () => setOpen('activate') },
    { text: 'Deactivate', why: none || (chosen.every(key => key.Status === 'Inactive') && 'Already inactive.'), onSelect: () => setOpen('deactivate') },
    { text: 'Delete', why: none || (chosen.some(key => key.Status === 'Active') && 'Deactivate the access key first, to check that it is no longer in use.'), onSelect: () => setOpen('delete') },
  ]
  /** @type {import('../../kit/table.js').Column<AWS.AccessKey>[]} */
  const columns = [
    { name: 'Access key ID', value: key => key.AccessKeyId, cell: key => html`<${Id}>${key.AccessKeyId}<//>` },
    { name: 'Status', value: key => key.Status, cell: key => html`<${Status} is=${key.Status === 'Active' ? 'well' : 'cutOff'}>${key.Status}<//>` },
    { name: 'Last used', cell: key => html`<${LastUsed} id=${key.AccessKeyId} />` },
    { name: 'Created', value: key => key.CreateDate.toISOString(), cell: key => html`<${Time} at=${key.CreateDate} />` },
  ]
  const change = (/** @type {AWS.AccessKey['Status']} */ Status) => chosen.map(({ AccessKeyId }) => operation('iam', 'UpdateAccessKey', { UserName: user, AccessKeyId, Status }))
  const what = chosen.length === 1 ? chosen[0].AccessKeyId : `${chosen.length} access keys`
  return html`
    <${Problem} error=${error} />
    <${Table} title="Access keys" level=${2} rows=${keys} id=${(/** @type {AWS.AccessKey} */ key) => key.AccessKeyId} ...${{ columns, selected }} onSelect=${setSelected}
      empty="No access keys. Applications and the AWS CLI use an access key to sign requests."
      actions=${html`
        <${Menu} label="Actions" items=${items} />
        <${Button} why=${(keys?.length ?? 0) >= maxKeys && `A user can have at most ${maxKeys} access keys. Delete one first.`} onClick=${() => setOpen('create')}>Create access key<//>`} />
    ${open === 'create' && html`
      <${ActionDialog} title=${`Create access key for ${user}`} submit="Create access key" operations=${[operation('iam', 'CreateAccessKey', { UserName: user })]} onCancel=${close}
        onDone=${(/** @type {any[]} */ [{ AccessKey }]) => { close(); setCreated(AccessKey) }}>
        <p>Anyone with this access key has the same permissions as ${user} until you deactivate the key.</p>
      <//>`}
    ${created && html`
      <${Dialog} title="Retrieve access keys" onClose=${() => setCreated(null)}>
        <form onSubmit=${(/** @type {Event} */ event) => { event.preventDefault(); setCreated(null) }}>
          <p>This is the only time that the secret access key can be viewed. To configure the AWS CLI, paste these lines into a shell. To sign in to the console, paste them into any field on the sign-in page.</p>
          <${ShellLines} accessKey=${created} />
          <footer><${Button} primary>Done<//></footer>
        </form>
      <//>`}
    ${open === 'activate' && html`
      <${ActionDialog} title=${`Activate ${what}?`} submit="Activate" operations=${change('Active')} onCancel=${close} onDone=${close}><p>An active access key can be used to sign requests.</p><//>`}
    ${open === 'deactivate' && html`
      <${ActionDialog} title=${`Deactivate ${what}?`} submit="Deactivate" operations=${change('Inactive')} onCancel=${close} onDone=${close}>
        <p>Requests signed with a deactivated access key are rejected within a second. You can reactivate the key later.</p>
        ${chosen.some(key => key.AccessKeyId === session?.credentials.accessKeyId) && html`
          <${Notice} is="atRisk" title="You are signed in with this access key">You will be signed out. To reactivate this key, you must sign in with other credentials.<//>`}
        <${Grace} />
        <ul>${chosen.map(key => html`<li><code>${key.AccessKeyId}</code>: <${LastUsed} id=${key.AccessKeyId} /></li>`)}</ul>
      <//>`}
    ${open === 'delete' && html`
      <${ActionDialog} title=${`Delete ${what}?`} submit="Delete" onCancel=${close} onDone=${close}
        operations=${chosen.map(({ AccessKeyId }) => operation('iam', 'DeleteAccessKey', { UserName: user, AccessKeyId }))}>
        <p>A deleted access key cannot be recovered.</p>
        <${Grace} />
      <//>`}`
}

/** LastUsed says when an access key was used last. @param {{ id: string }} props */
function LastUsed({ id }) {
  const { output, error } = useRead(operation('iam', 'GetAccessKeyLastUsed', { AccessKeyId: id }))
  if (!output) return error && html`<${Unread} error=${error} />`
  const { LastUsedDate, ServiceName } = output.AccessKeyLastUsed
  return LastUsedDate ? html`${fromNow(LastUsedDate, machineTime())}, <${Time} at=${LastUsedDate} /> (${ServiceName})` : 'Never used'
}
