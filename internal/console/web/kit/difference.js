import { structuredPatch } from '../vendor/diff.js'
import { html } from '../vendor/preact.js'

/** compare returns the lines of two texts that differ, with some of those around them. @param {string} before @param {string} after */
function compare(before, after) {
  const { hunks } = structuredPatch('', '', before + '\n', after + '\n', '', '', { context: 2 })
  const lines = hunks.flatMap((hunk, n) => (n > 0 ? ['…', ...hunk.lines] : hunk.lines))
  return lines.map(line => ({ sign: line[0], text: line.slice(1) }))
}

/** Difference shows which lines of a text were removed and added. @param {{ label: string, before: string, after: string }} props */
export const Difference = ({ label, before, after }) => before !== after && html`
  <pre class="difference" tabindex="0" role="group" aria-label=${label}>
    ${compare(before, after).map(({ sign, text }) =>
      sign === '-' ? html`<del>- ${text}</del>` : sign === '+' ? html`<ins>+ ${text}</ins>` : html`<span>${sign} ${text}</span>`)}
  </pre>`
