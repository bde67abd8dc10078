// All times are in UTC, as in events, logs, commands and the doctor, so that readers can compare them.
import { html } from '../vendor/preact.js'

// The Swedish format is 2026-12-22 09:14:05.
const local = new Intl.DateTimeFormat('sv', { dateStyle: 'short', timeStyle: 'long' })
// Not "yesterday" or "next month": 29 hours ago can be the day before yesterday.
const relative = new Intl.RelativeTimeFormat('en', { numeric: 'always' })

/** @type {[Intl.RelativeTimeFormatUnit, number][]} */
const units = [['year', 31_557_600], ['month', 2_629_800], ['day', 86_400], ['hour', 3600], ['minute', 60]]

/** timeText returns a time such as 2026-12-22 09:14:05 UTC. @param {Date} at */
export const timeText = at => `${at.toISOString().slice(0, 19).replace('T', ' ')} UTC`

/** Time shows a time, and on hover also in the reader's zone. @param {{ at: Date | undefined }} props */
export const Time = ({ at }) => (at ? html`<time datetime=${at.toISOString()} title=${`Your time: ${local.format(at)}`}>${timeText(at)}</time>` : '-')

/** fieldText returns a time as a field of type datetime-local has it. @param {Date} at */
export const fieldText = at => at.toISOString().slice(0, 16)

/** fieldTime returns the time of a field of type datetime-local. @param {string} text */
export const fieldTime = text => new Date(`${text}Z`)

/** An event can seem to lie so many seconds in the future, because the server's time reaches the browser late. */
const skew = 10

/** fromNow returns the distance of a time from now, such as "in 12 days". @param {Date} at @param {Date} now */
export function fromNow(at, now) {
  const seconds = (at.getTime() - now.getTime()) / 1000
  const [unit, length] = units.find(([, length]) => Math.abs(seconds) >= length) ?? []
  if (!unit || !length) return seconds > skew ? 'in a moment' : 'just now'
  return relative.format(Math.round(seconds / length), unit)
}
