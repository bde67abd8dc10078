import { href } from '../../address.js'
import { Button } from '../../kit/button.js'
import { Notice } from '../../kit/notice.js'
import { Table } from '../../kit/table.js'
import { later } from '../../later.js'
import { Problem, missingAction } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { KeyActions } from './actions.js'
import { useBackingKeys } from './backingkeys.js'
import { backingKeyId, columnsOf, useStores } from './columns.js'
import { MoreKeys, useFoundKeys } from './found.js'
import { OwnKeys } from './own.js'

const InventoryDialog = later(async () => (await import('./inventory.js')).InventoryDialog)

/** Keys lists the customer managed keys of the Region. */
export function Keys() {
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const { output, error, view: { query, sort }, onView } = useFoundKeys()
  const ids = output?.Keys.map(key => key.KeyId) ?? []
  const used = [sort.column, query.text.split(' =')[0], ...query.filters.map(filter => filter.column)]
  const stored = output?.Keys.filter(key => key.Origin === 'AWS_CLOUDHSM').map(key => key.KeyId) ?? []
  const backingKeys = useBackingKeys(used.includes(backingKeyId) || /^\W*(0x)?[0-9a-f]{9,}\W*$/i.test(query.text), stored)
  const stores = useStores(!!output?.Keys.some(key => key.CustomKeyStoreId))
  const create = html`<a class="button primary" href=${href('keys', 'create')}>Create key</a>`
  if (missingAction(error) && !output) return html`<h1 tabindex="-1">Customer managed keys</h1><${OwnKeys} /><${Problem} error=${error} title="Other keys cannot be listed" />`
  return html`
    <${Problem} error=${error} />
    ${output && output.Hidden > 0 && html`
      <${Notice} is="unknown" title=${output.Hidden === 1 ? '1 KMS key is not shown' : `${output.Hidden.toLocaleString('en')} KMS keys are not shown`}>To see them, you need the permission <code>kms:DescribeKey</code>.<//>`}
    <${MoreKeys} output=${output} />
    <${Table} title="Customer managed keys" id=${(/** @type {AWS.FoundKey} */ key) => key.KeyId} rows=${output?.Keys} columns=${columnsOf({ stores, backingKeys })}
      selected=${selected} onSelect=${setSelected} onView=${onView} actions=${html`<${DownloadInventory} /><${KeyActions} ids=${ids.filter(id => selected.has(id))} />${create}`}
      empty=${html`<p>A KMS key encrypts, signs or authenticates data. Its key material never leaves KMS or your HSMs.</p>${create}`} />`
}

function DownloadInventory() {
  const [open, setOpen] = useState(false)
  return html`
    <${Button} onClick=${() => setOpen(true)}>Download inventory<//>
    ${open && html`<${InventoryDialog} onClose=${() => setOpen(false)} />`}`
}
