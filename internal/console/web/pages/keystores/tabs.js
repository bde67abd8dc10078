import { CommandFor } from '../../action.js'
import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { quote } from '../../command.js'
import { Button } from '../../kit/button.js'
import { Command, Id } from '../../kit/copy.js'
import { Table } from '../../kit/table.js'
import { Time } from '../../kit/time.js'
import { Problem } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { keyStates, StatusOf } from '../keys/status.js'
import { useKeysOf } from './keysof.js'
import { Procedure } from './procedure.js'
import { isExternal } from './state.js'

/** @typedef {{ store: AWS.KeyStore }} Props */

/** StoreKeys lists the KMS keys of a store. @param {Props} props */
export function StoreKeys({ store }) {
  const { keys: rows, error } = useKeysOf(store.CustomKeyStoreId)
  /** @type {import('../../kit/table.js').Column<AWS.FoundKey>[]} */
  const columns = [
    { name: 'Alias', value: row => row.Aliases?.[0] ?? '-' },
    { name: 'Status', value: row => keyStates[row.KeyState].word, cell: row => html`<${StatusOf} ...${row} />` },
    { name: 'Key ID', value: row => row.KeyId, cell: row => html`<${Id} href=${href('keys', row.KeyId)}>${row.KeyId}<//>` },
  ]
  const create = html`
    <${Button} onClick=${() => go('keys', 'create', store.CustomKeyStoreId, ...isExternal(store) ? ['external'] : [])}
      why=${store.ConnectionState === 'CONNECTED' ? '' : 'Connect the key store first.'}>
      Create a KMS key in this key store
    <//>`
  if (error) return html`<${Problem} error=${error} />`
  return html`<${Table} title="KMS keys" level=${2} id=${(/** @type {AWS.FoundKey} */ row) => row.KeyId} ...${{ rows, columns }} actions=${create}
    empty="This key store has no KMS keys yet." />`
}

/** @param {Props} props */
export const StoreSettings = ({ store }) => html`
  <dl class="details">
    <div><dt>Custom key store ID</dt><dd><${Id}>${store.CustomKeyStoreId}<//></dd></div>
    ${isExternal(store) ? html`<div><dt>Custom key store type</dt><dd>External key store</dd></div>`
      : html`<div><dt>CloudHSM cluster ID</dt><dd><${Id} href=${href('clusters', store.CloudHsmClusterId)}>${store.CloudHsmClusterId}<//></dd></div>`}
    <div><dt>Connection error code</dt><dd>${store.ConnectionErrorCode ?? '-'}</dd></div>
    <div><dt>Creation date</dt><dd><${Time} at=${store.CreationDate} /></dd></div>
    ${isExternal(store) ? html`<${ProxySettings} proxy=${store.XksProxyConfiguration} />`
      : html`<div class="wide"><dt>Trust anchor certificate</dt><dd><${Command} label="Copy the certificate">${store.TrustAnchorCertificate.trim()}<//></dd></div>`}
  </dl>`

/** @param {{ proxy: AWS.KeyStore['XksProxyConfiguration'] }} props */
const ProxySettings = ({ proxy }) => html`
  <div><dt>Proxy URI endpoint</dt><dd><${Id}>${proxy.UriEndpoint}<//></dd></div>
  <div><dt>Proxy connectivity</dt><dd>${proxy.Connectivity === 'PUBLIC_ENDPOINT' ? 'Public endpoint' : 'VPC endpoint service'}</dd></div>
  <div><dt>Proxy credential: access key ID</dt><dd><${Id}>${proxy.AccessKeyId}<//></dd></div>
  <div class="wide"><dt>Proxy URI path</dt><dd><${Id}>${proxy.UriPath}<//></dd></div>`

/** StoreCommands has the commands that read what the page shows, and those for what only an operator of the HSMs or of the proxy can do. @param {Props} props */
export function StoreCommands({ store }) {
  const cluster = store.CloudHsmClusterId
  const reads = [
    operation('kms', 'DescribeCustomKeyStores', { CustomKeyStoreId: store.CustomKeyStoreId }),
    operation('keyward', 'DiagnoseKeyStore', { CustomKeyStoreId: store.CustomKeyStoreId }),
    ...isExternal(store) ? [] : [
      operation('cloudhsmv2', 'DescribeClusters', { Filters: { clusterIds: [cluster] } }),
      operation('cloudhsmv2', 'DescribeBackups', { Filters: { clusterIds: [cluster] } }),
    ],
  ]
  return html`
    <section class="commands">
      <h2>Equivalent CLI commands</h2>
      ${reads.map(read => html`<${CommandFor} operation=${read} />`)}
      ${isExternal(store) ? html`<${ProxyCommands} />` : html`<${HsmCommands} id=${store.CustomKeyStoreId} cluster=${cluster} />`}
    </section>`
}

/** @param {{ id: string, cluster: string }} props */
const HsmCommands = ({ id, cluster }) => html`
  <h2>Repairs</h2>
  <p>Connect the key store, even after a failed connection:</p>
  <${Procedure} args=${['connect', id]} />
  <p>Reset the <code>kmsuser</code> password, or unlock the user:</p>
  <${Procedure} args=${['reset-password', id]} />
  <p>Delete key material that deleted KMS keys left in the HSMs:</p>
  <${Procedure} args=${['delete-orphans', id]} />
  <p>Move the key store to a cluster restored from a backup:</p>
  <${Procedure} args=${['move', id, '--backup', 'BACKUP_ID']} />
  <h2>HSM users and keys</h2>
  <${Command}>${`keyward cloudhsm-cli --cluster-id ${quote(cluster)} user list`}<//>
  <p>Run a CloudHSM CLI command as <code>kmsuser</code>. The KMS keys are unavailable while it runs:</p>
  <${Procedure} args=${['exec', id, '--', 'key', 'list']} />`

const ProxyCommands = () => html`
  <h2>External keys and credentials</h2>
  <p>If you use <code>keyward xks-proxy</code>, run these commands on the proxy host, with <code>--data</code> set to its data directory:</p>
  ${['list-keys', 'create-key my-key', 'credential add'].map(line => html`<${Command}>${`keyward xks-proxy ${line}`}<//>`)}`
