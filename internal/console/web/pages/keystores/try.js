import { CommandFor, usePerform } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Notice } from '../../kit/notice.js'
import { refresh } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useEffect, useRef, useState } from '../../vendor/preact.js'

/** TryStore proves that KMS reaches the HSMs: it lets them make random bytes, which needs no key. @param {{ store: AWS.KeyStore }} props */
export function TryStore({ store }) {
  const began = useRef(0)
  const [result, setResult] = useState('')
  const { perform, busy, error } = usePerform(([{ Plaintext }]) => {
    const bytes = Array.from(/** @type {Uint8Array} */ (Plaintext), byte => byte.toString(16).padStart(2, '0')).join(' ')
    setResult(`${bytes}, in ${Math.round(performance.now() - began.current)} ms`)
  })
  useEffect(() => {
    if (error) refresh(operation('keyward', 'DiagnoseKeyStore', { CustomKeyStoreId: store.CustomKeyStoreId }))
  }, [error])
  const random = operation('kms', 'GenerateRandom', { NumberOfBytes: 16, CustomKeyStoreId: store.CustomKeyStoreId })
  const start = () => {
    setResult('')
    began.current = performance.now()
    perform([random])
  }
  return html`
    <section class="try">
      <p>Try it: <${Button} busy=${busy} onClick=${start}>Generate random bytes in the HSMs<//></p>
      ${result && html`<${Notice} is="well" title="The HSMs responded">${result}<//>`}
      <${Problem} error=${error} />
      ${(result || error) && html`<${CommandFor} operation=${random} />`}
    </section>`
}

/** TryProxy examines an external key store again, because KMS is not notified when its proxy stops or returns. @param {{ store: AWS.KeyStore }} props */
export function TryProxy({ store }) {
  const examine = operation('keyward', 'DiagnoseKeyStore', { CustomKeyStoreId: store.CustomKeyStoreId })
  const { perform, busy, error } = usePerform(() => refresh(examine))
  return html`
    <section class="try">
      <p><${Button} busy=${busy} onClick=${() => perform([examine])}>Check the proxy again<//></p>
      <p><small>This health check does not use your keys. To test a key, open its page.</small></p>
      <${Problem} error=${error} />
    </section>`
}
