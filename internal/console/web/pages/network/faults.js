// What the doctor finds wrong between key stores and their HSMs. The console has no rules of its own about networks.
import { ActionDialog } from '../../action.js'
import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Notice } from '../../kit/notice.js'
import { Status } from '../../kit/status.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useLayoutEffect, useRef, useState } from '../../vendor/preact.js'
import { diagnosisOf, LinkState } from '../keystores/chain.js'

/** @typedef {{ store: AWS.Diagnosis, finding: AWS.Finding }} Fault */

/** useFaults returns a function that finds the faults of a part of the network, by its id. */
function useFaults() {
  const { output, error } = useRead(operation('keyward', 'DiagnoseKeyStore'))
  const all = (output?.KeyStores ?? []).flatMap(store => store.Findings.filter(({ Link }) => Link === 'network').map(finding => ({ store, finding })))
  return { error, faultsOf: (/** @type {string[]} */ ids) => all.filter(({ finding }) => ids.some(id => JSON.stringify(finding).includes(id))) }
}

/** @param {AWS.Finding} finding */
const signOf = ({ Severity }) => (Severity === 'broken' ? 'broken' : 'atRisk')

/** Faults shows what is wrong with parts of the network, and repairs it. @param {{ of: string[] }} props ids */
export function Faults({ of }) {
  const { error, faultsOf } = useFaults()
  return html`
    <${Problem} error=${error} title="Connectivity between key stores and HSMs could not be checked" />
    ${faultsOf(of).map(fault => html`<${Fault} key=${fault.store.Id + fault.finding.Sentence} ...${fault} />`)}`
}

/** Connections shows whether key stores reach the HSMs of clusters. @param {{ clusters: AWS.Cluster[] }} props */
export function Connections({ clusters }) {
  const stores = useRead(operation('kms', 'DescribeCustomKeyStores')).output?.CustomKeyStores.filter(store => clusters.some(one => one.ClusterId === store.CloudHsmClusterId))
  const report = useRead(operation('keyward', 'DiagnoseKeyStore'))
  return !!stores?.length && html`
    <div class="wide"><dt>Custom key stores</dt>
      ${stores.map(({ CustomKeyStoreId: id, CustomKeyStoreName }) => {
        const diagnosis = diagnosisOf(report, id)
        const link = diagnosis?.Links.find(({ Name }) => Name === 'network')
        return html`
          <dd><a href=${href('key-stores', id)}>${CustomKeyStoreName}</a> ${diagnosis && link && html`<${LinkState} link=${link} diagnosis=${diagnosis} /> ${link.State !== 'broken' && html`<small>${link.Text}</small>`}`}</dd>`
      })}
    </div>`
}

/** FaultSign marks a part of the network in a table. @param {{ of: string }} props */
export function FaultSign({ of }) {
  const [fault] = useFaults().faultsOf([of])
  return fault && html`<${Status} is=${signOf(fault.finding)}>${fault.finding.Severity === 'broken' ? 'Broken' : 'At risk'}<//>`
}

/** Buttons of repairs, by their operation. @type {Record<string, string>} */
const labels = { DeleteNetworkInterface: 'Delete network interface' }

/** @param {Fault} props */
function Fault({ store, finding }) {
  const [open, setOpen] = useState(/** @type {AWS.Step | null} */ (null))
  const part = useRef(/** @type {HTMLDivElement | null} */ (null))
  // The button with the focus disappears when the fault is repaired.
  useLayoutEffect(() => () => { if (part.current?.contains(document.activeElement)) part.current.closest('main')?.focus() }, [])
  const close = () => setOpen(null)
  const steps = finding.Repair.filter(({ Calls = [] }) => Calls.length > 0 && Calls.every(({ Service }) => Service === 'ec2'))
  const labelOf = (/** @type {AWS.Step} */ { Calls = [] }) => labels[Calls[0].Operation] ?? 'Add rule'
  const cut = finding.Severity === 'broken'
  return html`
    <div ref=${part}>
      <${Notice} is=${signOf(finding)} title=${finding.Sentence}>
        <p>${cut ? 'This prevents ' : 'This can prevent '}<a href=${href('key-stores', store.Id)}>${store.Name}</a> from reaching its HSMs.
          ${cut && store.ConnectionState !== 'CONNECTED' && ' Reconnect the key store after you fix the problem.'}</p>
        <div class="actions">${steps.map(step => html`<${Button} primary onClick=${() => setOpen(step)}>${labelOf(step)}<//>`)}</div>
      <//>
      ${open && html`
        <${ActionDialog} title=${labelOf(open)} submit=${labelOf(open)} onCancel=${close} onDone=${close}
          operations=${(open.Calls ?? []).map(({ Operation, Input }) => operation('ec2', /** @type {never} */ (Operation), /** @type {never} */ (Input)))}>
          <p>${open.Purpose}</p>
        <//>`}
    </div>`
}
