import { href } from '../../../address.js'
import { operation } from '../../../aws/operation.js'
import { Id } from '../../../kit/copy.js'
import { useRead } from '../../../live.js'
import { Unread } from '../../../problem.js'
import { html } from '../../../vendor/preact.js'
import { lookupBy, useFirst, useLookup } from '../../events/events.js'
import { ConnectionState } from '../../keystores/state.js'
import { backingKeyOf } from '../backingkeys.js'
import { originOf, typeOf, usageOf } from '../words.js'

/** @typedef {import('../key.js').KeyProps} KeyProps */

/** algorithmsOf returns the algorithms of a key with their title. @param {AWS.KeyMetadata} metadata @returns {[string, string[]]} */
export function algorithmsOf({ EncryptionAlgorithms, SigningAlgorithms, MacAlgorithms, KeyAgreementAlgorithms, EncapsulationAlgorithms }) {
  if (SigningAlgorithms) return ['Signing algorithms', SigningAlgorithms]
  if (MacAlgorithms) return ['MAC algorithms', MacAlgorithms]
  if (KeyAgreementAlgorithms) return ['Key agreement algorithms', KeyAgreementAlgorithms]
  if (EncapsulationAlgorithms) return ['Encapsulation algorithms', EncapsulationAlgorithms]
  return ['Encryption algorithms', EncryptionAlgorithms ?? []]
}

/** Cryptography is the tab Cryptographic configuration. @param {KeyProps} props */
export function Cryptography({ metadata }) {
  const [title, algorithms] = algorithmsOf(metadata)
  return html`
    <dl class="details">
      <div><dt>Key type</dt><dd>${typeOf(metadata)}</dd></div>
      <div><dt>Origin</dt><dd>${originOf(metadata)}</dd></div>
      <div><dt>Key spec</dt><dd>${metadata.KeySpec}</dd></div>
      <div><dt>Key usage</dt><dd>${usageOf(metadata)}</dd></div>
      <div class="wide"><dt>${title}</dt>${algorithms.map(algorithm => html`<dd>${algorithm}</dd>`)}</div>
    </dl>
    ${metadata.CustomKeyStoreId && html`<${StoreOf} metadata=${metadata} />`}
    ${metadata.XksKeyConfiguration && html`<${ExternalKey} metadata=${metadata} />`}`
}

/** @param {KeyProps} props */
function StoreOf({ metadata }) {
  const id = metadata.CustomKeyStoreId
  const store = useRead(operation('kms', 'DescribeCustomKeyStores', { CustomKeyStoreId: id })).output?.CustomKeyStores[0]
  const cluster = metadata.CloudHsmClusterId
  return html`
    <section class="block" aria-label="Custom key store">
      <h2>Custom key store</h2>
      <dl class="facts">
        <div><dt>Custom key store ID</dt><dd><${Id} href=${href('key-stores', id)}>${id}<//></dd></div>
        <div><dt>Custom key store name</dt><dd>${store?.CustomKeyStoreName}</dd></div>
        <div><dt>Custom key store type</dt><dd>${cluster ? 'AWS CloudHSM key store' : 'External key store'}</dd></div>
        <div><dt>Connection state</dt><dd>${store && html`<${ConnectionState} store=${store} />`}</dd></div>
        ${cluster && html`
          <div><dt>CloudHSM cluster ID</dt><dd><${Id} href=${href('clusters', cluster)}>${cluster}<//></dd></div>
          <${BackingKey} metadata=${metadata} />`}
      </dl>
    </section>`
}

/**
 * BackingKey shows the id of the key in the HSMs. Only events have it: that of the last use, or that of the creation. The HSMs know the key
 * by this label.
 *
 * @param {KeyProps} props
 */
function BackingKey({ metadata: { KeyId, CreationDate } }) {
  const usage = useRead(operation('kms', 'GetKeyLastUsage', { KeyId }))
  const id = usage.output?.KeyLastUsage?.CloudTrailEventId
  const around = { StartTime: new Date(Number(CreationDate) - 2000), EndTime: new Date(Number(CreationDate) + 2000) }
  const lookup = id ? lookupBy('EventId', id) : { ...lookupBy('EventName', 'CreateKey'), ...around }
  return html`<div class="wide"><dt>Backing key ID</dt><dd>${(usage.output || usage.error) && html`<${BackingKeyIn} lookup=${lookup} id=${KeyId} />`}</dd></div>`
}

/** @param {{ lookup: import('../../events/events.js').Lookup, id: string }} props id is the KMS key's */
function BackingKeyIn({ lookup, id }) {
  const listing = useLookup(lookup)
  const backingKey = backingKeyOf(useFirst(listing, event => event.CloudTrailEvent.includes(id)))
  if (backingKey) return html`<${Id}>${backingKey}<//>`
  if (listing.error) return html`<${Unread} error=${listing.error} />`
  return listing.events && !listing.busy && 'Not found in the event history. The ID will appear after the key is next used.'
}

/** @param {KeyProps} props */
const ExternalKey = ({ metadata }) => html`
  <section class="block" aria-label="External key">
    <h2>External key</h2>
    <dl class="facts">
      <div class="wide"><dt>External key ID</dt><dd><${Id}>${metadata.XksKeyConfiguration.Id}<//></dd></div>
    </dl>
  </section>`
