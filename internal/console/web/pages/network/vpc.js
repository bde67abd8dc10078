import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Id } from '../../kit/copy.js'
import { Status } from '../../kit/status.js'
import { Table } from '../../kit/table.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { useClusters } from '../clusters/clusters.js'
import { History } from '../events/history.js'
import { Connections, Faults, FaultSign } from './faults.js'

/** KMS needs an address in each subnet of a cluster to connect, and recommends two. */
const enoughAddresses = 2

/** Vpc is the page of a VPC: how key stores reach their HSMs, and everything that can come between. @param {{ id: string }} props */
export function Vpc({ id }) {
  const vpcs = useRead(operation('ec2', 'DescribeVpcs'))
  const subnets = useRead(operation('ec2', 'DescribeSubnets'))
  const groups = useRead(operation('ec2', 'DescribeSecurityGroups'))
  const rules = useRead(operation('ec2', 'DescribeSecurityGroupRules')).output?.SecurityGroupRules
  const acls = useRead(operation('ec2', 'DescribeNetworkAcls'))
  const clusters = useClusters().clusters?.filter(one => one.VpcId === id)
  const vpc = vpcs.output?.Vpcs.find(one => one.VpcId === id)
  const inside = (/** @type {{ VpcId: string }} */ { VpcId }) => VpcId === id
  const rows = { subnets: subnets.output?.Subnets.filter(inside), groups: groups.output?.SecurityGroups.filter(inside), acls: acls.output?.NetworkAcls.filter(inside) }
  const ids = [id, ...(rows.subnets ?? []).map(one => one.SubnetId), ...(rows.groups ?? []).map(one => one.GroupId), ...(rows.acls ?? []).map(one => one.NetworkAclId)]
  const count = (/** @type {string} */ group, /** @type {boolean} */ egress) => rules?.filter(rule => rule.GroupId === group && rule.IsEgress === egress).length
  const aclOf = (/** @type {string} */ subnet) => rows.acls?.find(acl => acl.Associations.some(one => one.SubnetId === subnet))?.NetworkAclId
  const clustersIn = (/** @type {string} */ subnet) => (clusters ?? []).filter(one => Object.values(one.SubnetMapping).includes(subnet)).map(one => one.ClusterId)

  /** @type {import('../../kit/table.js').Column<AWS.Subnet>[]} */
  const subnetColumns = [
    { name: 'Subnet ID', value: row => row.SubnetId, cell: row => html`<${Part} id=${row.SubnetId} />` },
    { name: 'Availability Zone', value: row => row.AvailabilityZone },
    { name: 'IPv4 CIDR', value: row => row.CidrBlock },
    {
      name: 'Available IPv4 addresses', value: row => row.AvailableIpAddressCount,
      cell: row => (row.AvailableIpAddressCount < enoughAddresses ? html`<${Status} is="atRisk">${row.AvailableIpAddressCount}<//>` : row.AvailableIpAddressCount),
    },
    { name: 'Clusters', value: row => clustersIn(row.SubnetId), cell: row => clustersIn(row.SubnetId).map(id => html`<div><a href=${href('clusters', id)}>${id}</a></div>`) },
    { name: 'Network ACL', value: row => aclOf(row.SubnetId), optional: true },
  ]
  /** @type {import('../../kit/table.js').Column<AWS.SecurityGroup>[]} */
  const groupColumns = [
    { name: 'Security group ID', value: row => row.GroupId, cell: row => html`<${Part} id=${row.GroupId} />` },
    { name: 'Security group name', value: row => row.GroupName },
    { name: 'Inbound rules', value: row => count(row.GroupId, false) },
    { name: 'Outbound rules', value: row => count(row.GroupId, true) },
    { name: 'Description', value: row => row.GroupDescription, optional: true },
  ]
  /** @type {import('../../kit/table.js').Column<AWS.NetworkAcl>[]} */
  const aclColumns = [
    { name: 'Network ACL ID', value: row => row.NetworkAclId, cell: row => html`<${Part} id=${row.NetworkAclId} />` },
    { name: 'Associated with', value: row => row.Associations.length, cell: row => `${row.Associations.length} ${row.Associations.length === 1 ? 'subnet' : 'subnets'}` },
    { name: 'Inbound rules', value: row => row.Entries.filter(entry => !entry.Egress).length },
    { name: 'Outbound rules', value: row => row.Entries.filter(entry => entry.Egress).length },
  ]
  return html`
    <h1 tabindex="-1">${id}</h1>
    <${Problem} error=${vpcs.error} />
    ${vpcs.output && !vpc && html`<p>There is no VPC ${id} in this Region.</p>`}
    <${Faults} of=${ids} />
    ${vpc && html`
      <div class="columns even">
        <dl class="details">
          <div><dt>IPv4 CIDR</dt><dd>${vpc.CidrBlock}</dd></div>
          <div><dt>Default VPC</dt><dd>${vpc.IsDefault ? 'Yes' : 'No'}</dd></div>
          <div class="wide"><dt>Clusters</dt>
            ${clusters?.map(({ ClusterId }) => html`<dd><${Id} href=${href('clusters', ClusterId)}>${ClusterId}<//></dd>`)}
            ${clusters?.length === 0 && html`<dd>-</dd>`}
          </div>
          <${Connections} clusters=${clusters ?? []} />
        </dl>
        <${History} ids=${ids} />
      </div>`}
    <${Problem} error=${subnets.error} />
    ${rows.subnets && html`<${Table} title="Subnets" level=${2} rows=${rows.subnets} columns=${subnetColumns} id=${(/** @type {AWS.Subnet} */ row) => row.SubnetId} empty="This VPC has no subnets. Each HSM requires a subnet." />`}
    <${Problem} error=${groups.error} />
    ${rows.groups && html`<${Table} title="Security groups" level=${2} rows=${rows.groups} columns=${groupColumns} id=${(/** @type {AWS.SecurityGroup} */ row) => row.GroupId} empty="" />`}
    <${Problem} error=${acls.error} />
    ${rows.acls && html`<${Table} title="Network ACLs" level=${2} rows=${rows.acls} columns=${aclColumns} id=${(/** @type {AWS.NetworkAcl} */ row) => row.NetworkAclId} empty="" />`}`
}

/** Part links to a part of the network, with a sign if it cuts key stores off. @param {{ id: string }} props */
const Part = ({ id }) => html`<${Id} href=${href('network', id)}>${id}<//> <${FaultSign} of=${id} />`
