import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { Grace } from '../../grace.js'
import { Button } from '../../kit/button.js'
import { Table } from '../../kit/table.js'
import { Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { userName } from '../../session.js'
import { html, useState } from '../../vendor/preact.js'
import { Principal } from '../access/principal.js'
import { CreateGrant } from './accessgrant.js'
import { KeyNames } from './keynames.js'

/** @typedef {AWS.Output<'kms', 'ListGrants'>['Grants'][0]} Grant */

/** granteeOf returns the ARN of a grant's grantee, or the name of a service. @param {Grant} grant */
const granteeOf = grant => grant.GranteePrincipal ?? grant.GranteeServicePrincipal

/** constraintOf returns what a grant requires of calls. @param {Grant} grant */
function constraintOf({ Constraints }) {
  const { EncryptionContextEquals: equals, EncryptionContextSubset: subset, SourceArn: source } = Constraints ?? {}
  const all = [equals && `Encryption context is ${JSON.stringify(equals)}`, subset && `Encryption context contains ${JSON.stringify(subset)}`, source && `Source ARN is ${source}`]
  return all.filter(Boolean).join('. ') || '-'
}

/** Grants lists the grants of a key. @param {import('./key.js').KeyProps} props */
export function Grants({ metadata }) {
  const { KeyId } = metadata
  const { output, first, error } = useRead(operation('kms', 'ListGrants', { KeyId }))
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const [open, setOpen] = useState(/** @type {'' | 'create' | 'RevokeGrant' | 'RetireGrant'} */ (''))
  const grants = (output ?? first)?.Grants
  const chosen = grants?.filter(grant => selected.has(grant.GrantId)) ?? []
  const close = () => {
    setOpen('')
    setSelected(new Set())
  }
  /** @type {import('../../kit/table.js').Column<Grant>[]} */
  const columns = [
    { name: 'Grantee principal', value: grant => userName(granteeOf(grant)), cell: grant => html`<${Principal} arn=${granteeOf(grant)} />` },
    { name: 'Operations', value: grant => grant.Operations, cell: grant => html`<span class="prose">${grant.Operations.join(', ')}</span>` },
    { name: 'Constraints', value: constraintOf, cell: grant => html`<span class="prose">${constraintOf(grant)}</span>` },
    { name: 'Name', value: grant => grant.Name || '-', optional: true },
    { name: 'Grant ID', value: grant => grant.GrantId, cell: grant => html`<code title=${grant.GrantId}>${grant.GrantId.slice(0, 12)}…</code>` },
    { name: 'Creation date', value: grant => grant.CreationDate.toISOString(), cell: grant => html`<${Time} at=${grant.CreationDate} />` },
  ]
  const none = !chosen.length && 'Select a grant first.'
  const verb = open === 'RetireGrant' ? 'Retire' : 'Revoke'
  return html`
    <${Problem} error=${error} />
    <${Table} title="Grants" level=${2} rows=${grants} id=${(/** @type {Grant} */ grant) => grant.GrantId} ...${{ columns, selected }} onSelect=${setSelected}
      empty="A grant lets one principal use this key, unless a policy denies access."
      actions=${html`
        <${Button} why=${none} onClick=${() => setOpen('RetireGrant')}>Retire<//>
        <${Button} why=${none} onClick=${() => setOpen('RevokeGrant')}>Revoke<//>
        <${Button} onClick=${() => setOpen('create')}>Create grant<//>`} />
    ${open === 'create' && html`<${CreateGrant} metadata=${metadata} onClose=${close} />`}
    ${(open === 'RevokeGrant' || open === 'RetireGrant') && html`
      <${ActionDialog} title=${`${verb} ${chosen.length === 1 ? 'this grant' : `${chosen.length} grants`}?`} submit=${verb} onCancel=${close} onDone=${close}
        operations=${chosen.map(({ GrantId }) => operation('kms', open, { KeyId: metadata.Arn, GrantId }))}>
        <${KeyNames} ids=${[metadata.KeyId]} />
        <ul>${chosen.map(grant => html`<li><strong>${userName(granteeOf(grant))}</strong>: ${grant.Operations.join(', ')}</li>`)}</ul>
        <p>${open === 'RetireGrant' ? 'Retire a grant when you have finished using it. ' : 'Revoke a grant to withdraw the permissions that it gives. '}The change takes effect within a second. Policies and other grants may still allow the same operations.</p>
        <${Grace} />
      <//>`}`
}
