// The keys of a Region, for tables. If there are too many for the browser, the server searches them.
import { operation } from '../../aws/operation.js'
import { everything } from '../../kit/filter.js'
import { Notice } from '../../kit/notice.js'
import { bare } from '../../kit/pasted.js'
import { useRead } from '../../live.js'
import { html, useEffect, useState } from '../../vendor/preact.js'

/** @typedef {{ query: import('../../kit/filter.js').Query, sort: import('../../kit/table.js').Sort }} View */

/** The browser filters and sorts this many keys. If there are more, the server selects them. */
const MaxResults = 5000
/** The longest text that FindKeys accepts. */
const maxText = 256

/** Orders of the server by column. @type {Record<string, string>} */
const orders = {
  Aliases: 'Alias', 'Key ID': 'KeyId', Status: 'KeyState', 'Key spec': 'KeySpec', 'Key usage': 'KeyUsage', Origin: 'Origin', 'Creation date': 'CreationDate',
  'Expiration date': 'ValidTo', 'Last used': 'LastUse',
}

const typingTime = 300

/** useSearchText returns the text of a table's filter for the server, when the reader pauses. @param {string} typed */
export function useSearchText(typed) {
  const [text, setText] = useState('')
  useEffect(() => {
    const typing = setTimeout(() => setText(typed.includes(' =') ? '' : bare(typed).slice(0, maxText)), typingTime)
    return () => clearTimeout(typing)
  }, [typed])
  return text
}

/** useFoundKeys returns the keys of the Region; if there are too many, those that the reader looks for. Pass onView to their table. */
export function useFoundKeys() {
  const [view, onView] = useState(/** @type {View} */ ({ query: everything, sort: { column: '', down: false } }))
  const { query, sort } = view
  const all = useRead(operation('keyward', 'FindKeys', { MaxResults }))
  const Text = useSearchText(query.text)
  const SortBy = (sort.down ? '-' : '') + (orders[sort.column] ?? 'Alias')
  const differs = Text !== '' || SortBy !== 'Alias' // from the server's default, which is read already
  const some = useRead(differs && !!all.output?.NextToken && operation('keyward', 'FindKeys', { MaxResults, SortBy, ...(Text && { Text }) }))
  return { ...(some.output || some.error ? some : all), view, onView }
}

/** MoreKeys says how to find the keys that a table lacks. @param {{ output?: AWS.Output<'keyward', 'FindKeys'> }} props */
export const MoreKeys = ({ output }) => output?.NextToken && html`
  <${Notice} is="atRisk" title=${`${output.Keys.length.toLocaleString('en')} of ${output.Total.toLocaleString('en')} keys are shown`}>
    To find other keys, enter part of an alias or key ID. Column filters apply only to the keys shown.
  <//>`
