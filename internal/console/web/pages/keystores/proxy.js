// Forms that tell KMS how to reach the proxy of an external key store.
import { ActionDialog, ActionForm } from '../../action.js'
import { go } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Shown } from '../../aws/values.js'
import { FileField, TextField } from '../../kit/fields.js'
import { Notice } from '../../kit/notice.js'
import { notify } from '../../notices.js'
import { html, useState } from '../../vendor/preact.js'

/** What the reader entered. It has a secret, so it is no draft. @typedef {{ name: string, endpoint: string, path: string, id: string, secret: string }} Given */

/** CreateExternal is the form that creates an external key store. @param {{ onDone: (name: string, id: string) => void }} props */
export function CreateExternal({ onDone }) {
  const [given, setGiven] = useState({ name: '', endpoint: '', path: '', id: '', secret: '' })
  const create = operation('kms', 'CreateCustomKeyStore', {
    CustomKeyStoreName: given.name || undefined, CustomKeyStoreType: 'EXTERNAL_KEY_STORE', XksProxyConnectivity: 'PUBLIC_ENDPOINT',
    XksProxyUriEndpoint: given.endpoint || undefined, XksProxyUriPath: given.path || undefined, XksProxyAuthenticationCredential: credentialOf(given),
  })
  return html`
    <div class="panel">
      <${ActionForm} operations=${[create]} submit="Create" changed=${Object.values(given).some(Boolean)} onCancel=${() => go('key-stores')}
        onDone=${(/** @type {any[]} */ [{ CustomKeyStoreId }]) => onDone(given.name, CustomKeyStoreId)}>
        <p>KMS accesses keys in your own HSM through a proxy, such as <code>keyward xks-proxy</code>. Start the proxy first, because KMS tests the connection when you create the key store.</p>
        <${Fields} given=${given} onInput=${setGiven} />
      <//>
    </div>`
}

/** EditExternal changes the name of an external key store, or the way to its proxy. @param {{ store: AWS.KeyStore, onClose: () => void }} props */
export function EditExternal({ store, onClose }) {
  const [before] = useState({ name: store.CustomKeyStoreName, endpoint: store.XksProxyConfiguration.UriEndpoint, path: store.XksProxyConfiguration.UriPath })
  const [given, setGiven] = useState({ ...before, id: '', secret: '' })
  const changed = (/** @type {keyof typeof before} */ field) => (given[field] === before[field] ? undefined : given[field])
  const changes = {
    NewCustomKeyStoreName: changed('name'), XksProxyUriEndpoint: changed('endpoint'), XksProxyUriPath: changed('path'),
    XksProxyAuthenticationCredential: given.id || given.secret ? credentialOf(given) : undefined,
  }
  const any = Object.values(changes).some(value => value !== undefined)
  const done = () => {
    onClose()
    notify(`${store.CustomKeyStoreName} was changed.`, store.ConnectionState === 'DISCONNECTED' && 'Connect it to use its KMS keys.')
  }
  return html`
    <${ActionDialog} title=${`Edit ${store.CustomKeyStoreName}`} submit="Save" changed=${any} why=${!any && 'No changes to save.'} onCancel=${onClose} onDone=${done}
      operations=${[operation('kms', 'UpdateCustomKeyStore', { CustomKeyStoreId: store.CustomKeyStoreId, ...changes })]}>
      <${Fields} given=${given} onInput=${setGiven} store=${store} />
    <//>`
}

/** credentialOf returns the credential for a call. Commands ask for the secret. @param {Given} given @returns {any} */
const credentialOf = ({ id, secret }) => new Shown({ AccessKeyId: id, RawSecretAccessKey: secret },
  `AccessKeyId=${/^[A-Z2-7]{20,30}$/.test(id) ? id : '<access key ID of the proxy>'},RawSecretAccessKey=`, 'secret access key of the proxy')

