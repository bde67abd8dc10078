// What the pages of clusters and backups read.
import { operation } from '../../aws/operation.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html } from '../../vendor/preact.js'

/** useClusters returns the clusters of the Region. CloudHSM lists deleted ones for another hour. */
export function useClusters() {
  const { output, error } = useRead(operation('cloudhsmv2', 'DescribeClusters'))
  return { clusters: output?.Clusters.filter(cluster => cluster.State !== 'DELETED'), error }
}

/** useCluster returns a cluster, or why there is none. @param {string} id */
export function useCluster(id) {
  const { clusters, error } = useClusters()
  const cluster = clusters?.find(one => one.ClusterId === id)
  return { cluster, error: clusters && !cluster ? new Error(`There is no cluster ${id} in this Region.`) : error }
}

/** useStoresOf returns the custom key stores that use a cluster. @param {string} cluster */
export const useStoresOf = cluster =>
  useRead(operation('kms', 'DescribeCustomKeyStores')).output?.CustomKeyStores.filter(store => store.CloudHsmClusterId === cluster)

/** StoresUnchecked keeps a dialog from implying that no key store uses a cluster, if useStoresOf has failed. */
export function StoresUnchecked() {
  const { error } = useRead(operation('kms', 'DescribeCustomKeyStores'))
  return html`<${Problem} error=${error} title="Could not check whether a key store uses this cluster" />`
}

/** isActivated reports whether a cluster has a password for its admin, so that it can have users and keys. @param {AWS.Cluster} cluster */
export const isActivated = ({ State }) => State === 'ACTIVE' || State === 'UPDATE_IN_PROGRESS' || State === 'DEGRADED'
