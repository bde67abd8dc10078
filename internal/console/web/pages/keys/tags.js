import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { TextField } from '../../kit/fields.js'
import { useReads } from '../../live.js'
import { checkCurrent } from '../../preflight.js'
import { Problem } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { theseKeys } from './dialogs.js'
import { KeyNames } from './keynames.js'
import { UnseenTags, useTagEdit } from './tagedit.js'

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

/** EditTags changes the tags that keys have in common. @param {import('./actions.js').FormProps} props */
export function EditTags({ ids, onClose }) {
  const reads = ids.map(KeyId => operation('kms', 'ListResourceTags', { KeyId }))
  const answers = useReads(reads)
  const known = answers.every(({ output }) => output)
  const { tags, setTags, written, removed, unseen, isShown } = useTagEdit(answers.map(({ output }) => output?.Tags ?? []))

  const operations = [
    ...(written.length ? ids.map(KeyId => operation('kms', 'TagResource', { KeyId, Tags: written })) : []),
    ...(removed.length ? ids.map(KeyId => operation('kms', 'UntagResource', { KeyId, TagKeys: removed })) : []),
  ]
  const check = () => Promise.all(reads.map((read, n) => checkCurrent(read, ({ Tags }) => isShown(n, Tags))))

  return html`
    <${ActionDialog} title=${`Tags for ${theseKeys(ids)}`} submit="Save changes" ...${{ operations, check }} changed=${operations.length > 0}
      why=${(!known && 'Loading tags …') || (!operations.length && 'No changes to save.')} onCancel=${onClose} onDone=${onClose}>
      <${KeyNames} ids=${ids} />
      <${Problem} error=${answers.find(({ error }) => error)?.error} />
      ${ids.length > 1 && html`<p>Only tags that all selected keys share are shown.</p>`}
      ${known && html`<${TagFields} tags=${tags} onInput=${setTags} />`}
      <${UnseenTags} tags=${unseen} />
    <//>`
}
