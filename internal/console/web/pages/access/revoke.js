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
    ofPerson && !Sessions && 'No open session had this name. Compare it with the name in the event history.',
    Unnamed.length && `These people have sessions without a known address. If one is the same person, revoke that name too: ${Unnamed.join(' ')}`,
    Suspects && `${Suspects} of them may have had another origin, which keyward 0.4.0 did not record.`,
    Spared && 'Other accounts have sessions of keyward 0.4.0 that may be chained to these. Only their administrators and those of the first account can end them.',
  ].filter(Boolean).join(' ')
  const names = SourceIdentities?.length ? `The person's name in the event history: ${SourceIdentities.join(' ')}.` : ''
  notify(`Sessions ended: ${Sessions}.`, `${names} ${remarks}`.trim(), remarks ? 'atRisk' : 'well')
}

const WhatStays = () => html`<p>Access keys, grants and policies that the sessions have created stay.</p>`

/** RevokeSessions ends all sessions of a role or a provider. @param {{ name: string, of: { RoleName: string } | { ProviderId: string }, onClose: () => void }} props */
export const RevokeSessions = ({ name, of, onClose }) => html`
  <${ActionDialog} title=${`Revoke the sessions of ${name}?`} submit="Revoke sessions" confirm=${name} operations=${[operation('keyward', 'RevokeSessions', of)]}
    onCancel=${onClose} onDone=${(/** @type {any[]} */ [output]) => { onClose(); notifyRevoked(output) }}>
    <p>All its sessions end within a second, and so do the sessions that they have opened, also in other accounts. Yours may be among them.</p>
    <${Grace} />
    <p>
      ID tokens work with it again if they are issued five minutes later.${' '}
      ${'RoleName' in of ? 'Users and other roles can assume it again at once.' : 'Only the provider can end its refresh tokens.'}
    </p>
    <${WhatStays} />
  <//>`

/** RevokedPeople lists the people who cannot sign in, and revokes and readmits them. */
export function RevokedPeople() {
  const { output, error } = useRead(operation('keyward', 'ListRevokedPeople'))
  const [revoking, setRevoking] = useState(false)
  const [readmitting, setReadmitting] = useState('')
  /** @type {import('../../kit/table.js').Column<RevokedPerson>[]} */
  const columns = [
    { name: 'Person', value: ({ Person }) => Person },
    { name: 'Provider', value: ({ ProviderArn }) => ProviderArn?.split(':oidc-provider/')[1] ?? 'All' },
    { name: 'Since', value: row => row.Time.toISOString(), cell: row => html`<${Time} at=${row.Time} />` },
    { name: 'Action', cell: ({ Person }) => html`<${Button} onClick=${() => setReadmitting(Person)}>Readmit<//>` },
  ]
  return html`
    <${Problem} error=${error} />
    <${Table} title="Revoked people" level=${2} rows=${output?.People} id=${(/** @type {RevokedPerson} */ row) => `${row.Person} ${row.ProviderArn}`} columns=${columns}
      actions=${html`<${Button} onClick=${() => setRevoking(true)}>Revoke a person<//>`} empty="When somebody leaves, revoke them to end their sessions." />
    ${revoking && html`<${RevokePerson} onClose=${() => setRevoking(false)} />`}
    ${readmitting && html`<${Readmit} person=${readmitting} onClose=${() => setReadmitting('')} />`}`
}

/** @param {{ onClose: () => void }} props */
function RevokePerson({ onClose }) {
  const [name, setName] = useState('')
  return html`
    <${ActionDialog} title="Revoke a person" submit="Revoke" operations=${[operation('keyward', 'RevokeSessions', { Person: bare(name) })]} changed=${!!name}
      onCancel=${onClose} onDone=${(/** @type {any[]} */ [output]) => { onClose(); notifyRevoked(output, true) }}>
      <${TextField} label="Person" hint="The address, the name in the event history, or the provider's ID. Capitals do not matter." value=${name} onInput=${setName}
        required maxlength=${512} autocomplete="off" />
      <p>The person's sessions end within a second, also chained ones. They cannot sign in until you readmit them. Disable their account at the provider, too.</p>
      <${Grace} />
      <${WhatStays} />
    <//>`
}

/** @param {{ person: string, onClose: () => void }} props */
function Readmit({ person, onClose }) {
  const done = (/** @type {any[]} */ [{ CutoffTime }]) => {
    onClose()
    notify(`${person} was readmitted.`, html`They can sign in after <${Time} at=${CutoffTime} />.`)
  }
  return html`
    <${ActionDialog} title=${`Readmit ${person}?`} submit="Readmit" operations=${[operation('keyward', 'ReadmitPerson', { Person: person })]} onCancel=${onClose} onDone=${done}>
      <p>Earlier sessions and ID tokens stay revoked. Refresh tokens work again, so end stolen ones at the provider first.</p>
    <//>`
}
