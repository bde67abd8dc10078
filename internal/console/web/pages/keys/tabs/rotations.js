import { ActionDialog } from '../../../action.js'
import { operation } from '../../../aws/operation.js'
import { now } from '../../../changes.js'
import { Button } from '../../../kit/button.js'
import { CheckField, TextField } from '../../../kit/fields.js'
import { Notice } from '../../../kit/notice.js'
import { Time, fromNow } from '../../../kit/time.js'
import { useRead } from '../../../live.js'
import { Problem } from '../../../problem.js'
import { html, useState } from '../../../vendor/preact.js'
import { KeyNames } from '../keynames.js'
import { whyFixed } from '../keynotice.js'
import { Materials } from './materials.js'

/** @typedef {AWS.Output<'kms', 'GetKeyRotationStatus'>} Status */
/** @typedef {AWS.Output<'kms', 'ListKeyRotations'>['Rotations'][0]} Material */

/** Rotations on demand that a key may have (AWS KMS Developer Guide, "Quotas"). */
const quota = 25

/** Imported key material has no automatic rotation, and GetKeyRotationStatus rejects its keys. */
const notRotated = /** @type {Status} */ ({ KeyRotationEnabled: false })

/** Rotations is the tab Key material and rotations. @param {import('../key.js').KeyProps} props */
export function Rotations({ metadata }) {
  const { KeyId } = metadata
  const imported = metadata.Origin === 'EXTERNAL'
  const read = useRead(!imported && operation('kms', 'GetKeyRotationStatus', { KeyId }))
  const status = imported ? notRotated : read.output
  const list = useRead(operation('kms', 'ListKeyRotations', { KeyId, IncludeKeyMaterial: 'ALL_KEY_MATERIAL' }))
  const [open, setOpen] = useState('')
  const materials = list.output?.Rotations
  const left = quota - (materials ?? []).filter(one => one.RotationType === 'ON_DEMAND').length
  const replica = metadata.MultiRegionConfiguration?.MultiRegionKeyType === 'REPLICA'
  const why = whyFixed(metadata) || (replica && 'Rotate the primary key. Replica keys are rotated with it.') || (metadata.KeyState === 'Disabled' && 'Enable the key first.') || ''
  const close = () => setOpen('')
  return html`
    <${Problem} error=${read.error ?? list.error} />
    ${status && html`
      <${AutomaticRotation} status=${status} onEdit=${() => setOpen('edit')} why=${why || (imported && 'Only key material that AWS KMS generates is rotated automatically.') || ''} />`}
    <${Materials} metadata=${metadata} materials=${materials} actions=${html`
      <${Button} onClick=${() => setOpen('rotate')} why=${why || whyNot(metadata, status, materials ?? [], left)}>Rotate now<//>`} />
    ${open === 'edit' && status && html`<${EditRotation} id=${KeyId} status=${status} onClose=${close} />`}
    ${open === 'rotate' && html`<${RotateNow} id=${KeyId} left=${left} onClose=${close} />`}`
}

/** whyNot returns why a key cannot be rotated on demand. @param {AWS.KeyMetadata} metadata @param {Status | undefined} status @param {Material[]} materials @param {number} left */
function whyNot({ Origin }, status, materials, left) {
  if (status?.OnDemandRotationStartDate) return 'A rotation is in progress.'
  if (left <= 0) return `This key has reached the limit of ${quota} on-demand rotations.`
  const imported = materials.some(one => one.KeyMaterialState === 'PENDING_ROTATION' && one.ImportState !== 'PENDING_IMPORT')
  return Origin === 'EXTERNAL' && !imported ? 'Import new key material first.' : ''
}

/** @param {{ status: Status, why: string, onEdit: () => void }} props */
const AutomaticRotation = ({ status, why, onEdit }) => html`
  <section class="block" aria-label="Automatic key rotation">
    <header><h2>Automatic key rotation</h2><${Button} why=${why} onClick=${onEdit}>Edit<//></header>
    <dl class="facts">
      <div><dt>Status</dt><dd>${status.KeyRotationEnabled ? 'Enabled' : 'Disabled'}</dd></div>
      ${status.KeyRotationEnabled && html`
        <div><dt>Rotation period</dt><dd>${status.RotationPeriodInDays} days</dd></div>
        <div><dt>Next rotation date</dt><dd><${Time} at=${status.NextRotationDate} /> (${fromNow(status.NextRotationDate, now())})</dd></div>`}
    </dl>
  </section>`

/** @param {{ id: string, status: Status, onClose: () => void }} props */
function EditRotation({ id, status, onClose }) {
  const [enabled, setEnabled] = useState(status.KeyRotationEnabled)
  const [days, setDays] = useState(String(status.RotationPeriodInDays ?? 365))
  const changed = enabled !== status.KeyRotationEnabled || (enabled && Number(days) !== status.RotationPeriodInDays)
  const change = enabled ? operation('kms', 'EnableKeyRotation', { KeyId: id, RotationPeriodInDays: Number(days) }) : operation('kms', 'DisableKeyRotation', { KeyId: id })
  return html`
    <${ActionDialog} title="Edit automatic key rotation" submit="Save" operations=${[change]} changed=${changed} why=${!changed && 'No changes to save.'} onCancel=${onClose} onDone=${onClose}>
      <${KeyNames} ids=${[id]} />
      <${CheckField} label="Enable" checked=${enabled} onInput=${setEnabled} hint="Previous key material is retained, so existing data can still be decrypted." />
      <${TextField} label="Rotation period (in days)" type="number" min="90" max="2560" required value=${days} onInput=${setDays} why=${enabled ? '' : 'Enable rotation first.'} hint="90 to 2560 days, counted from now" />
    <//>`
}

/** @param {{ id: string, left: number, onClose: () => void }} props */
const RotateNow = ({ id, left, onClose }) => html`
  <${ActionDialog} title="Rotate now?" submit="Rotate key" operations=${[operation('kms', 'RotateKeyOnDemand', { KeyId: id })]} onCancel=${onClose} onDone=${onClose}>
    <${KeyNames} ids=${[id]} />
    <${Notice} is="atRisk" title=${`${left} of ${quota} on-demand rotations remaining`}>A rotation cannot be undone. The automatic rotation schedule does not change.<//>
    <p>After rotation, the key encrypts with new key material. Previous key material is retained, so existing data can still be decrypted.</p>
  <//>`
