// Editing stored tags, which a colleague may change at the same time.
import { equal } from '../../aws/values.js'
import { Notice } from '../../kit/notice.js'
import { html, useState } from '../../vendor/preact.js'

/** @typedef {import('./tags.js').Tag} Tag */

/** @param {Tag[]} tags @param {Tag} tag */
const has = (tags, tag) => tags.some(({ TagKey, TagValue }) => TagKey === tag.TagKey && TagValue === tag.TagValue)

/**
 * useTagEdit returns the state of a form that edits the tags that resources share. It changes only the
 * tags that the reader has changed.
 *
 * @param {Tag[][]} stored the current tags of each resource
 */
export function useTagEdit(stored) {
  const [edit, setEdit] = useState(/** @type {{ base: Tag[], tags: Tag[] } | null} */ (null))
  const common = stored[0]?.filter(tag => stored.every(tags => has(tags, tag))) ?? []
  const { base, tags } = edit ?? { base: common, tags: common }

  const written = tags.filter(tag => !has(base, tag))
  const removed = base.map(({ TagKey }) => TagKey).filter(name => !tags.some(({ TagKey }) => TagKey === name))

  /** unseenIn returns the tags that saving would replace or remove, although the form never had them. @param {Tag[]} all */
  const unseenIn = all => all.filter(tag => !has(base, tag) && !has(written, tag) &&
    (removed.includes(tag.TagKey) || written.some(({ TagKey }) => TagKey === tag.TagKey)))

  return {
    tags,
    setTags: (/** @type {Tag[]} */ tags) => setEdit({ base, tags }),
    written,
    removed,
    unseen: stored.flatMap(unseenIn),
    /** isShown reports whether the form announces all that the nth resource would lose. @param {number} n @param {Tag[]} now */
    isShown: (n, now) => equal(unseenIn(now), unseenIn(stored[n])),
  }
}

/** UnseenTags announces the tags that saving would overwrite. @param {{ tags: Tag[] }} props */
export const UnseenTags = ({ tags }) => tags.length > 0 && html`
  <${Notice} is="atRisk" title="Saving replaces or removes these existing tags">
    <ul>${[...new Set(tags.map(({ TagKey, TagValue }) => `${TagKey} = ${TagValue}`))].map(text => html`<li>${text}</li>`)}</ul>
  <//>`