/** @param {{ given: Given, onInput: (given: Given) => void, store?: AWS.KeyStore }} props without a store, the fields describe a new one */
function Fields({ given, onInput, store }) {
  const [refusal, setRefusal] = useState('')
  const connected = store?.ConnectionState === 'CONNECTED'
  const set = (/** @type {keyof Given} */ field) => (/** @type {string} */ value) => onInput({ ...given, [field]: value.trim() })
  const fill = (/** @type {{ text: string } | null} */ file) => {
    const filled = file && readConfiguration(file.text, given)
    if (file && !filled) return setRefusal('This is not a proxy configuration file. Expected JSON with XksProxyAuthenticationCredential.')
    if (filled && connected && filled.endpoint !== given.endpoint) return setRefusal('This file specifies a different endpoint. Disconnect the key store to change the endpoint.')
    setRefusal('')
    if (filled) onInput(filled)
  }
  const moves = store && (given.endpoint !== store.XksProxyConfiguration.UriEndpoint || given.path !== store.XksProxyConfiguration.UriPath)
  const required = !store || !!(given.id || given.secret)
  return html`
    <${FileField} label="Proxy configuration file (optional)" onInput=${fill} accept=".json"
      hint=${html`Fills in the fields below. <code>keyward xks-proxy</code> saves this file as key-store.json.`}
      error=${refusal} />
    <${TextField} label="Custom key store name" value=${given.name} onInput=${(/** @type {string} */ name) => onInput({ ...given, name })} required maxlength="256" />
    <${TextField} label="Proxy URI endpoint" value=${given.endpoint} onInput=${set('endpoint')} required pattern="https://[A-Za-z0-9.\\-]+" title="https:// and a host name"
      hint="Such as https://xks.example.com, without a port or a path" why=${connected && 'Disconnect the key store to change this.'} />
    <${TextField} label="Proxy URI path" value=${given.path} onInput=${set('path')} required pattern="(/.+)?/kms/xks/v[0-9]+" title="A path that ends with /kms/xks/v1"
      hint="Ends with /kms/xks/v1" />
    ${moves && html`
      <${Notice} is="atRisk" title="The new proxy must serve the same keys">
        KMS checks that the new proxy is healthy, but does not check its keys. If the new proxy has different key material under the same key IDs, you cannot decrypt existing data through it.
      <//>`}
    <${TextField} label="Proxy credential: access key ID" value=${given.id} onInput=${set('id')} required=${required} pattern="[A-Z2-7]{20,30}" title="20 to 30 characters: A-Z and 2-7"
      autocomplete="off" hint=${store ? `Leave empty to keep ${store.XksProxyConfiguration.AccessKeyId}. To change the credential, add the new one to the proxy first, and then enter it here.` : 'Use the access key ID that is configured on the proxy, not an IAM access key.'} />
    <${TextField} label="Proxy credential: secret access key" type="password" value=${given.secret} onInput=${set('secret')} required=${required} pattern=".{43,64}"
      title="43 to 64 characters" autocomplete="off" hint="KMS does not display the secret access key after you save it." />`
}

/**
 * readConfiguration adds the values of a proxy configuration file (AWS KMS Developer Guide, "Create an external key store"). It returns
 * undefined for other files. The parser's error is dropped, because it may quote the secret.
 *
 * @param {string} text @param {Given} given @returns {Given | undefined}
 */
function readConfiguration(text, given) {
  try {
    const { CustomKeyStoreName = '', XksProxyUriEndpoint: endpoint = given.endpoint, XksProxyUriPath: path = given.path, XksProxyAuthenticationCredential: credential } =
      JSON.parse(text)
    const filled = { name: given.name || CustomKeyStoreName, endpoint, path, id: credential.AccessKeyId, secret: credential.RawSecretAccessKey }
    return Object.values(filled).every(value => typeof value === 'string') ? filled : undefined
  } catch {
    return undefined
  }
}
