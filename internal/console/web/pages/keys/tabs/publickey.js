import { CommandFor } from '../../../action.js'
import { operation } from '../../../aws/operation.js'
import { toBase64 } from '../../../aws/values.js'
import { Button } from '../../../kit/button.js'
import { Command } from '../../../kit/copy.js'
import { download } from '../../../kit/download.js'
import { useRead } from '../../../live.js'
import { Problem } from '../../../problem.js'
import { html } from '../../../vendor/preact.js'

/** pem returns a public key as text (RFC 7468). @param {Uint8Array} der */
export const pem = der => ['-----BEGIN PUBLIC KEY-----', ...(toBase64(der).match(/.{1,64}/g) ?? []), '-----END PUBLIC KEY-----', ''].join('\n')

/** PublicKey is the tab Public key. @param {import('../key.js').KeyProps} props */
export function PublicKey({ metadata: { KeyId } }) {
  const read = operation('kms', 'GetPublicKey', { KeyId })
  const { output, error } = useRead(read)
  const text = output && pem(output.PublicKey)
  return html`
    <${Problem} error=${error} />
    ${text && html`
      <section class="block" aria-label="Public key">
        <header><h2>Public key</h2><${Button} onClick=${() => download(`${KeyId}.pem`, text)}>Download<//></header>
        <${Command} label="Copy">${text.trimEnd()}<//>
        <p>You can share the public key and use it outside KMS.</p>
        <${CommandFor} operation=${read} />
      </section>`}`
}
