import { ActionDialog } from '../../action.js'
import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Grace } from '../../grace.js'
import { Button } from '../../kit/button.js'
import { Id } from '../../kit/copy.js'
import { TextField } from '../../kit/fields.js'
import { bare } from '../../kit/pasted.js'
import { Table } from '../../kit/table.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { History } from '../events/history.js'
import { Faults } from './faults.js'
import { NetworkInterfaces } from './interfaces.js'
import { directionOf, portText, protocolText, trafficText, useTraffic } from './rules.js'

/** SecurityGroup is the page of a security group. @param {{ id: string }} props */
export function SecurityGroup({ id }) {
  const { output, error } = useRead(operation('ec2', 'DescribeSecurityGroups'))
  const group = output?.SecurityGroups.find(one => one.GroupId === id)
  return html`
    <h1 tabindex="-1">${group?.GroupName ?? id}</h1>
    <${Problem} error=${error} />
    ${output && !group && html`<p>There is no security group ${id} in this Region.</p>`}
    ${group && html`
      <${Faults} of=${[id]} />
      <div class="columns even">
        <dl class="details">
          <div><dt>Security group ID</dt><dd><${Id}>${id}<//></dd></div>
          <div><dt>Description</dt><dd>${group.GroupDescription}</dd></div>
          <div><dt>VPC ID</dt><dd><${Id} href=${href('network', group.VpcId)}>${group.VpcId}<//></dd></div>
        </dl>
        <${History} ids=${[id]} />
      </div>
      ${[false, true].map(egress => html`<${Rules} key=${egress} group=${id} egress=${egress} />`)}
      <${NetworkInterfaces} filter="group-id" id=${id} empty="This security group is not attached to any network interface, so its rules have no effect." />`}`
}

/** @param {{ group: string, egress: boolean }} props */
function Rules({ group, egress }) {
  const { output, error } = useRead(operation('ec2', 'DescribeSecurityGroupRules', { Filters: [{ Name: 'group-id', Values: [group] }] }))
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const [open, setOpen] = useState('')
  const rows = output?.SecurityGroupRules.filter(rule => rule.IsEgress === egress)
  const chosen = (rows ?? []).filter(rule => selected.has(rule.SecurityGroupRuleId))
  const { rules, peer } = directionOf(egress)
  const close = () => {
    setOpen('')
    setSelected(new Set())
  }
  /** @type {import('../../kit/table.js').Column<AWS.SecurityGroupRule>[]} */
  const columns = [
    { name: 'Security group rule ID', value: row => row.SecurityGroupRuleId, cell: row => html`<${Id}>${row.SecurityGroupRuleId}<//>` },
    { name: 'Protocol', value: row => protocolText(row.IpProtocol) },
    { name: 'Port range', value: row => portText(row.FromPort, row.ToPort) },
    {
      name: peer, value: row => row.CidrIpv4 ?? row.ReferencedGroupInfo?.GroupId,
      cell: row => {
        const other = row.ReferencedGroupInfo?.GroupId
        if (!other) return row.CidrIpv4 ?? '-'
        return other === group ? 'This security group' : html`<a href=${href('network', other)}>${other}</a>`
      },
    },
    { name: 'Description', value: row => row.Description },
  ]
  const remove = operation('ec2', egress ? 'RevokeSecurityGroupEgress' : 'RevokeSecurityGroupIngress', { GroupId: group, SecurityGroupRuleIds: chosen.map(rule => rule.SecurityGroupRuleId) })
  return html`
    <${Problem} error=${error} />
    <${Table} title=${rules} level=${2} ...${{ rows, columns, selected }} id=${(/** @type {AWS.SecurityGroupRule} */ row) => row.SecurityGroupRuleId} onSelect=${setSelected}
      actions=${html`
        <${Button} why=${chosen.length ? '' : 'Select a rule first.'} onClick=${() => setOpen('delete')}>Delete<//>
        <${Button} onClick=${() => setOpen('add')}>Add rule<//>`}
      empty=${`Without a rule, no ${egress ? 'outbound' : 'inbound'} traffic is allowed.`} />
    ${open === 'add' && html`<${AddRule} ...${{ group, egress }} onClose=${close} />`}
    ${open === 'delete' && html`
      <${ActionDialog} title=${`Delete ${chosen.length === 1 ? 'a rule' : `${chosen.length} rules`} from ${group}?`} submit="Delete" operations=${[remove]} onCancel=${close} onDone=${close}>
        <ul class="removals">${chosen.map(({ SecurityGroupRuleId, CidrIpv4, ReferencedGroupInfo, IpProtocol, FromPort, ToPort }) => html`
          <li><strong>${SecurityGroupRuleId}</strong> allows ${trafficText(egress, CidrIpv4 ?? ReferencedGroupInfo?.GroupId ?? '-', IpProtocol, FromPort, ToPort)}</li>`)}</ul>
        <p>Connections that no other rule allows are dropped within a second. Key stores require TCP port 2223 to and from the cluster's security group.</p>
        <${Grace} />
      <//>`}`
}

/** @param {{ group: string, egress: boolean, onClose: () => void }} props */
function AddRule({ group, egress, onClose }) {
  const { protocol, range, fields } = useTraffic()
  const [peer, setPeer] = useState(group)
  const add = operation('ec2', egress ? 'AuthorizeSecurityGroupEgress' : 'AuthorizeSecurityGroupIngress', {
    GroupId: group,
    IpPermissions: [{
      IpProtocol: protocol, FromPort: range?.From, ToPort: range?.To,
      ...(peer.startsWith('sg-') ? { UserIdGroupPairs: [{ GroupId: peer }] } : { IpRanges: [{ CidrIp: peer }] }),
    }],
  })
  return html`
    <${ActionDialog} title=${`Add rule to the ${directionOf(egress).rules.toLowerCase()}`} submit="Add rule" operations=${[add]} changed=${peer !== group} onCancel=${onClose} onDone=${onClose}>
      ${fields}
      <${TextField} label=${directionOf(egress).peer} value=${peer} onInput=${(/** @type {string} */ text) => setPeer(bare(text))} required
        hint="A security group ID, or a CIDR block such as 10.0.0.0/16. Defaults to this security group." />
    <//>`
}
