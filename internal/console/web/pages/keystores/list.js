import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Id } from '../../kit/copy.js'
import { Table } from '../../kit/table.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { KeyStoreActions } from './actions.js'
import { ConnectionState, isExternal } from './state.js'

/** KeyStores lists the custom key stores of both types. */
export function KeyStores() {
  const stores = useRead(operation('kms', 'DescribeCustomKeyStores'))
  const clusters = useRead(operation('cloudhsmv2', 'DescribeClusters'))
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))

  const rows = stores.output?.CustomKeyStores
  const hsms = (/** @type {string} */ cluster) =>
    clusters.output?.Clusters.find(one => one.ClusterId === cluster)?.Hsms.filter(hsm => hsm.State === 'ACTIVE').length
  const chosen = rows?.filter(row => selected.has(row.CustomKeyStoreId)) ?? []
  /** @type {import('../../kit/table.js').Column<AWS.KeyStore>[]} */
  const columns = [
    {
      name: 'Custom key store name', value: row => row.CustomKeyStoreName,
      cell: row => html`<a href=${href('key-stores', row.CustomKeyStoreId)}>${row.CustomKeyStoreName}</a>`,
    },
    { name: 'Custom key store ID', value: row => row.CustomKeyStoreId, cell: row => html`<${Id}>${row.CustomKeyStoreId}<//>` },
    { name: 'Connection state', value: row => [row.ConnectionState, row.ConnectionErrorCode ?? ''].filter(Boolean), cell: row => html`<${ConnectionState} store=${row} />` },
    {
      name: 'Cluster or proxy', value: row => row.CloudHsmClusterId ?? row.XksProxyConfiguration.UriEndpoint,
      cell: row => (isExternal(row) ? html`<${Id}>${row.XksProxyConfiguration.UriEndpoint}<//>`
        : html`<${Id} href=${href('clusters', row.CloudHsmClusterId)}>${row.CloudHsmClusterId}<//>`),
    },
    { name: 'Number of HSMs', value: row => hsms(row.CloudHsmClusterId), cell: row => (isExternal(row) ? '-' : hsms(row.CloudHsmClusterId)) },
  ]
  const create = html`<a class="button primary" href=${href('key-stores', 'create')}>Create key store</a>`
  return html`
    <${Problem} error=${stores.error} />
    <${Table} title="Custom key stores" id=${(/** @type {AWS.KeyStore} */ row) => row.CustomKeyStoreId} ...${{ rows, columns, selected }} onSelect=${setSelected}
      actions=${html`<${KeyStoreActions} stores=${chosen} />${create}`}
      empty=${html`<p>A custom key store keeps key material in HSMs that you own, either in a CloudHSM cluster or behind an XKS proxy.</p>${create}`} />`
}
