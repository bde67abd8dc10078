import { CheckField, SelectField } from '../../../kit/fields.js'
import { html } from '../../../vendor/preact.js'
import { Choices } from '../choices.js'
import { usages } from '../words.js'
import { adapt, conflict, specsOf, usagesOf } from './kinds.js'

/** @typedef {import('./create.js').StepProps} StepProps */

/** Configure is the step Configure key. @param {StepProps} props */
export function Configure({ given, change }) {
  /** with returns why a choice conflicts with the others. @param {Partial<import('./kinds.js').Kind>} choice */
  const why = choice => conflict(adapt({ ...given, ...choice }))
  const choose = (/** @type {Partial<import('./kinds.js').Kind>} */ choice) => change(adapt({ ...given, ...choice }))
  return html`
    <${Choices} legend="Key type" value=${given.type} onInput=${(/** @type {any} */ type) => choose({ type })} options=${[
      { value: 'Symmetric', text: 'Symmetric', hint: 'A single key that encrypts and decrypts data, or generates and verifies MACs.', why: why({ type: 'Symmetric' }) },
      { value: 'Asymmetric', text: 'Asymmetric', hint: 'A public and private key pair that encrypts and decrypts data, or signs and verifies messages.', why: why({ type: 'Asymmetric' }) },
    ]} />
    <${Choices} legend="Key usage" value=${given.usage} onInput=${(/** @type {any} */ usage) => choose({ usage })}
      options=${usagesOf(given).map(usage => ({ value: usage, text: usages[usage], why: why({ usage }) }))} />
    ${specsOf(given).length > 1 && html`
      <${SelectField} label="Key spec" value=${given.spec} onInput=${(/** @type {any} */ spec) => choose({ spec })} options=${specsOf(given).map(value => ({ value }))} />`}
    <details open=${given.origin !== 'AWS_KMS'}>
      <summary>Advanced options</summary>
      <div>
        <${Choices} legend="Key material origin" value=${given.origin} onInput=${(/** @type {any} */ origin) => choose({ origin })} options=${[
          { value: 'AWS_KMS', text: 'KMS', hint: 'KMS creates and manages the key material.' },
          { value: 'EXTERNAL', text: 'External (Import key material)', hint: 'You create the key material and import it.' },
          { value: 'AWS_CLOUDHSM', text: 'AWS CloudHSM key store', hint: 'KMS creates the key material in the HSMs of a custom key store.', why: why({ origin: 'AWS_CLOUDHSM' }) },
          { value: 'EXTERNAL_KEY_STORE', text: 'External key store', hint: 'KMS encrypts twice: with its own key material, and with a key in your external key manager.', why: why({ origin: 'EXTERNAL_KEY_STORE' }) },
        ]} />
        ${given.origin === 'EXTERNAL' && html`
          <${CheckField} required checked=${given.accepted} onInput=${(/** @type {boolean} */ accepted) => change({ accepted })}
            label="I understand the security, availability, and durability implications of using an imported key" />`}
        <${Choices} legend="Regionality" value=${String(given.multiRegion)} onInput=${(/** @type {string} */ value) => choose({ multiRegion: value === 'true' })} options=${[
          { value: 'false', text: 'Single-Region key', hint: 'The key cannot be replicated into other Regions.' },
          { value: 'true', text: 'Multi-Region key', hint: 'The key can be replicated into other Regions.', why: why({ multiRegion: true }) },
        ]} />
      </div>
    </details>`
}
