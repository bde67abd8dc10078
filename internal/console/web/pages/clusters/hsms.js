import { ActionDialog } from '../../action.js'
import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Id } from '../../kit/copy.js'
import { SelectField } from '../../kit/fields.js'
import { Table } from '../../kit/table.js'
import { useRead } from '../../live.js'
import { html, useState } from '../../vendor/preact.js'
import { LostKeys } from '../keystores/lostkeys.js'
import { isActivated, StoresUnchecked, useCluster, useStoresOf } from './clusters.js'
import { MachineState } from './machine.js'
import { State } from './state.js'

/** @typedef {AWS.Cluster['Hsms'][0]} Hsm */

/** @param {Hsm[]} hsms */
const zonesOf = hsms => new Set(hsms.filter(hsm => hsm.State === 'ACTIVE').map(hsm => hsm.AvailabilityZone))

/** ClusterHsms is the tab HSMs. @param {{ cluster: AWS.Cluster }} props */
export function ClusterHsms({ cluster }) {
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const [open, setOpen] = useState(/** @type {{ hsm?: Hsm } | null} */ (null))
  const close = () => setOpen(null)
  const chosen = cluster.Hsms.filter(hsm => selected.has(hsm.HsmId))
  const why = (chosen.length !== 1 && 'Select one HSM first.') || (chosen[0].State === 'DELETE_IN_PROGRESS' && 'The HSM is being deleted.')
  // Only `keyward serve` has machines, and only the first account may list them. Other readers get no column.
  const machines = useRead(operation('keyward', 'ListHsmMachines')).output?.Machines ?? []
  const machineOf = (/** @type {Hsm} */ row) => machines.find(({ HsmIds }) => HsmIds.includes(row.HsmId))
  /** @type {import('../../kit/table.js').Column<Hsm>} */
  const machine = { name: 'Host', value: row => machineOf(row)?.Name, cell: row => html`<${Machine} of=${machineOf(row)} />` }
  /** @type {import('../../kit/table.js').Column<Hsm>[]} */
  const columns = [
    { name: 'HSM ID', value: row => row.HsmId, cell: row => html`<${Id}>${row.HsmId}<//>` },
    { name: 'State', value: row => row.State, cell: row => html`<${State} state=${row.State} />${row.State !== 'ACTIVE' && row.StateMessage && html`<small class="flows">${row.StateMessage}</small>`}` },
    { name: 'Availability Zone', value: row => row.AvailabilityZone },
    ...(machines.length ? [machine] : []),
    { name: 'ENI IP address', value: row => row.EniIp, cell: row => (row.EniIp ? html`<a href=${href('network', row.SubnetId)}>${row.EniIp}</a>` : '-') },
    { name: 'ENI ID', value: row => row.EniId, optional: true },
  ]
  const create = html`<${Button} primary why=${whyNoHsm(cluster)} onClick=${() => setOpen({})}>Create HSM<//>`
  return html`
    <${Table} title="HSMs" level=${2} rows=${cluster.Hsms} id=${(/** @type {Hsm} */ row) => row.HsmId} ...${{ columns, selected }} onSelect=${setSelected}
      actions=${html`<${Button} why=${why} onClick=${() => setOpen({ hsm: chosen[0] })}>Delete HSM<//>${create}`}
      empty=${isActivated(cluster) ? 'This cluster has no HSMs, so its users and keys exist only in backups. Create an HSM to restore the latest backup.' : 'This cluster has no HSMs. Create one to store users and keys.'} />
    ${open && (open.hsm ? html`<${DeleteHsm} cluster=${cluster} hsm=${open.hsm} onClose=${close} />` : html`<${CreateHsm} cluster=${cluster} onClose=${close} />`)}`
}

/** Machine shows the name and state of an HSM's machine, and its address or the remedy of its fault. @param {{ of?: AWS.Machine }} props */
function Machine({ of }) {
  if (!of) return '-'
  return html`
    ${of.Label ?? of.Name} <${MachineState} of=${of} />
    <small class="flows">${of.Fault?.Remedy ?? of.Address}</small>`
}

/** whyNoHsm returns why a cluster cannot have another HSM now. @param {AWS.Cluster} cluster */
export const whyNoHsm = cluster =>
  (/^(CREATE|INITIALIZE|DELETE)_IN_PROGRESS$/.test(cluster.State) && 'Wait for the current cluster operation to finish.') ||
  (cluster.Hsms.length > 0 && !isActivated(cluster) && 'Activate the cluster first.') || ''

/**
 * useNewHsm returns the call that creates an HSM, and the field for its zone. At first that is the zone with the fewest HSMs.
 *
 * @param {AWS.Cluster} cluster
 */
export function useNewHsm({ ClusterId, SubnetMapping, Hsms }) {
  const [chosen, setZone] = useState('')
  const countIn = (/** @type {string} */ zone) => Hsms.filter(hsm => hsm.AvailabilityZone === zone).length
  const zones = Object.keys(SubnetMapping).sort()
  const zone = chosen || zones.toSorted((a, b) => countIn(a) - countIn(b))[0]
  return {
    create: operation('cloudhsmv2', 'CreateHsm', { ClusterId, AvailabilityZone: zone }),
    field: html`<${SelectField} label="Availability Zone" value=${zone} onInput=${setZone} options=${zones.map(value => ({ value, text: `${value}, HSMs: ${countIn(value)}` }))} />`,
  }
}

/** CreateHsm is the dialog that adds an HSM. @param {{ cluster: AWS.Cluster, onClose: () => void }} props */
export function CreateHsm({ cluster, onClose }) {
  const { create, field } = useNewHsm(cluster)
  return html`
    <${ActionDialog} title="Create HSM" submit="Create" operations=${[create]} onCancel=${onClose} onDone=${onClose}>
      <p>KMS creates keys only in clusters with active HSMs in two Availability Zones.</p>
      ${field}
    <//>`
}

/** @param {{ cluster: AWS.Cluster, hsm: Hsm, onClose: () => void }} props */
function DeleteHsm({ cluster: shown, hsm, onClose }) {
  const cluster = useCluster(shown.ClusterId).cluster ?? shown
  const stores = useStoresOf(cluster.ClusterId) ?? []
  const left = zonesOf(cluster.Hsms.filter(one => one.HsmId !== hsm.HsmId)).size
  const remove = operation('cloudhsmv2', 'DeleteHsm', { ClusterId: cluster.ClusterId, HsmId: hsm.HsmId })
  return html`
    <${ActionDialog} title=${`Delete ${hsm.HsmId}?`} submit="Delete" operations=${[remove]} onCancel=${onClose} onDone=${onClose}>
      <${StoresUnchecked} />
      ${left > 0 && html`
        <p>The other HSMs have the same users and keys.
          ${left === 1 && stores.length > 0 && ' KMS cannot create keys until there are active HSMs in two Availability Zones again.'}</p>`}
      ${left === 0 && html`
        <p>This is the last working HSM.
          ${isActivated(cluster) ? ' Its users and keys are saved in a backup, and restored when you create a new HSM.' : ' The next HSM will generate a new certificate signing request.'}</p>`}
      ${left === 0 && stores.map(store => html`
        <p>The key store <strong>${store.CustomKeyStoreName}</strong> will stop working.</p>
        <${LostKeys} id=${store.CustomKeyStoreId} until="you create another HSM" />`)}
    <//>`
}
