import { ActionDialog } from '../../../action.js'
import { href } from '../../../address.js'
import { operation } from '../../../aws/operation.js'
import { Button } from '../../../kit/button.js'
import { CheckField, TextField } from '../../../kit/fields.js'
import { bare } from '../../../kit/pasted.js'
import { Table } from '../../../kit/table.js'
import { useRead } from '../../../live.js'
import { checkCurrent } from '../../../preflight.js'
import { Problem } from '../../../problem.js'
import { html, useState } from '../../../vendor/preact.js'
import { Actions } from '../accessactions.js'
import { KeyNames } from '../keynames.js'
import { PeoplePicker, peopleColumns } from '../people.js'
import { sids } from '../policy.js'
import { mayDelete, principalsOf, withDeletion, withPrincipals } from '../statements.js'

/** @typedef {import('../policy.js').Policy} Policy */
/** @typedef {{ metadata: AWS.KeyMetadata, policy: Policy }} Props */
/** What the server allows a principal, after all policies and grants; undefined while that is unknown. @typedef {(arn: string) => AWS.KeyAccess[] | undefined} AccessOf */

/**
 * A list of principals in a policy.
 *
 * @typedef {object} Part
 * @property {string} title
 * @property {string[]} sids the statements that have them
 * @property {string[]} rows
 * @property {string[]} kept further principals of these statements
 * @property {string} add the text of the button
 * @property {string} empty
 */

const account = /^(?:arn:[\w-]+:iam::)?(\d{12})(?::root)?$/

/** DefaultView shows the people in a key policy, and changes only the statements that concern them. @param {Props} props */
export function DefaultView({ metadata, policy }) {
  const users = principalsOf(policy, sids.users)
  const accounts = users.filter(arn => account.test(arn))
  const people = users.filter(arn => !account.test(arn))
  const use = [sids.users, sids.grants]
  const others = policy.Statement.filter(({ Sid = '' }) => !Object.values(sids).includes(Sid))
  const denying = others.some(({ Effect }) => Effect === 'Deny')
  const administrators = principalsOf(policy, sids.administrators)
  const PrincipalArns = [...administrators, ...users].filter(arn => arn.startsWith('arn:'))
  const { output, error } = useRead(PrincipalArns.length > 0 && operation('keyward', 'ListKeyAccess', { KeyId: metadata.KeyId, PrincipalArns }))
  /** @type {AccessOf} */
  const accessOf = arn => (PrincipalArns.includes(arn) ? output?.Principals.filter(row => row.PrincipalArn === arn) : undefined)
  /** @param {Part} part */
  const list = part => html`<${Principals} key=${part.title} ...${{ metadata, policy, part, accessOf }} />`
  return html`
    <p>
      These lists show the principals in the key policy. IAM policies and <a href=${href('keys', metadata.KeyId, 'access')}>grants</a> can give access to principals that are not listed.
      ${others.length > 0 && ` ${others.length === 1 ? 'One more statement is' : `${others.length} more statements are`} shown only in the policy view${denying ? ', including a Deny' : ''}.`}
    </p>
    <${Problem} error=${error} title="Allowed actions could not be loaded" />
    ${list({ title: 'Key administrators', sids: [sids.administrators], rows: administrators, kept: [], add: 'Add', empty: 'Key administrators manage the key. They can also give themselves permission to use it, by editing the key policy or creating a grant.' })}
    <${KeyDeletion} ...${{ metadata, policy, accessOf }} />
    ${list({ title: 'Key users', sids: use, rows: people, kept: accounts, add: 'Add', empty: 'Key users can use the key for cryptographic operations.' })}
    ${list({ title: 'Other AWS accounts', sids: use, rows: accounts, kept: people, add: 'Add another AWS account', empty: 'If you add an account, its administrators can allow its users and roles to use the key.' })}`
}

/** allowedColumn shows what principals may do in the end. @param {AccessOf} accessOf @returns {import('../../../kit/table.js').Column<string>} */
const allowedColumn = accessOf => ({
  name: 'Allowed actions',
  cell: arn => {
    const rows = accessOf(arn)
    if (!rows?.length) return rows ? html`<span class="denied">None</span>` : '-'
    return html`<${Actions} actions=${rows.flatMap(row => row.Actions)} conditional=${rows.some(row => row.Conditional)} />`
  },
})

