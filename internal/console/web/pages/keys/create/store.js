import { href } from '../../../address.js'
import { operation } from '../../../aws/operation.js'
import { TextField } from '../../../kit/fields.js'
import { useRead } from '../../../live.js'
import { Problem } from '../../../problem.js'
import { html, useEffect } from '../../../vendor/preact.js'
import { ConnectionState } from '../../keystores/state.js'
import { Choices } from '../choices.js'

/** ChooseStore is the step that chooses a custom key store. @param {import('./create.js').StepProps} props */
export function ChooseStore({ given, change }) {
  const { output, error } = useRead(operation('kms', 'DescribeCustomKeyStores'))
  const stores = output?.CustomKeyStores.filter(store => store.CustomKeyStoreType === given.origin) ?? []
  const external = given.origin === 'EXTERNAL_KEY_STORE'
  const chosen = stores.find(store => store.CustomKeyStoreId === given.store)
  const lost = !!output && given.store !== '' && chosen?.ConnectionState !== 'CONNECTED'
  useEffect(() => { if (lost) change({ store: '' }) }, [lost])
  return html`
    <${Problem} error=${error} />
    ${output && !stores.length && html`<p>There is no ${external ? 'external' : 'AWS CloudHSM'} key store in this Region yet.</p>`}
    ${stores.length > 0 && html`
      <${Choices} legend="Custom key store" value=${given.store} onInput=${(/** @type {string} */ store) => change({ store })} options=${stores.map(store => ({
        value: store.CustomKeyStoreId, text: html`${store.CustomKeyStoreName} <${ConnectionState} store=${store} />`,
        hint: store.CustomKeyStoreId, why: store.ConnectionState === 'CONNECTED' ? '' : `Connect the key store first. KMS needs access to the key store's ${external ? 'proxy' : 'HSMs'} to create a key.`,
      }))} />`}
    <p><a href=${href('key-stores', 'create', ...external ? ['external'] : [])}>Create custom key store</a></p>
    ${external && html`
      <${TextField} label="External key ID" value=${given.externalKey} onInput=${(/** @type {string} */ externalKey) => change({ externalKey })} required
        pattern="[\\w.\\-]{1,128}" title="Up to 128 letters, digits and . - _"
        hint="The ID of an existing AES-256 key in your external key manager (for keyward xks-proxy, the key label). If the external key is lost, data encrypted with the KMS key is unrecoverable." />`}`
}
