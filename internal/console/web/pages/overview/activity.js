// The use of all KMS keys by day. Each measure has a chart and a scale of its own, so that few refusals are seen beside many calls.
import { operation } from '../../aws/operation.js'
import { Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { Problem, missingAction } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { Bars, FailedCalls, number } from './chart.js'

/** @typedef {{ title: string, member: 'UsedKeys' | 'Count' | 'Refused' }} Measure */

/** @type {Measure[]} */
const measures = [{ title: 'Keys used', member: 'UsedKeys' }, { title: 'Successful calls', member: 'Count' }, { title: 'Failed calls', member: 'Refused' }]

const dayText = new Intl.DateTimeFormat('en', { month: 'short', day: 'numeric', timeZone: 'UTC' })

/** Activity shows nothing to readers who may not look up events. */
export function Activity() {
  const { output, error } = useRead(operation('keyward', 'GetActivity'))
  if (missingAction(error)) return
  if (!output) return html`<${Problem} error=${error} title="Cannot show key activity" />`
  const first = output.CountedSince.toISOString().slice(0, 10)
  const days = output.Days.filter(({ Day }, n) => Day >= first || n === output.Days.length - 1) // earlier days are unknown, not empty
  return html`
    <section class="panel activity" aria-label="Key activity">
      <h2>Key activity</h2>
      <div class="charts">${measures.map(measure => html`<${Chart} measure=${measure} days=${days} />`)}</div>
      <small>
        Cryptographic calls per day (UTC) for keys in this account and Region, as of <${Time} at=${output.Time} />. Calls for keys that do not exist are not counted.
        ${days[0].Day === first && html` Counted since <${Time} at=${output.CountedSince} />.`}
      </small>
      <details>
        <summary>Show the numbers</summary>
        <table>
          <thead><tr><th scope="col">Day</th>${measures.map(({ title }) => html`<th scope="col">${title}</th>`)}</tr></thead>
          <tbody>
            ${days.toReversed().map(day => html`<tr><th scope="row">${day.Day}</th>${measures.map(({ member }) => html`<td>${number(day[member])}</td>`)}</tr>`)}
          </tbody>
        </table>
      </details>
    </section>`
}

/** @param {{ measure: Measure, days: AWS.DayOfActivity[] }} props */
function Chart({ measure: { title, member }, days }) {
  const values = days.map(day => day[member])
  const most = Math.max(...values)
  const busiest = days[values.lastIndexOf(most)].Day
  return html`
    <figure class=${member === 'Refused' ? 'broken' : ''}>
      <figcaption>${member === 'Refused' ? html`<${FailedCalls} since=${new Date(days[days.length - 1].Day)} />` : title} <span><strong>${number(values[values.length - 1])}</strong> today</span></figcaption>
      <small>${most ? `Daily peak: ${number(most)}` : `None in ${days.length} days`}</small>
      <${Bars} values=${values} names=${days.map(day => day.Day)}
        label=${`${title} by day since ${days[0].Day}: ${most ? `at most ${number(most)}, on ${busiest}` : 'none'}`} />
      <small class="axis" aria-hidden="true"><span>${dayText.format(new Date(days[0].Day))}</span><span>Today</span></small>
    </figure>`
}
