// What a change of several steps had done when it failed.
import { Notice } from './kit/notice.js'
import { html } from './vendor/preact.js'

/** namesIn returns what an operation is about. @param {AWS.AnyOperation} operation */
const namesIn = ({ input }) => Object.entries(input)
  .filter(([member, value]) => /(Name|Id|Arn|Region)$/.test(member) && typeof value === 'string')
  .map(([, value]) => value.replace(/^arn:.*\//, ''))
  .join(', ')

/** Progress lists the steps that have succeeded. @param {{ completed: AWS.AnyOperation[] }} props */
export const Progress = ({ completed }) => html`
  <${Notice} is="atRisk" title="The change is incomplete">
    <p>These steps have succeeded. Try again to continue with the remaining steps.</p>
    <ul class="removals" aria-label="Completed steps">
      ${completed.map(operation => html`<li><code>${operation.name}</code> ${namesIn(operation)}</li>`)}
    </ul>
  <//>`
