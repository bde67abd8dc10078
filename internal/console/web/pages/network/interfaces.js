import { ActionDialog } from '../../action.js'
import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Id } from '../../kit/copy.js'
import { Table } from '../../kit/table.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { useClusters } from '../clusters/clusters.js'

/** @typedef {AWS.NetworkInterface} Interface */

/** useOwners returns a function that finds what uses a network interface: an HSM, or a key store while it is connected. */
function useOwners() {
  const { clusters } = useClusters()
  const stores = useRead(operation('kms', 'DescribeCustomKeyStores')).output?.CustomKeyStores
  return (/** @type {Interface} */ { NetworkInterfaceId, Description }) => {
    for (const { ClusterId, Hsms } of clusters ?? []) {
      const hsm = Hsms.find(one => one.EniId === NetworkInterfaceId)
      if (hsm) return { text: hsm.HsmId, href: href('clusters', ClusterId, 'hsms') }
    }
    const store = stores?.find(one => Description.endsWith(` for cluster ${one.CloudHsmClusterId}`)) // "KMS managed ENI for cluster cluster-…"
    return store ? { text: store.CustomKeyStoreName, href: href('key-stores', store.CustomKeyStoreId) } : { text: Description || '-' }
  }
}

/** NetworkInterfaces lists what occupies a subnet, or what has a security group. @param {{ filter: 'subnet-id' | 'group-id', id: string, empty: string }} props */
export function NetworkInterfaces({ filter, id, empty }) {
  const { output, error } = useRead(operation('ec2', 'DescribeNetworkInterfaces', { Filters: [{ Name: filter, Values: [id] }] }))
  const ownerOf = useOwners()
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const [deleting, setDeleting] = useState(false)
  const chosen = (output?.NetworkInterfaces ?? []).filter(one => selected.has(one.NetworkInterfaceId))
  const close = () => {
    setDeleting(false)
    setSelected(new Set())
  }
  /** @type {import('../../kit/table.js').Column<Interface>[]} */
  const columns = [
    { name: 'Network interface ID', value: row => row.NetworkInterfaceId, cell: row => html`<${Id}>${row.NetworkInterfaceId}<//>` },
    { name: 'Private IPv4 address', value: row => row.PrivateIpAddress },
    {
      name: 'Used by', value: row => ownerOf(row).text,
      cell: row => {
        const { text, href } = ownerOf(row)
        return href ? html`<a href=${href}>${text}</a>` : text
      },
    },
    { name: 'Status', value: row => (row.Status === 'in-use' ? 'In-use' : 'Available') },
    { name: 'Subnet ID', value: row => row.SubnetId, optional: filter === 'subnet-id', cell: row => html`<a href=${href('network', row.SubnetId)}>${row.SubnetId}</a>` },
    {
      name: 'Security groups', value: row => row.Groups.map(group => group.GroupName), optional: filter === 'group-id',
      cell: row => row.Groups.map(group => html`<div><a href=${href('network', group.GroupId)}>${group.GroupName}</a></div>`),
    },
  ]
  const why = (!chosen.length && 'Select a network interface first.') || (chosen.some(one => one.RequesterManaged) && 'Network interfaces managed by an HSM or key store cannot be deleted.')
  return html`
    <${Problem} error=${error} />
    <${Table} title="Network interfaces" level=${2} rows=${output?.NetworkInterfaces} id=${(/** @type {Interface} */ row) => row.NetworkInterfaceId} ...${{ columns, selected, empty }} onSelect=${setSelected}
      actions=${html`<${Button} why=${why} onClick=${() => setDeleting(true)}>Delete<//>`} />
    ${deleting && html`
      <${ActionDialog} title=${`Delete ${chosen.length === 1 ? chosen[0].NetworkInterfaceId : `${chosen.length} network interfaces`}?`} submit="Delete" onCancel=${close} onDone=${close}
        operations=${chosen.map(({ NetworkInterfaceId }) => operation('ec2', 'DeleteNetworkInterface', { NetworkInterfaceId }))}>
        <p>${chosen.length === 1 ? 'This network interface is not attached. Its IP address' : 'These network interfaces are not attached. Their IP addresses'} will be released.</p>
      <//>`}`
}
