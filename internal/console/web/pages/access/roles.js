import { ActionDialog } from '../../action.js'
import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Id } from '../../kit/copy.js'
import { TextField } from '../../kit/fields.js'
import { pretty } from '../../kit/json.js'
import { Table } from '../../kit/table.js'
import { Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { PolicyField } from '../../policies/field.js'
import { Problem } from '../../problem.js'
import { session } from '../../session.js'
import { html, useState } from '../../vendor/preact.js'
import { useAccessColumn } from './administrators.js'
import { compact, whyUnfinished } from './document.js'
import { on } from './policyowner.js'
import { PolicyPicker } from './policypicker.js'
import { textOf, Trusted, trustCovers, useTrusted } from './trusted.js'

/** Roles lists the IAM roles of the account. */
export function Roles() {
  const { output, error } = useRead(operation('iam', 'ListRoles'))
  const { trustedBy, error: unread } = useTrusted()
  const access = useAccessColumn()
  const [creating, setCreating] = useState(false)
  /** @type {import('../../kit/table.js').Column<AWS.Role>[]} */
  const columns = [
    { name: 'Role name', value: role => role.RoleName, cell: role => html`<a href=${href('roles', role.RoleName)}>${role.RoleName}</a>` },
    {
      name: 'Trusted entities', value: role => trustedBy?.(role.RoleName).map(textOf),
      cell: role => (trustedBy ? html`<${Trusted} entities=${trustedBy(role.RoleName)} />` : html`<span class="quiet">Not checked</span>`),
    },
    access.column,
    { name: 'Creation time', value: role => role.CreateDate.toISOString(), cell: role => html`<${Time} at=${role.CreateDate} />` },
    { name: 'ARN', value: role => role.Arn, cell: role => html`<${Id}>${role.Arn}<//>`, optional: true },
  ]
  return html`
    <${Problem} error=${error ?? unread ?? access.error} title=${error ? undefined : 'Some columns could not be loaded'} />
    <${Table} title="Roles" rows=${trustedBy || unread ? output?.Roles : undefined} id=${(/** @type {AWS.Role} */ role) => role.RoleName} columns=${columns}
      actions=${html`<${Button} primary onClick=${() => setCreating(true)}>Create role<//>`}
      empty="No roles. Users and applications assume a role to get temporary credentials." />
    ${!!output?.Roles.length && html`<small class="covers">${trustCovers}</small>${access.note}`}
    ${creating && html`<${CreateRole} onClose=${() => setCreating(false)} />`}`
}

/** @param {{ onClose: () => void }} props */
function CreateRole({ onClose }) {
  const first = pretty(JSON.stringify({
    Version: '2012-10-17', Statement: [{ Effect: 'Allow', Principal: { AWS: `arn:aws:iam::${session?.account}:root` }, Action: 'sts:AssumeRole' }],
  }))
  const [name, setName] = useState('')
  const [description, setDescription] = useState('')
  const [trust, setTrust] = useState(first)
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const operations = [
    operation('iam', 'CreateRole', { RoleName: name, AssumeRolePolicyDocument: compact(trust), Description: description || undefined }),
    ...[...selected].map(PolicyArn => on({ kind: 'Role', name }, 'Attach*Policy', { PolicyArn })),
  ]
  return html`
    <${ActionDialog} title="Create role" submit="Create role" operations=${operations} changed=${!!(name || description || selected.size) || trust !== first}
      why=${whyUnfinished(trust)} onCancel=${onClose} onDone=${() => { onClose(); go('roles', name) }}>
      <${TextField} label="Role name" value=${name} onInput=${setName} required maxlength=${64} pattern="[\\w+=,.@\\-]+" title="Letters, digits and +=,.@-_" autocomplete="off" />
      <${TextField} label="Description" value=${description} onInput=${setDescription} maxlength=${1000} />
      <${PolicyField} type="TRUST_POLICY" label="Trust policy" value=${trust} onInput=${setTrust} />
      <p>The trust policy specifies who can assume the role.${trust === first && html` This policy trusts users and roles in your account whose own policies allow <code>sts:AssumeRole</code>.`}</p>
      <${PolicyPicker} selected=${selected} onSelect=${setSelected} />
    <//>`
}
