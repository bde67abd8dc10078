// The cryptographic calls of the last hours. Refusals have a scale of their own, so that a few are seen beside many calls.
import { operation } from '../../aws/operation.js'
import { Time } from '../../kit/time.js'
import { refresh, useRead } from '../../live.js'
import { html, useEffect } from '../../vendor/preact.js'
import { Bars, FailedCalls, number } from './chart.js'
import { Failures, isFailing } from './failures.js'

const activity = operation('keyward', 'GetActivity')

/** Calls are no changes, so the page reads their counts again after this time, in milliseconds. */
const refreshTime = 30_000

/** @param {Date} at */
const clock = at => at.toISOString().slice(11, 16)

/** Minutes draws the calls by minute, and describes failures unless the top of the page does. @param {{ diagnosis?: import('./failures.js').Report }} props */
export function Minutes({ diagnosis }) {
  const { output } = useRead(activity)
  useEffect(() => {
    if (!output) return
    const timer = setInterval(() => document.hidden || refresh(activity), refreshTime)
    return () => clearInterval(timer)
  }, [!output])
  if (!output) return
  const { Minutes: minutes, Failures: failures, UncountedTime } = output
  const hours = minutes.length / 60
  return html`
    <section class="panel activity minutes" aria-label="Calls by minute">
      <h2>Calls by minute</h2>
      ${failures && !isFailing(output, diagnosis) && html`<p><${Failures} of=${failures} /></p>`}
      ${minutes.some(({ Count, Refused }) => Count + Refused > 0) ? html`
        <div class="charts">
          <${Chart} title="Successful calls" member="Count" minutes=${minutes} />
          <${Chart} title="Failed calls" member="Refused" minutes=${minutes} />
          <${Axis} minutes=${minutes} />
        </div>
        <small>Cryptographic calls in this account and Region during the ${hours} hours before <${Time} at=${output.Time} />. Calls with invalid credentials are not counted.</small>`
    : html`<p>No cryptographic calls in the ${hours} hours before <${Time} at=${output.Time} />.</p>`}
      ${UncountedTime && html`<small>Calls before <${Time} at=${UncountedTime} /> may be missing: keyward is still indexing events recorded by an earlier release.</small>`}
    </section>`
}

/** @param {{ title: string, member: 'Count' | 'Refused', minutes: AWS.MinuteOfActivity[] }} props */
function Chart({ title, member, minutes }) {
  const values = minutes.map(minute => minute[member])
  const names = minutes.map(minute => clock(minute.Time))
  const most = Math.max(...values)
  const summary = most ? `Peak: ${number(most)} per minute at ${names[values.lastIndexOf(most)]}` : 'none'
  return html`
    <figure class=${member === 'Refused' ? 'broken' : ''}>
      <figcaption>${member === 'Refused' ? html`<${FailedCalls} since=${minutes[0].Time} />` : title} <small>${summary}</small></figcaption>
      <${Bars} label=${`${title} by minute since ${names[0]}: ${summary}`} ...${{ values, names }} />
    </figure>`
}

/** Axis names each half hour that is not too near an end. @param {{ minutes: AWS.MinuteOfActivity[] }} props */
const Axis = ({ minutes }) => html`
  <svg class="ticks" aria-hidden="true">
    ${minutes.map(({ Time: at }, n) => at.getUTCMinutes() % 30 === 0 && n > 10 && n < minutes.length - 26 && html`
      <svg x="${100 * n / minutes.length}%"><line y2="5" /><text y="18" text-anchor="middle">${clock(at)}</text></svg>`)}
    <text x="100%" y="18" text-anchor="end">Now</text>
  </svg>`
