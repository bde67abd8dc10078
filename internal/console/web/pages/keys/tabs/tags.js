import { operation } from '../../../aws/operation.js'
import { Button } from '../../../kit/button.js'
import { Table } from '../../../kit/table.js'
import { useRead } from '../../../live.js'
import { Problem } from '../../../problem.js'
import { html, useState } from '../../../vendor/preact.js'
import { whyFixed } from '../keynotice.js'
import { EditTags } from '../tags.js'

/** @typedef {import('../tags.js').Tag} Tag */

/** KeyTags is the tab Tags. @param {import('../key.js').KeyProps} props */
export function KeyTags({ metadata }) {
  const { output, error } = useRead(operation('kms', 'ListResourceTags', { KeyId: metadata.KeyId }))
  const [editing, setEditing] = useState(false)
  const edit = html`<${Button} why=${whyFixed(metadata)} onClick=${() => setEditing(true)}>${output?.Tags.length ? 'Edit' : 'Create tag'}<//>`
  /** @type {import('../../../kit/table.js').Column<Tag>[]} */
  const columns = [{ name: 'Tag key', value: tag => tag.TagKey }, { name: 'Tag value', value: tag => tag.TagValue }]
  return html`
    <${Problem} error=${error} />
    <${Table} title="Tags" level=${2} rows=${output?.Tags} id=${(/** @type {Tag} */ tag) => tag.TagKey} columns=${columns} actions=${edit}
      empty="No tags. Use tags to organize keys and to control access in policies." />
    ${editing && html`<${EditTags} ids=${[metadata.KeyId]} unavailable=${false} onClose=${() => setEditing(false)} />`}`
}
