import { ActionDialog } from '../../action.js'
import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Id } from '../../kit/copy.js'
import { SelectField, TextField } from '../../kit/fields.js'
import { bare } from '../../kit/pasted.js'
import { Status } from '../../kit/status.js'
import { Table } from '../../kit/table.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { History } from '../events/history.js'
import { Faults } from './faults.js'
import { directionOf, portText, protocolText, trafficText, useTraffic } from './rules.js'

/** The last entry denies what no other allows. It cannot be changed. */
const lastNumber = 32767

/** NetworkAcl is the page of a network ACL. @param {{ id: string }} props */
export function NetworkAcl({ id }) {
  const { output, error } = useRead(operation('ec2', 'DescribeNetworkAcls'))
  const acl = output?.NetworkAcls.find(one => one.NetworkAclId === id)
  return html`
    <h1 tabindex="-1">${id}</h1>
    <${Problem} error=${error} />
    ${output && !acl && html`<p>There is no network ACL ${id} in this Region.</p>`}
    ${acl && html`
      <${Faults} of=${[id]} />
      <div class="columns even">
        <dl class="details">
          <div><dt>VPC ID</dt><dd><${Id} href=${href('network', acl.VpcId)}>${acl.VpcId}<//></dd></div>
          <div class="wide"><dt>Subnet associations</dt>
            ${acl.Associations.length ? acl.Associations.map(({ SubnetId }) => html`<dd><${Id} href=${href('network', SubnetId)}>${SubnetId}<//></dd>`) : html`<dd>None. This network ACL has no effect.</dd>`}
          </div>
        </dl>
        <${History} ids=${[id]} />
      </div>
      <${AclEntries} acl=${acl} />`}`
}

/** AclEntries shows the entries of a network ACL. @param {{ acl: AWS.NetworkAcl }} props */
export const AclEntries = ({ acl }) => [false, true].map(egress => html`<${Entries} key=${egress} ...${{ acl, egress }} />`)

/** @param {{ acl: AWS.NetworkAcl, egress: boolean }} props */
function Entries({ acl: { NetworkAclId, Entries: entries }, egress }) {
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const [open, setOpen] = useState('')
  const rows = entries.filter(entry => entry.Egress === egress)
  const chosen = rows.filter(entry => selected.has(String(entry.RuleNumber)))
  const { rules, peer } = directionOf(egress)
  const close = () => {
    setOpen('')
    setSelected(new Set())
  }
  /** @type {import('../../kit/table.js').Column<AWS.AclEntry>[]} */
  const columns = [
    { name: 'Rule number', value: row => row.RuleNumber, cell: row => (row.RuleNumber === lastNumber ? '*' : row.RuleNumber) },
    { name: 'Protocol', value: row => protocolText(row.Protocol) },
    { name: 'Port range', value: row => portText(row.PortRange?.From, row.PortRange?.To) },
    { name: peer, value: row => row.CidrBlock },
    {
      name: 'Allow/Deny', value: row => row.RuleAction,
      cell: row => (row.RuleAction === 'allow' ? html`<${Status} is="well">Allow<//>` : html`<${Status} is=${row.RuleNumber === lastNumber ? 'cutOff' : 'broken'}>Deny<//>`),
    },
  ]
  const why = (!chosen.length && 'Select a rule first.') || (chosen.some(entry => entry.RuleNumber === lastNumber) && 'The default rule (*) cannot be deleted.')
  return html`
    <${Table} title=${rules} level=${2} ...${{ rows, columns, selected }} id=${(/** @type {AWS.AclEntry} */ row) => String(row.RuleNumber)} onSelect=${setSelected}
      actions=${html`<${Button} why=${why} onClick=${() => setOpen('delete')}>Delete<//><${Button} onClick=${() => setOpen('add')}>Add rule<//>`} empty="" />
    ${open === 'add' && html`<${AddEntry} acl=${NetworkAclId} egress=${egress} taken=${rows.map(entry => entry.RuleNumber)} onClose=${close} />`}
    ${open === 'delete' && html`
      <${ActionDialog} title=${`Delete ${chosen.length === 1 ? `rule ${chosen[0].RuleNumber}` : `${chosen.length} rules`} from ${NetworkAclId}?`} submit="Delete" onCancel=${close} onDone=${close}
        operations=${chosen.map(({ RuleNumber }) => operation('ec2', 'DeleteNetworkAclEntry', { NetworkAclId, RuleNumber, Egress: egress }))}>
        <ul class="removals">${chosen.map(({ RuleNumber, RuleAction, CidrBlock, Protocol, PortRange }) => html`
          <li><strong>Rule ${RuleNumber}</strong> ${RuleAction === 'allow' ? 'allows' : 'denies'} ${trafficText(egress, CidrBlock, Protocol, PortRange?.From, PortRange?.To)}</li>`)}</ul>
        <p>Traffic will be evaluated against the remaining rules, and denied unless one of them allows it.</p>
      <//>`}`
}

/** Network ACLs have the numbers of protocols. @type {Record<string, string>} */
const numbers = { tcp: '6', udp: '17', '-1': '-1' }

/** @param {{ acl: string, egress: boolean, taken: number[], onClose: () => void }} props */
function AddEntry({ acl, egress, taken, onClose }) {
  const { protocol, range, fields } = useTraffic()
  const first = Math.min(...taken)
  const [number, setNumber] = useState(String(Math.max(1, first - 10)))
  const [peer, setPeer] = useState('')
  const [action, setAction] = useState('allow')
  const add = operation('ec2', 'CreateNetworkAclEntry', {
    NetworkAclId: acl, RuleNumber: Number(number), Egress: egress, Protocol: numbers[protocol], PortRange: range, CidrBlock: peer, RuleAction: action,
  })
  return html`
    <${ActionDialog} title=${`Add rule to the ${directionOf(egress).rules.toLowerCase()}`} submit="Add rule" operations=${[add]} changed=${peer !== ''} onCancel=${onClose} onDone=${onClose}>
      <${TextField} label="Rule number" type="number" min="1" max=${lastNumber - 1} required value=${number} onInput=${setNumber}
        error=${taken.includes(Number(number)) && 'This rule number is already in use.'} hint="Rules are evaluated from the lowest number. The first match applies." />
      ${fields}
      <${TextField} label=${directionOf(egress).peer} value=${peer} onInput=${(/** @type {string} */ text) => setPeer(bare(text))} required placeholder="10.0.0.0/16"
        hint="Network ACLs are stateless. Also allow return traffic to the client's TCP ports 1024-65535." />
      <${SelectField} label="Allow/Deny" value=${action} onInput=${setAction} options=${[{ value: 'allow', text: 'Allow' }, { value: 'deny', text: 'Deny' }]} />
    <//>`
}
