import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { secret } from '../../aws/values.js'
import { TextField } from '../../kit/fields.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { Procedure } from './procedure.js'

/**
 * PasswordDialog disconnects a failed key store, stores the current kmsuser password in KMS, and
 * reconnects. Its steps follow the connection state, so it does not offer to disconnect a key store
 * that somebody else has repaired in the meantime.
 *
 * @param {{ id: string, onClose: () => void }} props
 */
export function PasswordDialog({ id, onClose }) {
  const store = { CustomKeyStoreId: id }
  const { output, error } = useRead(operation('kms', 'DescribeCustomKeyStores', store))
  const [password, setPassword] = useState('')
  const state = output?.CustomKeyStores[0].ConnectionState
  if (!state) return html`<${Problem} error=${error} />`

  const title = 'Update the kmsuser password in KMS'
  const command = html`
    <p><small>Or run both steps in a terminal:</small></p>
    <${Procedure} args=${['connect', id, '--ask-password']} />`

  if (state === 'FAILED') {
    return html`
      <${ActionDialog} key="disconnect" title=${title} submit="Disconnect" onCancel=${onClose} onDone=${() => {}}
        operations=${[operation('kms', 'DisconnectCustomKeyStore', store)]} command=${command}>
        <p>Step 1 of 2: disconnect the key store. Its keys are already unavailable, so disconnecting causes no further downtime.</p>
      <//>`
  }

  const operations = [
    operation('kms', 'UpdateCustomKeyStore', { ...store, KeyStorePassword: secret(password, "kmsuser's password") }),
    operation('kms', 'ConnectCustomKeyStore', store),
  ]
  return html`
    <${ActionDialog} key="connect" title=${title} submit="Save and connect" onCancel=${onClose} onDone=${onClose}
      command=${command}
      operations=${operations} why=${state !== 'DISCONNECTED' && `The key store is ${state.toLowerCase()}.`}>
      <p>Step 2 of 2: enter the password that is currently set in the cluster.</p>
      <${TextField} label="kmsuser password" type="password" value=${password} onInput=${setPassword}
        required autofocus autocomplete="off" pattern=".{7,32}" title="7 to 32 characters"
        hint="Do not guess: kmsuser is locked after five failed logins. Logins that have already failed count toward this limit." />
    <//>`
}
