import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Table } from '../../kit/table.js'
import { html, useState } from '../../vendor/preact.js'
import { TagFields } from '../keys/tags.js'

/** @typedef {{ Key: string, Value: string }} Tag */

/** HsmTagFields edits the tags of a cluster or backup. KMS names their members differently. @param {{ tags: Tag[], onInput: (tags: Tag[]) => void }} props */
export const HsmTagFields = ({ tags, onInput }) => html`
  <${TagFields} tags=${tags.map(({ Key, Value }) => ({ TagKey: Key, TagValue: Value }))}
    onInput=${(/** @type {import('../keys/tags.js').Tag[]} */ next) => onInput(next.map(({ TagKey, TagValue }) => ({ Key: TagKey, Value: TagValue })))} />`

/** ClusterTags is the tab Tags. @param {{ cluster: AWS.Cluster }} props */
export function ClusterTags({ cluster }) {
  const [editing, setEditing] = useState(false)
  const rows = cluster.TagList ?? []
  return html`
    <${Table} title="Tags" level=${2} rows=${rows} id=${(/** @type {Tag} */ tag) => tag.Key}
      columns=${[{ name: 'Key', value: (/** @type {Tag} */ tag) => tag.Key }, { name: 'Value', value: (/** @type {Tag} */ tag) => tag.Value }]}
      actions=${html`<${Button} onClick=${() => setEditing(true)}>${rows.length ? 'Edit Tag' : 'Add Tag'}<//>`}
      empty="No tags. Use tags to organize resources and to control access in policies." />
    ${editing && html`<${EditTags} id=${cluster.ClusterId} before=${rows} onClose=${() => setEditing(false)} />`}`
}

/** @param {{ id: string, before: Tag[], onClose: () => void }} props */
function EditTags({ id, before, onClose }) {
  const [tags, setTags] = useState(before.length ? before : [{ Key: '', Value: '' }])
  const TagList = tags.filter(tag => !before.some(old => old.Key === tag.Key && old.Value === tag.Value))
  const TagKeyList = before.map(tag => tag.Key).filter(key => !tags.some(tag => tag.Key === key))
  const operations = [
    ...(TagList.length ? [operation('cloudhsmv2', 'TagResource', { ResourceId: id, TagList })] : []),
    ...(TagKeyList.length ? [operation('cloudhsmv2', 'UntagResource', { ResourceId: id, TagKeyList })] : []),
  ]
  return html`
    <${ActionDialog} title=${`Tags for ${id}`} submit="Save" operations=${operations} changed=${operations.length > 0} why=${!operations.length && 'No changes to save.'}
      onCancel=${onClose} onDone=${onClose}>
      <${HsmTagFields} tags=${tags} onInput=${setTags} />
    <//>`
}
