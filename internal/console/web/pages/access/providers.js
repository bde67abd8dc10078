import { ActionDialog } from '../../action.js'
import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { quote } from '../../command.js'
import { Button } from '../../kit/button.js'
import { Command, Id } from '../../kit/copy.js'
import { CheckField } from '../../kit/fields.js'
import { Table } from '../../kit/table.js'
import { Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { notify } from '../../notices.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { admissions } from './admission.js'
import { MissingUrl } from './missingurl.js'
import { notifyRevoked, RevokedPeople, RevokeSessions } from './revoke.js'
import { useTrusted } from './trusted.js'

/** @typedef {import('./admission.js').Admission} Admission */

/** Providers shows the account's OpenID Connect providers, and how to add one. */
export function Providers() {
  const { output, error } = useRead(operation('iam', 'ListOpenIDConnectProviders'))
  const [removing, setRemoving] = useState(/** @type {{ arn: string, name: string } | null} */ (null))
  const all = output?.OpenIDConnectProviderList
  return html`
    <header class="title"><h1 tabindex="-1">Identity providers</h1></header>
    <${Problem} error=${error} />
    ${all?.length === 0 && html`<p>Add your company's identity provider so that users can sign in without access keys. Their group memberships determine which roles they can assume.</p>`}
    ${all?.map(({ Arn }) => html`<${Provider} key=${Arn} arn=${Arn} onRemove=${(/** @type {string} */ name) => setRemoving({ arn: Arn, name })} />`)}
    ${all?.length ? html`<${RevokedPeople} />` : null}
    ${all && html`<${HowToAdd} />`}
    ${removing && html`<${Remove} ...${removing} onClose=${() => setRemoving(null)} />`}`
}

/** @type {import('../../kit/table.js').Column<Admission>[]} */
const columns = [
  {
    name: 'Group', value: ({ group }) => group,
    cell: ({ group, conditions }) => html`
      <span class="prose">
        ${group === undefined ? html`<em>${conditions.length ? 'No group required' : 'Everybody'}</em>` : html`<bdi>${group}</bdi>`}
        ${conditions.length > 0 && html`<br /><small>Depends on ${conditions.join(', ')}</small>`}
      </span>`,
  },
  { name: 'Role', value: ({ role }) => role.RoleName, cell: ({ role }) => html`<a href=${href('roles', role.RoleName)}>${role.RoleName}</a>` },
]

/** idOf returns a provider's issuer without its scheme. @param {string} arn */
const idOf = arn => arn.slice(arn.indexOf('/') + 1)

/** Provider shows a provider, its settings for sign-in, and the roles that trust it. @param {{ arn: string, onRemove: (name: string) => void }} props */
function Provider({ arn, onRemove }) {
  const { output, error } = useRead(operation('iam', 'GetOpenIDConnectProvider', { OpenIDConnectProviderArn: arn }))
  const roles = useRead(operation('iam', 'ListRoles'))
  const { trustedBy, error: unread } = useTrusted()
  const clients = useRead(operation('keyward', 'ListSignInClients'))
  const offered = useRead(operation('keyward', 'ListSignInProviders'))
  const [revoking, setRevoking] = useState(false)
  if (!output || (!clients.output && !clients.error)) return html`<${Problem} error=${error} />`
  const setting = (/** @type {string} */ name) => output.Tags.find(({ Key }) => Key === `keyward:sign-in/${name}`)?.Value
  const name = setting('name') || output.Url
  const client = clients.output?.Clients.find(({ ProviderId }) => ProviderId === idOf(arn))
  const direct = !client && output.ClientIDList.includes(setting('client-id') ?? '')
  const withoutUrl = direct && offered.output?.Providers.find(({ Id }) => Id === idOf(arn))
  const users = client ? `Users who sign in through ${client.Url}` : direct ? 'Only callers that present tokens from this provider' : clients.error ? 'Unknown' : 'Workloads with tokens from this provider'
  const rows = roles.output && trustedBy && admissions(roles.output.Roles, trustedBy, arn, setting('groups-claim') || 'groups')
  return html`
    <section class="block" aria-label=${name}>
      <header>
        <h2>${name}</h2>
        <div class="actions"><${Button} onClick=${() => setRevoking(true)}>Revoke sessions<//><${Button} onClick=${() => onRemove(name)}>Remove<//></div>
      </header>
      <dl class="facts">
        <div><dt>Issuer</dt><dd>${output.Url}</dd></div>
        <div><dt>Client ID</dt><dd>${output.ClientIDList.join(', ') || '-'}${client && html`<br /><small>${client.HasSecret ? 'With' : 'Without'} a client secret</small>`}</dd></div>
        <div><dt>Used by</dt><dd>${users}</dd></div>
        <div><dt>Creation time</dt><dd><${Time} at=${output.CreateDate} /></dd></div>
        ${client && html`<div class="wide"><dt>Redirect URI</dt><dd><${Id}>${client.RedirectUri}<//></dd></div>`}
      </dl>
      ${withoutUrl && html`<${MissingUrl} provider=${withoutUrl} />`}
      <${Problem} error=${roles.error ?? unread ?? clients.error} />
      <${Table} title=${`Roles for ${name}`} level=${2} rows=${rows} id=${(/** @type {Admission} */ row) => String(rows?.indexOf(row))} columns=${columns}
        empty="No role trusts this provider, so nobody can sign in with it." />
      ${revoking && html`<${RevokeSessions} name=${name} of=${{ ProviderId: idOf(arn) }} onClose=${() => setRevoking(false)} />`}
    </section>`
}

const example = [
  `keyward admin sign-in add --name Example --url ${quote(location.origin)}`,
  '--issuer https://login.example.com --client-id keyward --client-secret-file secret.txt',
  '--group auditors=Auditor --policy Auditor=ReadOnlyAccess',
].join(' \\\n  ')

const HowToAdd = () => html`
  <section class="block" aria-label="Add a provider">
    <h2>Add a provider, or map a group to a role</h2>
    <p>1. At the provider, create a web application client that allows the authorization code and refresh token grants. Save the client secret in a file.</p>
    <p>2. Run this command with your own values. <code>--url</code> is the URL that users use to reach keyward. The command creates any roles that do not exist yet. To map more groups, run it again.</p>
    <${Command}>${example}<//>
    <p>3. At the provider, register the redirect URI that the command prints.</p>
  </section>`

/** @param {{ arn: string, name: string, onClose: () => void }} props */
function Remove({ arn, name, onClose }) {
  const [revoke, setRevoke] = useState(false)
  const operations = [
    operation('iam', 'DeleteOpenIDConnectProvider', { OpenIDConnectProviderArn: arn }),
    ...(revoke ? [operation('keyward', 'RevokeSessions', { ProviderId: idOf(arn), Removed: true })] : []), // last, because it may end the reader's session
  ]
  const done = (/** @type {any[]} */ [, revoked]) => {
    onClose()
    notify(`${name} was removed.`)
    if (revoked) notifyRevoked(revoked)
  }
  return html`
    <${ActionDialog} title=${`Remove ${name}?`} submit="Remove" confirm=${name} onCancel=${onClose} onDone=${done} operations=${operations}>
      <p>Users and workloads will no longer be able to sign in with this provider. Make sure that an administrator can still sign in with an access key.</p>
      <p>Roles and their trust policies are kept. If you add the same issuer again, its users can assume those roles again. To also remove the group-to-role mappings, run <code>keyward admin sign-in remove --issuer ${quote(`https://${idOf(arn)}`)}</code> instead.</p>
      <${CheckField} label="Also revoke active sessions" hint="If you do not revoke them, active sessions remain valid and can still assume roles." checked=${revoke} onInput=${setRevoke} />
    <//>`
}
