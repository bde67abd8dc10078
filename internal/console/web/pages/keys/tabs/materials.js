import { ActionDialog } from '../../../action.js'
import { go, href } from '../../../address.js'
import { operation } from '../../../aws/operation.js'
import { Id } from '../../../kit/copy.js'
import { Menu } from '../../../kit/menu.js'
import { Table } from '../../../kit/table.js'
import { Time } from '../../../kit/time.js'
import { html, useState } from '../../../vendor/preact.js'
import { LastUse } from '../dialogs.js'
import { KeyNames } from '../keynames.js'

/** @typedef {import('./rotations.js').Material} Material */

const states = { CURRENT: 'Current', NON_CURRENT: 'Non-current', PENDING_ROTATION: 'Pending rotation', PENDING_MULTI_REGION_IMPORT_AND_ROTATION: 'Pending import and rotation' }
const types = { AUTOMATIC: 'Automatic', ON_DEMAND: 'On-demand' }

/** Materials is the table Key materials. @param {{ metadata: AWS.KeyMetadata, materials: Material[] | undefined, actions: any }} props */
export function Materials({ metadata, materials, actions }) {
  const imported = metadata.Origin === 'EXTERNAL'
  const [deleted, setDeleted] = useState('')
  /** @type {import('../../../kit/table.js').Column<Material>[]} */
  const columns = [
    { name: 'Key material ID', cell: one => html`<${Id}>${one.KeyMaterialId}<//>` },
    { name: 'Key material state', value: one => states[one.KeyMaterialState] },
    { name: 'Rotation date', cell: one => html`<${Time} at=${one.RotationDate} />` },
    { name: 'Rotation type', value: one => types[one.RotationType] },
  ]
  if (imported) {
    columns.splice(1, 0,
      { name: 'Actions', cell: one => html`<${MaterialMenu} id=${metadata.KeyId} material=${one} onDelete=${setDeleted} />` },
      { name: 'Import state', value: one => (one.ImportState === 'PENDING_IMPORT' ? 'Pending import' : 'Imported') },
      { name: 'Description', value: one => one.KeyMaterialDescription },
      { name: 'Expiration date', cell: one => html`<${Time} at=${one.ValidTo} />` })
  }
  const initial = materials?.length === 0
  return html`
    <${Table} title="Key materials" level=${2} rows=${materials?.toReversed()} id=${(/** @type {Material} */ one) => one.KeyMaterialId} columns=${columns}
      actions=${html`${actions}${imported && html`<a class="button" href=${href('keys', metadata.KeyId, 'import', ...(initial ? [] : ['new']))}>${initial ? 'Import initial key material' : 'Import new key material'}</a>`}`}
      empty="This key cannot be used until you import your own key material." />
    ${deleted && html`<${DeleteMaterial} id=${metadata.KeyId} material=${deleted} onClose=${() => setDeleted('')} />`}`
}

/** @param {{ id: string, material: Material, onDelete: (material: string) => void }} props */
const MaterialMenu = ({ id, material, onDelete }) => html`
  <${Menu} label="Actions" items=${[
    { text: 'Delete key material', why: material.ImportState === 'PENDING_IMPORT' ? 'Already deleted.' : '', onSelect: () => onDelete(material.KeyMaterialId) },
    { text: 'Reimport key material', onSelect: () => go('keys', id, 'import', material.KeyMaterialId) },
  ]} />`

/** DeleteMaterial deletes the current or other imported key material. @param {{ id: string, material?: string, onClose: () => void }} props */
export const DeleteMaterial = ({ id, material, onClose }) => html`
  <${ActionDialog} title="Delete key material?" submit="Delete key material" operations=${[operation('kms', 'DeleteImportedKeyMaterial', { KeyId: id, KeyMaterialId: material })]}
    onCancel=${onClose} onDone=${onClose}>
    <${KeyNames} ids=${[id]} />
    ${material && html`<p class="keynames">Key material <code>${material}</code></p>`}
    <p>The key cannot be used until you import the same key material again. Make sure that you have a copy. <${LastUse} ids=${[id]} /></p>
  <//>`
