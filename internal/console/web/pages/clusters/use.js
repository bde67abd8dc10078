import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { useRead } from '../../live.js'
import { html, useState } from '../../vendor/preact.js'
import { EditKeyStore, isRelated } from '../keystores/edit.js'
import { Procedure } from '../keystores/procedure.js'

/** @param {AWS.KeyStore} store */
const mustDisconnect = ({ ConnectionState }) => ConnectionState !== 'DISCONNECTED'

/**
 * useRelatedStores returns the key stores that can move to a cluster, because they use its original or a clone of it. Only a cluster from a backup
 * can replace a deleted one.
 *
 * @param {AWS.Cluster} cluster
 */
export function useRelatedStores(cluster) {
  const clusters = useRead(operation('cloudhsmv2', 'DescribeClusters')).output?.Clusters ?? []
  const stores = useRead(operation('kms', 'DescribeCustomKeyStores')).output?.CustomKeyStores ?? []
  return stores.filter(store => isRelated(cluster, store, clusters) && (cluster.SourceBackupId || clusters.some(one => one.ClusterId === store.CloudHsmClusterId)))
}

/** UseCluster puts a cluster into a related key store. Other clusters need a new key store. @param {{ cluster: AWS.Cluster }} props */
export function UseCluster({ cluster }) {
  const related = useRelatedStores(cluster)
  const [open, setOpen] = useState(/** @type {AWS.KeyStore | null} */ (null))
  if (!related.length) return html`<a class="button primary" href=${href('key-stores', 'create', 'cloudhsm', cluster.ClusterId)}>Create key store</a>`
  return html`
    ${related.map(store => html`
      <p>
        <${Button} primary why=${mustDisconnect(store) && 'Disconnect the key store first.'} onClick=${() => setOpen(store)}>Use in ${store.CustomKeyStoreName}<//>
        ${mustDisconnect(store) && html` <a href=${href('key-stores', store.CustomKeyStoreId)}>Disconnect it first</a>`}
      </p>
      <p><small>Or move and connect the key store in a terminal:</small></p>
      <${Procedure} args=${['move', store.CustomKeyStoreId, '--cluster', cluster.ClusterId]} />`)}
    ${open && html`
      <${EditKeyStore} store=${open} cluster=${cluster.ClusterId} onClose=${() => setOpen(null)} onSaved=${() => go('key-stores', open.CustomKeyStoreId)} />`}`
}