/** @param {Props & { part: Part, accessOf: AccessOf }} props */
function Principals({ metadata, policy, part, accessOf }) {
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const [open, setOpen] = useState('')
  const { title, rows } = part
  const chosen = rows.filter(arn => selected.has(arn))
  const close = () => {
    setOpen('')
    setSelected(new Set())
  }
  const changed = (/** @type {string[]} */ next) => withPrincipals(policy, metadata, part.sids, [...part.kept, ...next])
  const naming = part.add === 'Add' ? peopleColumns : [{ name: 'AWS account', value: (/** @type {string} */ arn) => arn.replace(account, '$1') }]
  const columns = naming.toSpliced(1, 0, allowedColumn(accessOf))
  const Add = part.add === 'Add' ? AddPeople : AddAccount
  return html`
    <${Table} title=${title} level=${2} rows=${rows} id=${(/** @type {string} */ arn) => arn} ...${{ columns, selected, empty: part.empty }} onSelect=${setSelected}
      actions=${html`
        <${Button} why=${chosen.length ? '' : 'Select a principal first.'} onClick=${() => setOpen('remove')}>Remove<//>
        <${Button} onClick=${() => setOpen('add')}>${part.add}<//>`} />
    ${open === 'add' && html`<${Add} ...${{ title, rows, changed, metadata }} onClose=${close} />`}
    ${open === 'remove' && html`
      <${ChangePolicy} title=${`Remove from ${title.toLowerCase()}?`} submit="Remove" id=${metadata.KeyId} policy=${changed(rows.filter(arn => !selected.has(arn)))} onClose=${close}>
        <ul>${chosen.map(arn => html`<li><code>${arn}</code></li>`)}</ul>
        <p>Other statements, IAM policies and grants may still give these principals access.</p>
      <//>`}`
}

/**
 * ChangePolicy replaces the policy of a key with one that was derived from the policy that the page shows.
 *
 * @param {{ title: string, submit: string, id: string, policy: Policy, changed?: boolean, why?: string | false, onClose: () => void, children?: any }} props
 */
function ChangePolicy({ id, policy, onClose, children, ...rest }) {
  const read = operation('kms', 'GetKeyPolicy', { KeyId: id })
  const shown = useRead(read).output?.Policy
  const check = () => checkCurrent(read, ({ Policy }) => Policy === shown)

  return html`
    <${ActionDialog} ...${rest} operations=${[operation('kms', 'PutKeyPolicy', { KeyId: id, Policy: JSON.stringify(policy) })]}
      check=${check} onCancel=${onClose} onDone=${onClose}>
      <${KeyNames} ids=${[id]} />
      ${children}
    <//>`
}

/** @typedef {{ title: string, rows: string[], metadata: AWS.KeyMetadata, changed: (next: string[]) => Policy, onClose: () => void }} AddProps */

/** @param {AddProps} props */
function AddPeople({ title, rows, metadata, changed, onClose }) {
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  return html`
    <${ChangePolicy} title=${`Add ${title.toLowerCase()}`} submit="Add" id=${metadata.KeyId} policy=${changed([...rows, ...selected])} changed=${selected.size > 0}
      why=${selected.size ? '' : 'Select a user or role first.'} onClose=${onClose}>
      <${PeoplePicker} without=${rows} ...${{ selected }} onSelect=${setSelected} />
    <//>`
}

/** @param {AddProps} props */
function AddAccount({ rows, metadata, changed, onClose }) {
  const [id, setId] = useState('')
  const arn = metadata.Arn.replace(/^(arn:[\w-]+):.*/, `$1:iam::${id}:root`)
  return html`
    <${ChangePolicy} title="Add another AWS account" submit="Add" id=${metadata.KeyId} policy=${changed([...rows, arn])} changed=${id !== ''} onClose=${onClose}>
      <${TextField} label="AWS account ID" value=${id} onInput=${(/** @type {string} */ text) => setId(bare(text))} required pattern="\\d{12}" title="12 digits" inputmode="numeric" />
    <//>`
}

/** whoMayDelete says which of the key administrators the server lets schedule the deletion. @param {string[]} administrators @param {AccessOf} accessOf */
function whoMayDelete(administrators, accessOf) {
  if (!administrators.every(accessOf)) return ''
  const names = administrators.flatMap(arn => (accessOf(arn) ?? []).filter(row => row.Actions.includes('kms:ScheduleKeyDeletion'))
    .map(row => `${arn.split('/').pop()}${row.Conditional ? ' (subject to conditions)' : ''}`))
  return names.length ? `With all policies evaluated, ${names.join(', ')} can delete it.` : 'With all policies evaluated, none of them can delete it. However, anyone who can edit the key policy can grant permission to delete the key.'
}

/** @param {Props & { accessOf: AccessOf }} props */
function KeyDeletion({ metadata, policy, accessOf }) {
  const [editing, setEditing] = useState(false)
  const before = mayDelete(policy)
  const [allowed, setAllowed] = useState(before)
  const edit = () => {
    setAllowed(before)
    setEditing(true)
  }
  const administrators = principalsOf(policy, sids.administrators)
  const none = !administrators.length
  return html`
    <section class="inner" aria-label="Key deletion">
      <header><h2>Key deletion</h2><${Button} why=${none && 'Add a key administrator first.'} onClick=${edit}>Edit<//></header>
      <p>${none ? 'The key policy does not specify any key administrators.' : `The statement for key administrators ${before ? 'lets' : 'does not let'} them delete this key. ${whoMayDelete(administrators, accessOf)}`}</p>
      ${editing && html`
        <${ChangePolicy} title="Key deletion" submit="Save changes" id=${metadata.KeyId} policy=${withDeletion(policy, allowed)} changed=${allowed !== before}
          why=${allowed === before && 'No changes to save.'} onClose=${() => setEditing(false)}>
          <${CheckField} label="Allow key administrators to delete this key." checked=${allowed} onInput=${setAllowed} />
        <//>`}
    </section>`
}
