import { html } from '../../vendor/preact.js'
import { failuresSince } from './failures.js'

/** @param {number} n */
export const number = n => n.toLocaleString('en')

/** FailedCalls is a chart title that links to the failures. @param {{ since: Date }} props */
export const FailedCalls = ({ since }) => html`<a href=${failuresSince(since)}>Failed calls</a>`

/** Bars draws a bar for each value, from zero. Any value but zero gets a visible one. @param {{ label: string, values: number[], names: string[] }} props */
export function Bars({ label, values, names }) {
  const most = Math.max(...values)
  return html`
    <svg viewBox="0 0 ${values.length} 100" preserveAspectRatio="none" role="img" aria-label=${label}>
      ${values.map((value, n) => {
        const height = Math.max(3, 100 * value / most)
        return value > 0 && html`<rect x=${n + 0.12} width="0.76" y=${100 - height} height=${height}><title>${names[n]}: ${number(value)}</title></rect>`
      })}
    </svg>`
}
