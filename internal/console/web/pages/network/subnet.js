import { ActionDialog } from '../../action.js'
import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Id } from '../../kit/copy.js'
import { SelectField } from '../../kit/fields.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { History } from '../events/history.js'
import { Faults } from './faults.js'
import { NetworkInterfaces } from './interfaces.js'

/** Subnet is the page of a subnet: what occupies it, and how many addresses are free. @param {{ id: string }} props */
export function Subnet({ id }) {
  const { output, error } = useRead(operation('ec2', 'DescribeSubnets'))
  const acls = useRead(operation('ec2', 'DescribeNetworkAcls')).output?.NetworkAcls ?? []
  const [editing, setEditing] = useState(false)
  const subnet = output?.Subnets.find(one => one.SubnetId === id)
  const acl = acls.find(one => one.Associations.some(({ SubnetId }) => SubnetId === id))
  return html`
    <header class="title">
      <h1 tabindex="-1">${id}</h1>
      <div class="actions">${acl && html`<${Button} onClick=${() => setEditing(true)}>Edit network ACL association<//>`}</div>
    </header>
    <${Problem} error=${error} />
    ${output && !subnet && html`<p>There is no subnet ${id} in this Region. A deleted subnet cannot be restored.</p>`}
    ${subnet && html`
      <${Faults} of=${[id, ...(acl ? [acl.NetworkAclId] : [])]} />
      <div class="columns even">
        <dl class="details">
          <div><dt>Available IPv4 addresses</dt><dd>${subnet.AvailableIpAddressCount}</dd></div>
          <div><dt>IPv4 CIDR</dt><dd>${subnet.CidrBlock}</dd></div>
          <div><dt>Availability Zone</dt><dd>${subnet.AvailabilityZone}</dd></div>
          <div><dt>VPC ID</dt><dd><${Id} href=${href('network', subnet.VpcId)}>${subnet.VpcId}<//></dd></div>
          ${acl && html`
            <div><dt>Network ACL</dt><dd><${Id} href=${href('network', acl.NetworkAclId)}>${acl.NetworkAclId}<//></dd></div>`}
        </dl>
        <${History} ids=${[id]} />
      </div>
      <${NetworkInterfaces} filter="subnet-id" id=${id} empty="This subnet has no network interfaces." />
      ${editing && acl && html`<${EditAssociation} ...${{ id, acl }} acls=${acls.filter(one => one.VpcId === subnet.VpcId)} onClose=${() => setEditing(false)} />`}`}`
}

/** @param {{ id: string, acl: AWS.NetworkAcl, acls: AWS.NetworkAcl[], onClose: () => void }} props */
function EditAssociation({ id, acl, acls, onClose }) {
  const [chosen, setChosen] = useState(acl.NetworkAclId)
  const AssociationId = acl.Associations.find(({ SubnetId }) => SubnetId === id)?.NetworkAclAssociationId ?? ''
  const same = chosen === acl.NetworkAclId
  return html`
    <${ActionDialog} title="Edit network ACL association" submit="Save" operations=${[operation('ec2', 'ReplaceNetworkAclAssociation', { AssociationId, NetworkAclId: chosen })]}
      changed=${!same} why=${same && 'No changes to save.'} onCancel=${onClose} onDone=${onClose}>
      <${SelectField} label="Network ACL ID" value=${chosen} onInput=${setChosen} options=${acls.map(one => ({ value: one.NetworkAclId }))} />
    <//>`
}
