import { ActionDialog, CommandsFor, usePerform } from '../../action.js'
import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { equal } from '../../aws/values.js'
import { Button } from '../../kit/button.js'
import { Command } from '../../kit/copy.js'
import { refresh, useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { isProcedure, operationsOf, restoresMaterial } from './calls.js'

/** Buttons of steps, by their last operation. @type {Record<string, string>} */
const labels = {
  DisconnectCustomKeyStore: 'Disconnect', ConnectCustomKeyStore: 'Connect', UpdateCustomKeyStore: 'Change cluster',
  CreateCluster: 'Create cluster', CreateHsm: 'Create HSM', DeleteHsm: 'Delete HSM', RestoreBackup: 'Restore', DeleteNetworkInterface: 'Delete',
  AuthorizeSecurityGroupIngress: 'Add rule', AuthorizeSecurityGroupEgress: 'Add rule', CreateNetworkAclEntry: 'Add entry', EnableKey: 'Enable key',
}

/** WithLinks shows a text whose IDs of clusters lead to their pages. @param {{ children: string }} props */
export const WithLinks = ({ children }) => children.split(/\b(cluster-[0-9a-z]{11,})/).map((part, n) => (n % 2 ? html`<a href=${href('clusters', part)}>${part}</a>` : part))

/** examinedAt returns when the doctor began to examine a key store, in milliseconds of the server's clock. @param {AWS.Diagnosis} store */
const examinedAt = store => Number(store.Links.find(({ Name }) => Name === 'key store')?.At ?? 0)

/**
 * StepAction does a step: by a button if calls can do it, else by a command for a shell. The button stays busy until the doctor has
 * seen its effect, so that nobody does a step twice.
 *
 * @param {{ step: AWS.Step, store: AWS.Diagnosis, onRestore: (step: AWS.Step) => void }} props
 */
export function StepAction({ step, store, onRestore }) {
  const examine = operation('keyward', 'DiagnoseKeyStore', { CustomKeyStoreId: store.Id })
  const [seen, setSeen] = useState(0)
  const { perform, busy, error } = usePerform(outputs => {
    setSeen(examinedAt(outputs.at(-1).KeyStores[0]))
    refresh(examine)
  })
  // The dialog closes if the doctor changes the step, unless the dialog's own calls are the cause.
  const [asking, setAsking] = useState(/** @type {{ operations: AWS.AnyOperation[], begun?: boolean } | null} */ (null))
  const operations = operationsOf(step)
  const inTerminal = (/** @type {string} */ lead, /** @type {string} */ command) => html`
    <p><small>${lead} a terminal${store.Environment && " on the keyward host"}:</small></p>
    <${Command}>${[store.Environment, command].filter(Boolean).join(' &&\n')}<//>`
  if (restoresMaterial(step)) {
    return html`
      <div class="do"><${Button} primary onClick=${() => onRestore(step)}>Restore key material<//></div>
      ${inTerminal('Or in', step.Command ?? '')}`
  }
  if (!operations.length) {
    return step.Command && html`
      ${inTerminal('In', step.Command)}
      ${step.Approve && html`<p><small>While the repair waits for approval, pass the token file to each approver in turn. Each approver signs the file by running this command in another terminal:</small></p><${Command}>${step.Approve}<//>`}`
  }

  const { name } = operations[operations.length - 1]
  const label = name === 'DeleteHsm' && operations.length > 1 ? 'Delete HSMs' : labels[name] ?? name
  const done = () => {
    setAsking(null)
    perform([examine])
  }
  return html`
    ${step.Configure && inTerminal('CloudHSM CLI needs the new cluster’s CA certificate, which the console cannot install. First run this in', step.Configure)}
    <div class="do">
      <${Button} primary busy=${busy || examinedAt(store) < seen} onClick=${() => (step.Deletes ? setAsking({ operations }) : perform([...operations, examine]))}>${label}<//>
      ${!isProcedure(step) && html`<${CommandsFor} operations=${operations} />`}
    </div>
    ${isProcedure(step) && inTerminal('Or run the whole step in', step.Command ?? '')}
    <${Problem} error=${error} />
    ${asking && (asking.begun || equal(asking.operations, operations)) && html`
      <${ActionDialog} title=${`${label}?`} submit=${label} operations=${asking.operations}
        check=${async () => setAsking({ ...asking, begun: true })} onCancel=${() => setAsking(null)} onDone=${done}>
        <p>${step.Purpose} This cannot be undone.</p>
        <${Reexamined} id=${store.Id} />
      <//>`}`
}

/** Reexamined makes a dialog wait for a new diagnosis of a key store. @param {{ id: string }} props */
function Reexamined({ id }) {
  const { error } = useRead(operation('keyward', 'DiagnoseKeyStore', { CustomKeyStoreId: id }))
  return html`<${Problem} error=${error} title="Could not check whether this step is still necessary" />`
}
