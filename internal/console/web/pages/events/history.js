import { address, href } from '../../address.js'
import { now } from '../../changes.js'
import { Coverage } from './coverage.js'
import { recordOf, useEvents, userOf } from './events.js'
import { Outcome } from './outcome.js'
import { subjectOf } from './subject.js'
import { Button } from '../../kit/button.js'
import { fromNow } from '../../kit/time.js'
import { Problem } from '../../problem.js'
import { html, useLayoutEffect, useRef, useState } from '../../vendor/preact.js'

/** A line of the history. @typedef {{ at: Date, text: string, by?: string, error?: string, href?: string, count: number, subjects: string[] }} Line */

/** Continuous backups follow every new key with these events, which would displace the changes themselves. */
const routine = ['BeginContinuousBackup', 'BackUpClusters', 'EndContinuousBackup', 'ReportContinuousBackups']

/**
 * History shows the changes that concern an object: who did what, when, and whether it worked.
 *
 * @param {object} props
 * @param {string} [props.title]
 * @param {string[]} [props.ids] of the object, and then of everything that it depends on; without them, it shows all changes
 * @param {{ at: Date, text: string, href: string }[]} [props.marks] other things that happened, such as backups
 * @param {Map<string, string>} [props.names] of things by their IDs
 * @param {number} [props.limit] the number of lines, if the event history has the others
 */
export function History({ title = 'History', ids, marks = [], names, limit }) {
  const { events, keyNames, since, error, busy, readOlder } = useEvents(ids)
  const [open, setOpen] = useState(false)
  const [list, hidesLines] = useOverflow()
  const showOlder = () => {
    setOpen(true)
    if (!hidesLines) readOlder?.()
  }
  const nameOf = (/** @type {string} */ id) => names?.get(id) ?? keyNames?.find(({ KeyId }) => KeyId === id)?.Name ?? id
  const oldest = readOlder && events?.length ? events[events.length - 1].EventTime : new Date(0)
  const changes = (events ?? []).filter(event => ids || !routine.includes(event.EventName) || recordOf(event).errorCode)
  const lines = [...changes.map(event => lineOf(event, ids?.[0])), ...marks.filter(mark => mark.at >= oldest).map(mark => ({ ...mark, count: 1, subjects: [] }))]
  return html`
    <section class="history ${open ? 'open' : ''}" aria-label=${title}>
      <h2>${title}</h2>
      <${Problem} error=${error} />
      ${events && !lines.length && !readOlder && html`<p>No changes were recorded in ${address.region}. <${Coverage} since=${since} /></p>`}
      <ol ref=${list} onScroll=${() => setOpen(true)}>
        ${fold(lines.toSorted((a, b) => Number(b.at) - Number(a.at))).slice(0, limit).map(line => html`
          <li>
            <span><a href=${line.href}>${line.text}</a>${line.count > 1 && ` × ${line.count}`}${line.by && html` <span class="by">by <bdi>${line.by}</bdi></span>`}</span>
            <time datetime=${line.at.toISOString()} title=${line.at.toISOString()}>${fromNow(line.at, now())}</time>
            ${line.subjects.length > 0 && html`
              <span class="subject"><bdi title=${line.subjects[0]}>${nameOf(line.subjects[0])}</bdi>${line.subjects.length > 1 && ` and ${line.subjects.length - 1} ${line.subjects.length > 2 ? 'others' : 'other'}`}</span>`}
            <${Outcome} code=${line.error} />
          </li>`)}
      </ol>
      ${limit ? html`<p><a href=${href('events')}>Event history</a></p>` : (hidesLines || readOlder) && html`<${Button} busy=${busy} onClick=${showOlder}>Show older changes<//>`}
    </section>`
}

/** useOverflow returns a reference for a list, and whether it hides lines. Those that do not fit wrap to a column out of sight. */
function useOverflow() {
  const list = useRef(/** @type {HTMLOListElement | null} */ (null))
  const [hides, setHides] = useState(false)
  const measure = () => setHides(!!list.current && list.current.scrollWidth > 1.5 * list.current.clientWidth)
  useLayoutEffect(measure)
  useLayoutEffect(() => {
    const observer = new ResizeObserver(measure)
    if (list.current) observer.observe(list.current)
    return () => observer.disconnect()
  }, [])
  return /** @type {const} */ ([list, hides])
}

/** @param {import('./events.js').Event} event @param {string} [own] the object of the page, which needs no name @returns {Line} */
function lineOf(event, own) {
  const subjects = [subjectOf(event)].filter(subject => subject && subject !== own)
  return { at: event.EventTime, text: event.EventName, by: userOf(event), error: recordOf(event).errorCode, href: href('events', event.EventId), count: 1, subjects }
}

/** fold joins lines in a row that differ only in their times and subjects. @param {Line[]} lines */
function fold(lines) {
  const folded = /** @type {Line[]} */ ([])
  for (const line of lines) {
    const last = folded[folded.length - 1]
    if (last?.text === line.text && last.by === line.by && last.error === line.error) {
      last.count++
      last.subjects = [...new Set([...last.subjects, ...line.subjects])]
    } else folded.push(line)
  }
  return folded
}
