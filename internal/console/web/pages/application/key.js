import { ActionForm } from '../../action.js'
import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { html, useState } from '../../vendor/preact.js'
import { useAliases } from '../keys/aliases.js'
import { Choices } from '../keys/choices.js'
import { AliasField } from '../keys/create/labels.js'
import { NameKey } from '../keys/create/name.js'
import { KeyPicker } from '../keys/picker.js'

/** The usual key for each task. @type {Record<string, import('../keys/operations.js').Kind & { text: string, hint: string }>} */
const kinds = {
  encrypt: { KeyUsage: 'ENCRYPT_DECRYPT', KeySpec: 'SYMMETRIC_DEFAULT', text: 'encrypts and decrypts', hint: 'A symmetric key, which can also generate data keys.' },
  sign: { KeyUsage: 'SIGN_VERIFY', KeySpec: 'ECC_NIST_P256', text: 'signs and verifies', hint: 'An elliptic curve key pair (P-256).' },
  mac: { KeyUsage: 'GENERATE_VERIFY_MAC', KeySpec: 'HMAC_256', text: 'generates and verifies MACs', hint: 'An HMAC key (SHA-256).' },
}

/** ChooseKey is the first step of "Give an application a key". The address of the second one has the key, so reloading does not lose a new key. */
export function ChooseKey() {
  const [alias, setAlias] = useState('')
  const [task, setTask] = useState('encrypt')
  const [id, setId] = useState('') // of the new key
  const { taken } = useAliases()
  if (id) return html`<${NameKey} id=${id} alias=${alias} onDone=${() => go('application', id)} />`

  const { KeyUsage, KeySpec } = kinds[task]
  return html`
    <h1 tabindex="-1">Give an application a key</h1>
    <p>Step 1 of 2: create a key, or choose an existing one. In the next step, you give a new or existing application access to it.</p>
    <div class="either">
      <section class="panel" aria-label="New key">
        <h2>New key</h2>
        <${ActionForm} submit="Create key" operations=${[operation('kms', 'CreateKey', { KeyUsage, KeySpec })]} changed=${alias !== ''}
          why=${taken(alias) && 'Choose another alias first.'} onCancel=${() => go('keys')} onDone=${(/** @type {any[]} */ [{ KeyMetadata }]) => setId(KeyMetadata.KeyId)}>
          <${AliasField} value=${alias} onInput=${setAlias} />
          <${Choices} legend="The application" value=${task} onInput=${setTask} options=${Object.entries(kinds).map(([value, { text, hint }]) => ({ value, text, hint }))} />
          <p>If you need another key type or a custom key store, <a href=${href('keys', 'create')}>use the full Create key wizard</a>. Then return to this page and choose the key under Existing keys.</p>
        <//>
      </section>
      <div><${KeyPicker} title="Existing keys" linkOf=${(/** @type {string} */ id) => href('application', id)} /></div>
    </div>`
}
