import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Id } from '../../kit/copy.js'
import { Table } from '../../kit/table.js'
import { Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { ClusterActions } from './actions.js'
import { useClusters } from './clusters.js'
import { State } from './state.js'

/** Clusters lists the CloudHSM clusters. */
export function Clusters() {
  const { clusters, error } = useClusters()
  const stores = useRead(operation('kms', 'DescribeCustomKeyStores')).output?.CustomKeyStores
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))

  const storeOf = (/** @type {AWS.Cluster} */ row) => stores?.find(store => store.CloudHsmClusterId === row.ClusterId)
  /** @type {import('../../kit/table.js').Column<AWS.Cluster>[]} */
  const columns = [
    { name: 'Cluster ID', value: row => row.ClusterId, cell: row => html`<${Id} href=${href('clusters', row.ClusterId)}>${row.ClusterId}<//>` },
    { name: 'State', value: row => row.State, cell: row => html`<${State} state=${row.State} message=${row.StateMessage} />` },
    { name: 'Number of HSMs', value: row => row.Hsms.length },
    {
      name: 'Custom key store', value: row => storeOf(row)?.CustomKeyStoreName,
      cell: row => {
        const store = storeOf(row)
        return store ? html`<a href=${href('key-stores', store.CustomKeyStoreId)}>${store.CustomKeyStoreName}</a>` : '-'
      },
    },
    { name: 'HSM type', value: row => row.HsmType },
    { name: 'VPC', value: row => row.VpcId, optional: true },
    { name: 'Creation date', value: row => row.CreateTimestamp.toISOString(), cell: row => html`<${Time} at=${row.CreateTimestamp} />` },
  ]
  const create = html`<a class="button primary" href=${href('clusters', 'create')}>Create cluster</a>`
  return html`
    <${Problem} error=${error} />
    <${Table} title="Clusters" rows=${clusters} id=${(/** @type {AWS.Cluster} */ row) => row.ClusterId} ...${{ columns, selected }} onSelect=${setSelected}
      actions=${html`<${ClusterActions} clusters=${clusters?.filter(row => selected.has(row.ClusterId)) ?? []} />${create}`}
      empty=${html`<p>A cluster is a group of HSMs with the same users and keys. A CloudHSM key store requires a cluster.</p>${create}`} />`
}
