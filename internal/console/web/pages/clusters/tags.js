import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Table } from '../../kit/table.js'
import { checkCurrent } from '../../preflight.js'
import { html, useLayoutEffect, useState } from '../../vendor/preact.js'
import { UnseenTags, useTagEdit } from '../keys/tagedit.js'
import { TagFields } from '../keys/tags.js'

/** @typedef {{ Key: string, Value: string }} Tag */

/** @typedef {import('../keys/tags.js').Tag} KmsTag */

/** KMS names the members of tags differently. @param {Tag[]} tags */
const toKms = tags => tags.map(({ Key, Value }) => ({ TagKey: Key, TagValue: Value }))

/** @param {KmsTag[]} tags */
const fromKms = tags => tags.map(({ TagKey, TagValue }) => ({ Key: TagKey, Value: TagValue }))

/** HsmTagFields edits the tags of a cluster or backup. @param {{ tags: Tag[], onInput: (tags: Tag[]) => void }} props */
export const HsmTagFields = ({ tags, onInput }) => html`
  <${TagFields} tags=${toKms(tags)} onInput=${(/** @type {KmsTag[]} */ next) => onInput(fromKms(next))} />`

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
  const { tags, setTags, written, removed, unseen, isShown } = useTagEdit([toKms(before)])
  useLayoutEffect(() => { if (!tags.length) setTags([{ TagKey: '', TagValue: '' }]) }, [])

  const operations = [
    ...(written.length ? [operation('cloudhsmv2', 'TagResource', { ResourceId: id, TagList: fromKms(written) })] : []),
    ...(removed.length ? [operation('cloudhsmv2', 'UntagResource', { ResourceId: id, TagKeyList: removed })] : []),
  ]
  const check = () => checkCurrent(operation('cloudhsmv2', 'DescribeClusters'),
    ({ Clusters }) => isShown(0, toKms(Clusters.find(({ ClusterId }) => ClusterId === id)?.TagList ?? [])))

  return html`
    <${ActionDialog} title=${`Tags for ${id}`} submit="Save" ...${{ operations, check }} changed=${operations.length > 0}
      why=${!operations.length && 'No changes to save.'} onCancel=${onClose} onDone=${onClose}>
      <${TagFields} tags=${tags} onInput=${setTags} />
      <${UnseenTags} tags=${unseen} />
    <//>`
}
