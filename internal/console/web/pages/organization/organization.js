// The page of the installation's accounts and guardrails.
import { CommandFor } from '../../action.js'
import { Refusal } from '../../aws/client.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Menu } from '../../kit/menu.js'
import { Status } from '../../kit/status.js'
import { Table } from '../../kit/table.js'
import { missingAction, Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { AccountCommands } from './accounts.js'
import { Attach, Detach } from './attachments.js'
import { CreateGuardrail, DeleteGuardrail, EditGuardrail, ViewGuardrail } from './guardrails.js'
import { nameOf, types, useOrganization } from './read.js'

/** @typedef {import('./read.js').Guardrail} Guardrail @typedef {import('./read.js').Target} Target */

/** Organization shows the guardrails, and where they are attached. */
export function Organization() {
  const { guardrails, targets, complete, error } = useOrganization()
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const [open, setOpen] = useState({ dialog: '', id: '' })

  const close = () => setOpen({ dialog: '', id: '' })
  const view = (/** @type {Guardrail} */ { Id, Name }) => html`
    <button type="button" class="link" onClick=${() => setOpen({ dialog: 'View', id: Id })}>${Name}</button>`
  const guardrail = guardrails?.find(({ Id }) => Id === open.id)
  const Dialog = { View: ViewGuardrail, Edit: EditGuardrail, Attach, Detach, Delete: DeleteGuardrail }[open.dialog]

  const chosen = guardrails?.filter(({ Id }) => selected.has(Id)) ?? []
  const items = ['Edit', 'Attach', 'Detach', 'Delete'].map(text => ({
    text,
    why: (!complete && 'Not all guardrails have been loaded.') || (chosen.length === 1 ? whyNot(text, chosen[0]) : 'Select one guardrail first.'),
    onSelect: () => setOpen({ dialog: text, id: chosen[0].Id }),
  }))

  /** @type {import('../../kit/table.js').Column<Guardrail>[]} */
  const guardrailColumns = [
    { name: 'Name', value: row => row.Name, cell: view },
    { name: 'ID', value: row => row.Id },
    { name: 'Type', value: row => types[row.Type] },
    { name: 'Attached to', value: row => row.targets.map(nameOf), cell: row => attachedTo(row.targets) },
  ]

  return html`
    <h1 tabindex="-1">Accounts and guardrails</h1>
    <p>
      Service control policies (SCPs) limit what an account's users and roles can do. Resource control policies (RCPs)
      limit what anyone can do with its keys and roles. Guardrails on the root apply to every member account.
    </p>
    <${Unavailable} error=${error} />
    ${!complete && !error && html`<p aria-busy="true">Loading the guardrails …</p>`}
    ${guardrails && targets && html`
      <div class="organization">
        <${Table} title="Guardrails" level=${2} rows=${guardrails} id=${(/** @type {Guardrail} */ row) => row.Id}
          columns=${guardrailColumns} selected=${selected} onSelect=${setSelected} empty="" actions=${html`
            <${Menu} label="Guardrail actions" items=${items} />
            <${Button} primary onClick=${() => setOpen({ dialog: 'Create', id: '' })}>Create guardrail<//>`} />
        <${Table} title="Root and accounts" level=${2} rows=${targets} id=${(/** @type {Target} */ row) => row.Id}
          columns=${targetColumns(guardrails, view)} order=${{ column: '', down: false }} empty="" />
        <${AccountCommands} targets=${targets} />
      </div>
      ${Dialog && guardrail && html`<${Dialog} ...${{ guardrail, guardrails, targets }} onClose=${close} />`}
      ${open.dialog === 'Create' && html`<${CreateGuardrail} onClose=${close} />`}`}`
}

/** whyNot returns why an action is not available for a guardrail. @param {string} action @param {Guardrail} guardrail */
function whyNot(action, { AwsManaged, targets }) {
  if (AwsManaged && (action === 'Edit' || action === 'Delete')) return 'AWS manages this policy.'
  if (action === 'Detach' && !targets.length) return 'This guardrail is not attached.'
  return action === 'Delete' && targets.length > 0 && 'Detach the guardrail first.'
}

/** attachedTo summarizes the targets of a guardrail. @param {Target[]} targets */
function attachedTo(targets) {
  const accounts = targets.filter(({ isRoot }) => !isRoot)
  const names = accounts.length > 2 ? [`${accounts.length} accounts`] : accounts.map(({ Id, Name }) => Name || Id)
  return [...(accounts.length < targets.length ? ['Root'] : []), ...names].join(', ') || '-'
}

/**
 * @param {Guardrail[]} guardrails @param {(guardrail: Guardrail) => any} view
 * @returns {import('../../kit/table.js').Column<Target>[]}
 */
const targetColumns = (guardrails, view) => [
  {
    name: 'Name',
    value: row => row.Name,
    cell: row => (row.isManagement ? html`${row.Name || 'Management account'}<small>Exempt from guardrails</small>` : row.Name || '-'),
  },
  { name: 'ID', value: row => row.Id },
  {
    name: 'Status',
    value: row => row.status,
    cell: ({ status }) => status && html`<${Status} is=${status === 'Closed' ? 'cutOff' : 'well'}>${status}<//>`,
  },
  ...Object.entries(types).map(([type, name]) => {
    const of = (/** @type {Target} */ row) => guardrails.filter(one => one.Type === type && one.targets.includes(row))
    return {
      name: `${name}s`,
      value: (/** @type {Target} */ row) => of(row).map(({ Name }) => Name),
      cell: (/** @type {Target} */ row) => of(row).length > 0 && html`<div data-label=${`${name}s`}>${of(row).map(view)}</div>`,
    }
  }),
]

/** Unavailable explains why the organization cannot be shown. @param {{ error?: Error }} props */
function Unavailable({ error }) {
  const code = error instanceof Refusal && error.code
  if (code === 'AWSOrganizationsNotInUseException') {
    return html`
      <p>This installation is not an organization yet. To use guardrails, run this command:</p>
      <${CommandFor} operation=${operation('organizations', 'CreateOrganization')} />`
  }

  if (code === 'AccessDeniedException' && !missingAction(error)) {
    return html`<p class="needs" role="status">Only the management account can view accounts and guardrails.</p>`
  }
  return html`<${Problem} error=${error} />`
}
