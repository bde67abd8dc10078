import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Id } from '../../kit/copy.js'
import { Table } from '../../kit/table.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { useClusters } from '../clusters/clusters.js'
import { NetworkAcl } from './acl.js'
import { SecurityGroup } from './group.js'
import { Subnet } from './subnet.js'
import { Vpc } from './vpc.js'

/** Pages by the beginning of the id. @type {Record<string, (props: { id: string }) => any>} */
const pages = { vpc: Vpc, cluster: ClusterNetwork, subnet: Subnet, sg: SecurityGroup, acl: NetworkAcl }

/** Network is the page of any part of a network, or lists the VPCs. @param {{ id?: string }} props */
export function Network({ id = '' }) {
  const Page = Object.entries(pages).find(([kind]) => id.startsWith(kind + '-'))?.[1]
  if (Page) return html`<${Page} id=${id} />`
  return id ? html`<h1 tabindex="-1">${id}</h1><p>This is not the ID of a VPC, subnet, security group or network ACL.</p>` : html`<${Vpcs} />`
}

/** ClusterNetwork is the page of the VPC of a cluster. @param {{ id: string }} props */
function ClusterNetwork({ id }) {
  const { clusters, error } = useClusters()
  const vpc = clusters?.find(one => one.ClusterId === id)?.VpcId
  if (vpc) return html`<${Vpc} id=${vpc} />`
  return html`<h1 tabindex="-1">Network for ${id}</h1><${Problem} error=${error} />${clusters && html`<p>There is no such cluster in this Region.</p>`}`
}

function Vpcs() {
  const { output, error } = useRead(operation('ec2', 'DescribeVpcs'))
  const { clusters } = useClusters()
  const clustersIn = (/** @type {AWS.Vpc} */ { VpcId }) => clusters?.filter(one => one.VpcId === VpcId).map(one => one.ClusterId) ?? []
  /** @type {import('../../kit/table.js').Column<AWS.Vpc>[]} */
  const columns = [
    { name: 'VPC ID', value: row => row.VpcId, cell: row => html`<${Id} href=${href('network', row.VpcId)}>${row.VpcId}<//>` },
    { name: 'Name', value: nameOf },
    { name: 'IPv4 CIDR', value: row => row.CidrBlock },
    { name: 'Default VPC', value: row => (row.IsDefault ? 'Yes' : 'No') },
    { name: 'Clusters', value: clustersIn, cell: row => clustersIn(row).map(id => html`<div><a href=${href('clusters', id)}>${id}</a></div>`) },
  ]
  return html`
    <${Problem} error=${error} />
    ${(output || !error) && html`
      <${Table} title="Your VPCs" rows=${output?.Vpcs} id=${(/** @type {AWS.Vpc} */ row) => row.VpcId} columns=${columns}
        empty="No VPCs. A cluster requires a VPC. The Create cluster page shows how to create one." />`}`
}

/** nameOf returns the tag Name, which AWS's console shows as the name. @param {{ Tags: { Key: string, Value: string }[] }} resource */
export const nameOf = ({ Tags }) => Tags.find(tag => tag.Key === 'Name')?.Value
