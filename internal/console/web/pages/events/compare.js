import { Dialog } from '../../kit/dialog.js'
import { CheckField } from '../../kit/fields.js'
import { Time } from '../../kit/time.js'
import { html, useState } from '../../vendor/preact.js'
import { recordOf } from './events.js'

/** How many events can be compared (CloudTrail User Guide, "Viewing recent management events with the console"). */
export const maxCompared = 5

/** flatten returns the values of a record by their paths, such as requestParameters.keyId. @param {any} value @param {string} [path] @returns {[string, string][]} */
const flatten = (value, path = '') => (value && typeof value === 'object'
  ? Object.entries(value).flatMap(([name, member]) => flatten(member, path ? `${path}.${name}` : name))
  : [[path, String(value ?? '-')]])

/** CompareEvents shows the records of events side by side. @param {{ events: import('./events.js').Event[], onClose: () => void }} props */
export function CompareEvents({ events, onClose }) {
  const [all, setAll] = useState(false)
  const records = events.map(event => new Map(flatten(recordOf(event))))
  const paths = [...new Set(records.flatMap(record => [...record.keys()]))].map(path => {
    const values = records.map(record => record.get(path) ?? '-')
    return { path, values, differs: values.some(value => value !== values[0]) }
  })
  return html`
    <${Dialog} title="Compare event details" onClose=${onClose}>
      <div class="compare">
        <${CheckField} label="Show identical fields" checked=${all} onInput=${setAll} />
        <div class="scroll" tabindex="0" role="group" aria-label="Details">
          <table class="wrap">
            <thead><tr><th scope="col">Detail</th>${events.map(event => html`<th scope="col">${event.EventName}<br /><${Time} at=${event.EventTime} /></th>`)}</tr></thead>
            <tbody>
              ${paths.filter(({ differs }) => all || differs).map(({ path, values, differs }) => html`
                <tr><th scope="row">${path}</th>${values.map(value => html`<td>${all && differs ? html`<mark>${value}</mark>` : value}</td>`)}</tr>`)}
            </tbody>
          </table>
        </div>
      </div>
    <//>`
}
