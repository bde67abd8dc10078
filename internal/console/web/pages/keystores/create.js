import { ActionForm } from '../../action.js'
import { go, href } from '../../address.js'
import { Refusal } from '../../aws/client.js'
import { operation } from '../../aws/operation.js'
import { file, secret } from '../../aws/values.js'
import { useDraft } from '../../kit/draft.js'
import { FileField, SelectField, TextField } from '../../kit/fields.js'
import { Notice } from '../../kit/notice.js'
import { Tabs } from '../../kit/tabs.js'
import { useRead } from '../../live.js'
import { notify } from '../../notices.js'
import { html, useState } from '../../vendor/preact.js'
import { CreateExternal } from './proxy.js'

/** The fields that errors belong to. @type {Record<string, string>} */
const fieldOf = {
  CustomKeyStoreNameInUseException: 'name', IncorrectTrustAnchorException: 'certificate', CloudHsmClusterInUseException: 'cluster',
  CloudHsmClusterInvalidConfigurationException: 'cluster', CloudHsmClusterNotActiveException: 'cluster', CloudHsmClusterNotFoundException: 'cluster',
}

/** CreateKeyStore is the page that creates a custom key store of either type. @param {{ tab?: string, cluster?: string }} props */
export function CreateKeyStore({ tab, cluster }) {
  const external = tab === 'external'
  return html`
    <h1 tabindex="-1">Create key store</h1>
    <${Tabs} label="Custom key store type" tabs=${[
      { text: 'AWS CloudHSM', href: href('key-stores', 'create'), current: !external },
      { text: 'External', href: href('key-stores', 'create', 'external'), current: external },
    ]} />
    ${external ? html`<${CreateExternal} onDone=${created} />` : html`<${CreateOnCluster} preset=${cluster} />`}`
}

/** created leads to the page of a new key store. @param {string} name @param {string} id */
function created(name, id) {
  notify(`${name} was created.`)
  go('key-stores', id)
}

/** @param {{ preset?: string }} props the cluster from whose page the reader came */
function CreateOnCluster({ preset = '' }) {
  const clusters = useRead(operation('cloudhsmv2', 'DescribeClusters'))
  const stores = useRead(operation('kms', 'DescribeCustomKeyStores'))
  const [{ name, chosen }, setDraft, finish] = useDraft({ name: '', chosen: preset })
  const [certificate, setCertificate] = useState(/** @type {{ name: string, text: string } | null} */ (null))
  const [password, setPassword] = useState('')

  const free = clusters.output && stores.output && freeClusters(clusters.output.Clusters, stores.output.CustomKeyStores)
  const begun = clusters.output?.Clusters.find(({ State }) => /^(CREATE|UNINITIALIZED|INITIALIZE)/.test(State))
  const ids = free?.map(one => one.ClusterId) ?? []
  const cluster = ids.find(id => id === chosen) ?? (!chosen && ids.length === 1 ? ids[0] : '')
  const none = { value: '', text: ids.length ? 'Choose a cluster' : free ? 'No clusters available' : '' }
  const choices = [...cluster ? [] : [none], ...ids.map(value => ({ value }))]
  const create = operation('kms', 'CreateCustomKeyStore', {
    CustomKeyStoreName: name || undefined, CloudHsmClusterId: cluster || undefined,
    TrustAnchorCertificate: certificate ? file(certificate.text, certificate.name) : undefined,
    KeyStorePassword: secret(password, "kmsuser's password"),
  })
  const done = (/** @type {any[]} */ [{ CustomKeyStoreId }]) => {
    finish()
    created(name, CustomKeyStoreId)
  }
  const missing = (free?.length === 0 && 'No cluster is available for a new key store.') ||
    (!cluster && 'Choose a cluster first.') || (!certificate && 'Choose the certificate first.')
  return html`
    ${free?.length === 0 && html`
      <${Notice} is="atRisk" title="First, you need a cluster">
        A key store needs an active cluster that no other key store uses. ${begun
          ? html`<a href=${href('clusters', begun.ClusterId)}>Continue setting up ${begun.ClusterId}</a>`
          : html`<a href=${href('clusters', 'create')}>Create an AWS CloudHSM cluster</a>`}
      <//>`}
    <div class="panel">
      <${ActionForm} operations=${[create]} submit="Create" changed=${!!(password || certificate)} why=${missing || ''} beside=${Object.keys(fieldOf)}
        onCancel=${() => go('key-stores')} onDone=${done}>
        ${(/** @type {Error | undefined} */ error) => {
          const errors = error instanceof Refusal ? { [fieldOf[error.code]]: `${error.code}: ${error.message}` } : {}
          return html`
            <${TextField} label="Custom key store name" value=${name} onInput=${(/** @type {string} */ name) => setDraft({ name, chosen })} required maxlength="256" error=${errors.name} />
            <${SelectField} label="CloudHSM cluster" value=${cluster} onInput=${(/** @type {string} */ chosen) => setDraft({ name, chosen })} error=${errors.cluster} options=${choices}
              hint="Active clusters without a key store" />
            <${FileField} label="Trust anchor certificate" onInput=${setCertificate} accept=".crt,.pem,.cer" error=${errors.certificate}
              hint="The CA certificate that you used to initialize the cluster (customerCA.crt)" />
            <${TextField} label="kmsuser password" type="password" value=${password} onInput=${setPassword} required pattern=".{7,32}" title="7 to 32 characters" autocomplete="off"
              hint="KMS logs in to the cluster as this crypto user, and rotates the password when it connects." />`
        }}
      <//>
    </div>`
}

/**
 * freeClusters returns the active clusters that a new key store can use. Clusters that share a backup history have the same certificate, and
 * only one of them can belong to a store.
 *
 * @param {AWS.Cluster[]} clusters @param {AWS.KeyStore[]} stores
 */
function freeClusters(clusters, stores) {
  const used = clusters.filter(cluster => stores.some(store => store.CloudHsmClusterId === cluster.ClusterId)).map(cluster => cluster.Certificates.ClusterCertificate)
  return clusters.filter(cluster => cluster.State === 'ACTIVE' && !used.includes(cluster.Certificates.ClusterCertificate))
}
