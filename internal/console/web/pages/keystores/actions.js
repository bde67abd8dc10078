import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { Menu } from '../../kit/menu.js'
import { later } from '../../later.js'
import { useRead } from '../../live.js'
import { notify } from '../../notices.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { useKeysOf } from './keysof.js'
import { KeyList, LostKeys } from './lostkeys.js'
import { isExternal } from './state.js'

const EditKeyStore = later(async () => (await import('./edit.js')).EditKeyStore)
const EditExternal = later(async () => (await import('./proxy.js')).EditExternal)

const disconnectFirst = 'Disconnect it first.'
const wait = 'Wait for the current operation to finish.'

/** Why an action cannot be done in a connection state. @type {Record<string, Partial<Record<AWS.KeyStore['ConnectionState'], string>>>} */
const refusals = {
  Connect: { CONNECTED: 'Already connected.', CONNECTING: wait, DISCONNECTING: wait, FAILED: disconnectFirst },
  Disconnect: { DISCONNECTED: 'It is already disconnected.', DISCONNECTING: wait },
  Edit: { CONNECTING: wait, DISCONNECTING: wait, FAILED: disconnectFirst },
  Delete: { CONNECTED: disconnectFirst, CONNECTING: wait, DISCONNECTING: wait, FAILED: disconnectFirst },
}

/** KeyStoreActions is the menu of actions for the chosen store. @param {{ stores: AWS.KeyStore[], onDeleted?: () => void }} props */
export function KeyStoreActions({ stores, onDeleted }) {
  const [open, setOpen] = useState(/** @type {{ action: string, store: AWS.KeyStore } | null} */ (null))
  const [store] = stores
  const items = Object.entries(refusals).map(([action, why]) => ({
    text: action, why: stores.length === 1 ? why[store.ConnectionState] : 'Select one key store first.', onSelect: () => setOpen({ action, store }),
  }))
  const Form = open && forms[open.action]
  return html`
    <${Menu} label="Key store actions" items=${items} />
    ${Form && html`<${Form} store=${open.store} onClose=${() => setOpen(null)} onDeleted=${onDeleted} />`}`
}

/** @typedef {{ store: AWS.KeyStore, onClose: () => void, onDeleted?: () => void }} FormProps */

/** @type {Record<string, (props: FormProps) => any>} */
const forms = { Connect, Disconnect, Edit, Delete }

/** @param {FormProps} props */
function Edit({ store, onClose }) {
  return isExternal(store) ? html`<${EditExternal} store=${store} onClose=${onClose} />` : html`<${EditKeyStore} store=${store} onClose=${onClose} />`
}

/** @param {AWS.KeyStore} store @param {'ConnectCustomKeyStore' | 'DisconnectCustomKeyStore' | 'DeleteCustomKeyStore'} name */
const operationsOn = (store, name) => [operation('kms', name, { CustomKeyStoreId: store.CustomKeyStoreId })]

/** @param {FormProps} props */
function Connect({ store, onClose }) {
  return html`
    <${ActionDialog} title=${`Connect ${store.CustomKeyStoreName}?`} submit="Connect" operations=${operationsOn(store, 'ConnectCustomKeyStore')} onCancel=${onClose} onDone=${onClose}>
      ${isExternal(store) ? html`<p>KMS checks that the proxy accepts the key store's credential and can reach a key manager. This takes a few seconds (about five minutes on AWS).</p>`
        : html`<p>KMS logs in to the cluster as <code>kmsuser</code> and rotates that user's password. This takes a few seconds (up to 20 minutes on AWS).</p>`}
    <//>`
}

/** @param {FormProps} props */
function Disconnect({ store, onClose }) {
  const { output, error } = useRead(operation('kms', 'DescribeCustomKeyStores', { CustomKeyStoreId: store.CustomKeyStoreId }))
  const state = output?.CustomKeyStores[0].ConnectionState
  const harmless = state === 'FAILED' || state === 'DISCONNECTED' || state === 'DISCONNECTING'
  return html`
    <${ActionDialog} title=${`Disconnect ${store.CustomKeyStoreName}?`} submit="Disconnect" operations=${operationsOn(store, 'DisconnectCustomKeyStore')} onCancel=${onClose} onDone=${onClose}>
      <${Problem} error=${error} />
      ${harmless ? html`<p>The KMS keys in this key store are already unavailable, so disconnecting causes no further downtime.</p>`
        : (state || error) && html`<${LostKeys} id=${store.CustomKeyStoreId} until="you reconnect the key store" />`}
      ${state === 'CONNECTED' && isExternal(store) && html`
        <p>Disconnecting does not fix proxy problems. You can reconnect the key store only while the proxy is healthy. You can change the proxy credential without disconnecting.</p>`}
    <//>`
}

/** @param {FormProps} props */
function Delete({ store, onClose, onDeleted }) {
  const { keys = [] } = useKeysOf(store.CustomKeyStoreId)
  const done = () => {
    onClose()
    notify(`${store.CustomKeyStoreName} was deleted.`)
    onDeleted?.()
  }
  return html`
    <${ActionDialog} title=${`Delete ${store.CustomKeyStoreName}?`} submit="Delete" operations=${operationsOn(store, 'DeleteCustomKeyStore')} onCancel=${onClose} onDone=${done}
      confirm=${store.CustomKeyStoreName} why=${keys.length > 0 && 'Delete its KMS keys first.'}>
      <p>This cannot be undone. ${isExternal(store) ? 'The proxy and the external keys are not deleted, but the external keys alone cannot decrypt KMS ciphertexts.'
        : 'The cluster, its HSMs and its backups are not deleted.'}</p>
      ${keys.length > 0 && html`
        <p>Key stores with KMS keys cannot be deleted. Schedule these keys for deletion, and wait until they are deleted:</p>
        <${KeyList} keys=${keys} />`}
    <//>`
}
