import * as kept from '../kept.js'
import { html, useEffect, useState } from '../vendor/preact.js'
import { Button } from './button.js'
import { Dialog } from './dialog.js'
import { CheckField, SelectField } from './fields.js'

/** @typedef {{ columns: string[], pageSize: number, wrap: boolean }} Preferences */

const pageSizes = ['10', '20', '50', '100']

/** usePreferences returns what the reader chose for a table earlier, or the defaults. @param {string} table @param {import('./table.js').Column<any>[]} columns @returns {[Preferences, (chosen: Preferences) => void]} */
export function usePreferences(table, columns) {
  const defaults = { columns: columns.filter(column => !column.optional).map(column => column.name), pageSize: 20, wrap: false }
  const [chosen, setChosen] = useState(/** @type {Preferences | null} */ (null))
  const name = `table ${table}`
  useEffect(() => { kept.read(name).then(found => found && setChosen(found)) }, [name])
  return [chosen ?? defaults, next => {
    setChosen(next)
    kept.write(name, next)
  }]
}

/**
 * PreferencesButton opens the dialog Preferences of a table.
 *
 * @param {{ title: string, columns: import('./table.js').Column<any>[], preferences: Preferences, onChange: (chosen: Preferences) => void }} props
 */
export function PreferencesButton({ title, columns, preferences, onChange }) {
  const [draft, setDraft] = useState(/** @type {Preferences | null} */ (null))
  const confirm = (/** @type {Event} */ event) => {
    event.preventDefault()
    if (draft) onChange(draft)
    setDraft(null)
  }
  return html`
    <${Button} icon="gear" onClick=${() => setDraft(preferences)}>${`Preferences for ${title}`}<//>
    ${draft && html`
      <${Dialog} title="Preferences" onClose=${() => setDraft(null)}>
        <form onSubmit=${confirm}>
          <fieldset><legend>Visible columns</legend>
            ${columns.map(({ name }, n) => html`
              <${CheckField} label=${name} checked=${draft.columns.includes(name)} why=${n === 0 ? 'Always shown' : ''}
                onInput=${(/** @type {boolean} */ on) => setDraft({ ...draft, columns: on ? [...draft.columns, name] : draft.columns.filter(one => one !== name) })} />`)}
          </fieldset>
          <${SelectField} label="Page size" value=${String(draft.pageSize)} options=${pageSizes.map(value => ({ value }))}
            onInput=${(/** @type {string} */ size) => setDraft({ ...draft, pageSize: Number(size) })} />
          <${CheckField} label="Wrap lines" checked=${draft.wrap} onInput=${(/** @type {boolean} */ wrap) => setDraft({ ...draft, wrap })} />
          <footer><${Button} onClick=${() => setDraft(null)}>Cancel<//><${Button} primary>Confirm<//></footer>
        </form>
      <//>`}`
}
