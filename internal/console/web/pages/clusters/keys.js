import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Id } from '../../kit/copy.js'
import { SelectField } from '../../kit/fields.js'
import { Notice } from '../../kit/notice.js'
import { Table } from '../../kit/table.js'
import { Time } from '../../kit/time.js'
import { refresh, useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { useSearchText } from '../keys/found.js'
import { useClusters } from './clusters.js'

/** HsmKeys is the page of the keys in the HSMs of one cluster. @param {{ id?: string }} props */
export function HsmKeys({ id }) {
  const { clusters, error } = useClusters()
  const stores = useRead(operation('kms', 'DescribeCustomKeyStores')).output?.CustomKeyStores
  const chosen = id ?? clusters?.[0]?.ClusterId
  const options = clusters?.map(({ ClusterId: value }) =>
    ({ value, text: [value, stores?.find(store => store.CloudHsmClusterId === value)?.CustomKeyStoreName].filter(Boolean).join(' · ') })) ?? []
  return html`
    <h1 tabindex="-1">Keys in HSMs</h1>
    <${Problem} error=${error} />
    ${chosen && options.length > 0 && html`<div class="chooser"><${SelectField} label="Cluster" value=${chosen} options=${options} onInput=${(/** @type {string} */ id) => go('hsm-keys', id)} /></div>`}
    ${chosen ? html`<${KeysOf} key=${chosen} id=${chosen} />` : clusters && html`<p>This Region has no HSMs. <a href=${href('clusters', 'create')}>Create a cluster</a></p>`}`
}

/** ClusterKeys is the tab Keys of a cluster. @param {{ cluster: AWS.Cluster }} props */
export const ClusterKeys = ({ cluster }) => html`<${KeysOf} id=${cluster.ClusterId} />`

/** @type {import('../../kit/table.js').Column<AWS.HsmKey>[]} */
const columns = [
  { name: 'Label', value: key => key.Label || undefined },
  { name: 'Type', value: key => key.Class },
  { name: 'Owner', value: key => key.Owner },
  {
    name: 'KMS key', value: key => [key.Alias ?? [], key.KeyId ?? []].flat(),
    cell: key => (key.KeyId ? html`<a href=${href('keys', key.KeyId)}>${key.Alias ?? key.KeyId}</a>` : '-'),
  },
  { name: 'ID', value: key => key.Id, cell: key => (key.Id ? html`<${Id}>${key.Id}<//>` : '-'), optional: true },
]

/** KeysOf lists the keys of a cluster. Listing them is work for an HSM, so the list does not follow changes. @param {{ id: string }} props */
function KeysOf({ id: ClusterId }) {
  const [typed, setTyped] = useState('')
  const Text = useSearchText(typed)
  const [everything, search] = [{ ClusterId }, { ClusterId, Text }].map(input => operation('keyward', 'InspectHsmKeys', input))
  const all = useRead(everything)
  const searching = !!Text && isCut(all.output)
  const some = useRead(searching && search)
  const { output, error } = some.output || some.error ? some : all
  const rows = output?.Keys.map((key, n) => ({ ...key, n })) // labels and IDs can repeat
  return html`
    <${Problem} error=${error} />
    ${output?.FromBackup && html`
      <${Notice} is="atRisk" title="No HSM could list its keys, so this list comes from the cluster's latest backup">The backup was created at <${Time} at=${output.Time} />. Any later changes are missing.<//>`}
    ${output && isCut(output) && html`
      <${Notice} is="unknown" title=${`The newest ${output.Keys.length.toLocaleString('en')} of ${output.Matching.toLocaleString('en')} keys are shown`}>
        To find other keys, enter part of a label, owner, ID or alias. Sorting and column filters apply only to the keys shown.
      <//>`}
    ${(output || !error) && html`
      <${Table} title="Keys" level=${2} rows=${rows} id=${(/** @type {{ n: number }} */ { n }) => String(n)} columns=${columns}
        onView=${(/** @type {import('../keys/found.js').View} */ { query }) => setTyped(query.text)}
        empty="The cluster has no keys. Create keys with KMS, CloudHSM CLI or a PKCS #11 application."
        actions=${html`
          ${output && html`<small class="asof" role="status">As of <${Time} at=${output.Time} /></small>`}
          <${Button} onClick=${() => refresh(searching ? search : everything)}>Refresh<//>`} />`}
    ${output && html`<small>Session keys are not listed. For algorithms and attributes, log in as the key's owner and run <code>keyward cloudhsm-cli --cluster-id ${ClusterId} key list --verbose</code>.</small>`}`
}

/** isCut reports whether more keys match than an answer has. @param {AWS.Output<'keyward', 'InspectHsmKeys'>} [output] */
const isCut = output => !!output && output.Matching > output.Keys.length
