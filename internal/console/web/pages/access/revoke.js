// Ending the sessions of a role, a provider or a person.
import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { Grace } from '../../grace.js'
import { Button } from '../../kit/button.js'
import { TextField } from '../../kit/fields.js'
import { bare } from '../../kit/pasted.js'
import { Table } from '../../kit/table.js'
import { Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { notify } from '../../notices.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'

/** @typedef {AWS.Output<'keyward', 'ListRevokedPeople'>['People'][0]} RevokedPerson */

/** notifyRevoked reports what has ended, and which sessions may have been missed. @param {AWS.Output<'keyward', 'RevokeSessions'>} output @param {boolean} [ofPerson] */
export function notifyRevoked({ Sessions, Suspects, Spared, Unnamed, SourceIdentities, SilentNodes }, ofPerson = false) {
  const remarks = [
    ...SilentNodes,
    ofPerson && !Sessions && 'No active session matched this name. Compare the name that you entered with the user name in the event history.',
    Unnamed.length && `These users have sessions with no recorded email address. If one of these user names belongs to the person whose access you revoked, revoke that name too: ${Unnamed.join(' ')}`,
    Suspects && `${Suspects} of the revoked sessions may be unrelated to your request. They were revoked as a precaution, because their origin was not recorded.`,
    Spared && 'Other accounts have sessions of unknown origin that may be chained from the revoked sessions. Only administrators of those accounts or of the management account can revoke the remaining sessions.',
  ].filter(Boolean).join(' ')
  const names = SourceIdentities?.length ? `User name in the event history: ${SourceIdentities.join(' ')}.` : ''
  notify(`Sessions revoked: ${Sessions}.`, `${names} ${remarks}`.trim(), remarks ? 'atRisk' : 'well')
}

const WhatStays = () => html`<p>Access keys, grants and policies created during these sessions are not deleted.</p>`

/** RevokeSessions ends all sessions of a role or a provider. @param {{ name: string, of: { RoleName: string } | { ProviderId: string }, onClose: () => void }} props */
export const RevokeSessions = ({ name, of, onClose }) => html`
  <${ActionDialog} title=${`Revoke active sessions for ${name}?`} submit="Revoke sessions" confirm=${name} operations=${[operation('keyward', 'RevokeSessions', of)]}
    onCancel=${onClose} onDone=${(/** @type {any[]} */ [output]) => { onClose(); notifyRevoked(output) }}>
    <p>All active sessions are revoked within a second, including chained role sessions in any account. Your own session may be one of them.</p>
    <${Grace} />
    <p>
      ID tokens are accepted only if they are issued at least five minutes after the revocation.${' '}
      ${'RoleName' in of ? 'Users and other roles can assume the role again immediately.' : 'Refresh tokens must be revoked at the provider.'}
    </p>
    <${WhatStays} />
  <//>`

/** RevokedPeople lists the people who cannot sign in, and revokes and unblocks them. */
export function RevokedPeople() {
  const { output, error } = useRead(operation('keyward', 'ListRevokedPeople'))
  const [revoking, setRevoking] = useState(false)
  const [unblocking, setUnblocking] = useState('')
  /** @type {import('../../kit/table.js').Column<RevokedPerson>[]} */
  const columns = [
    { name: 'Person', value: ({ Person }) => Person },
    { name: 'Provider', value: ({ ProviderArn }) => ProviderArn?.split(':oidc-provider/')[1] ?? 'All' },
    { name: 'Since', value: row => row.Time.toISOString(), cell: row => html`<${Time} at=${row.Time} />` },
    { name: 'Action', cell: ({ Person }) => html`<${Button} onClick=${() => setUnblocking(Person)}>Unblock<//>` },
  ]
  return html`
    <${Problem} error=${error} />
    <${Table} title="Revoked people" level=${2} rows=${output?.People} id=${(/** @type {RevokedPerson} */ row) => `${row.Person} ${row.ProviderArn}`} columns=${columns}
      actions=${html`<${Button} onClick=${() => setRevoking(true)}>Revoke a person<//>`} empty="When someone leaves, revoke their access to end their sessions and block sign-in." />
    ${revoking && html`<${RevokePerson} onClose=${() => setRevoking(false)} />`}
    ${unblocking && html`<${Unblock} person=${unblocking} onClose=${() => setUnblocking('')} />`}`
}

/** @param {{ onClose: () => void }} props */
function RevokePerson({ onClose }) {
  const [name, setName] = useState('')
  return html`
    <${ActionDialog} title="Revoke a person" submit="Revoke" operations=${[operation('keyward', 'RevokeSessions', { Person: bare(name) })]} changed=${!!name}
      command=${bare(name) ? undefined : ''} onCancel=${onClose} onDone=${(/** @type {any[]} */ [output]) => { onClose(); notifyRevoked(output, true) }}>
      <${TextField} label="Person" hint="Email address, user name from the event history, or user ID at the provider. Not case-sensitive." value=${name} onInput=${setName}
        required maxlength=${512} autocomplete="off" />
      <p>The person's sessions, including chained role sessions, are revoked within a second. They cannot sign in until you unblock them. Disable their account at the provider, too.</p>
      <${Grace} />
      <${WhatStays} />
    <//>`
}

/** @param {{ person: string, onClose: () => void }} props */
function Unblock({ person, onClose }) {
  const done = (/** @type {any[]} */ [{ CutoffTime }]) => {
    onClose()
    notify(`${person} was unblocked.`, html`They can sign in after <${Time} at=${CutoffTime} />.`)
  }
  return html`
    <${ActionDialog} title=${`Unblock ${person}?`} submit="Unblock" operations=${[operation('keyward', 'ReadmitPerson', { Person: person })]} onCancel=${onClose} onDone=${done}>
      <p>Earlier sessions and ID tokens stay revoked. The person's refresh tokens from the provider will work again, so revoke any compromised tokens at the provider first.</p>
    <//>`
}
