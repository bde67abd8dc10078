import { Status } from '../../kit/status.js'
import { html } from '../../vendor/preact.js'

/** @type {Record<AWS.KeyStore['ConnectionState'], { is: import('../../kit/status.js').State, word: string }>} */
const states = {
  CONNECTED: { is: 'well', word: 'Connected' },
  CONNECTING: { is: 'busy', word: 'Connecting' },
  DISCONNECTED: { is: 'cutOff', word: 'Disconnected' },
  DISCONNECTING: { is: 'busy', word: 'Disconnecting' },
  FAILED: { is: 'broken', word: 'Failed' },
}

/** isExternal reports whether a key store has a proxy instead of a cluster. @param {AWS.KeyStore} store */
export const isExternal = store => store.CustomKeyStoreType === 'EXTERNAL_KEY_STORE'

/**
 * ConnectionState shows the connection state of a key store, and why its connection failed.
 *
 * @param {{ store: AWS.KeyStore, diagnosis?: AWS.Diagnosis }} props
 */
export function ConnectionState({ store, diagnosis }) {
  const { is: usual, word } = states[store.ConnectionState]
  const failing = diagnosis?.ConnectionState === 'CONNECTED' &&
    diagnosis.Links.some(({ Name, State }) => Name === 'key store' && State !== 'well')
  const is = usual === 'well' && failing ? 'atRisk' : usual
  return html`<span><${Status} is=${is}>${word}<//>${store.ConnectionErrorCode && html` <code class="flows">${store.ConnectionErrorCode}</code>`}</span>`
}
