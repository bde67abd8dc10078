import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { TextField } from '../../kit/fields.js'
import { useReads } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { theseKeys } from './dialogs.js'
import { KeyNames } from './keynames.js'

/** @typedef {{ TagKey: string, TagValue: string }} Tag */

/** TagFields edits a list of tags. @param {{ tags: Tag[], onInput: (tags: Tag[]) => void }} props */
export function TagFields({ tags, onInput }) {
  /** @param {number} n @param {Partial<Tag>} change */
  const change = (n, change) => onInput(tags.map((tag, at) => (at === n ? { ...tag, ...change } : tag)))
  return html`
    <fieldset class="tags"><legend>Tags</legend>
      ${tags.map((tag, n) => html`
        <div class="entry">
          <${TextField} label="Tag key" value=${tag.TagKey} onInput=${(/** @type {string} */ TagKey) => change(n, { TagKey })} required maxlength="128"
            error=${tags.findIndex(other => other.TagKey === tag.TagKey) < n ? 'Tag keys must be unique.' : ''} />
          <${TextField} label="Tag value" value=${tag.TagValue} onInput=${(/** @type {string} */ TagValue) => change(n, { TagValue })} maxlength="256" />
          <${Button} onClick=${() => onInput(tags.toSpliced(n, 1))}>Remove<//>
        </div>`)}
      <${Button} onClick=${() => onInput([...tags, { TagKey: '', TagValue: '' }])}>Add tag<//>
    </fieldset>`
}

/** tagOperations returns the calls that change the tags of keys. @param {string[]} ids @param {Tag[]} before @param {Tag[]} after */
export function tagOperations(ids, before, after) {
  const Tags = after.filter(tag => !before.some(old => old.TagKey === tag.TagKey && old.TagValue === tag.TagValue))
  const TagKeys = before.map(tag => tag.TagKey).filter(name => !after.some(tag => tag.TagKey === name))
  return ids.flatMap(KeyId => [
    ...(Tags.length ? [operation('kms', 'TagResource', { KeyId, Tags })] : []),
    ...(TagKeys.length ? [operation('kms', 'UntagResource', { KeyId, TagKeys })] : []),
  ])
}

/** EditTags changes the tags that keys have in common. @param {import('./actions.js').FormProps} props */
export function EditTags({ ids, onClose }) {
  const answers = useReads(ids.map(id => operation('kms', 'ListResourceTags', { KeyId: id })))
  const [changed, setTags] = useState(/** @type {Tag[] | null} */ (null))
  const [first, ...others] = answers.map(({ output }) => output?.Tags)
  const known = first && others.every(Boolean)
  const common = known ? first.filter(tag => others.every(tags => tags?.some(one => one.TagKey === tag.TagKey && one.TagValue === tag.TagValue))) : []
  const tags = changed ?? common
  const operations = tagOperations(ids, common, tags)
  return html`
    <${ActionDialog} title=${`Tags for ${theseKeys(ids)}`} submit="Save changes" operations=${operations} changed=${operations.length > 0}
      why=${(!known && 'Loading tags …') || (!operations.length && 'No changes to save.')} onCancel=${onClose} onDone=${onClose}>
      <${KeyNames} ids=${ids} />
      <${Problem} error=${answers.find(({ error }) => error)?.error} />
      ${ids.length > 1 && html`<p>Only tags that all selected keys share are shown.</p>`}
      <${TagFields} tags=${tags} onInput=${setTags} />
    <//>`
}
