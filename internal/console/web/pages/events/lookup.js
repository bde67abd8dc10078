import { Button } from '../../kit/button.js'
import { SelectField, TextField } from '../../kit/fields.js'
import { idIn } from '../../places.js'
import { html, useId, useState } from '../../vendor/preact.js'
import { attributes, kinds, rangeOf, ranges } from './filter.js'

/** @typedef {import('./filter.js').Filter} Filter */
/** @typedef {import('./filter.js').Attribute} Attribute */

/** @type {Partial<Record<Attribute, string>>} */
const placeholders = { ResourceName: 'Name, ID or ARN', Username: 'User or role' }

/** @param {object} texts by value */
const optionsOf = texts => Object.entries(texts).map(([value, text]) => ({ value, text: text.text ?? text }))

/**
 * LookupForm edits a filter. Each value that the reader adds narrows it, or replaces the value of the same attribute.
 *
 * @param {{ filter: Filter, onChange: (filter: Filter) => void, suggestions: (attribute: Attribute) => string[] }} props
 */
export function LookupForm({ filter, onChange, suggestions }) {
  const { show, values, range, from, to } = filter
  const [attribute, setAttribute] = useState(/** @type {Attribute} */ ('ResourceName'))
  const [value, setValue] = useState('')
  const list = useId()
  const look = (/** @type {Partial<Filter>} */ change) => onChange({ ...filter, ...change })
  const add = (/** @type {Event} */ event) => {
    event.preventDefault()
    if (idIn(value)) look({ values: { ...values, [attribute]: idIn(value) } })
    setValue('')
  }
  const remove = (/** @type {string} */ name) => look({ values: Object.fromEntries(Object.entries(values).filter(([other]) => other !== name)) })
  return html`
    <form class="lookup" role="search" aria-label="Events" onSubmit=${add}>
      <${SelectField} label="Show" value=${show} options=${optionsOf(kinds)} onInput=${(/** @type {string} */ show) => look({ show })} />
      <${SelectField} label="Time range" value=${range} options=${[{ value: '', text: 'Entire history' }, ...optionsOf(ranges)]}
        onInput=${(/** @type {string} */ range) => look(rangeOf(range))} />
      ${range === 'custom' && html`
        <${TextField} type="datetime-local" label="From (UTC)" value=${from} onInput=${(/** @type {string} */ from) => look({ from })} max=${to} />
        <${TextField} type="datetime-local" label="To (UTC)" value=${to} onInput=${(/** @type {string} */ to) => look({ to })} min=${from} />`}
      <div class="add">
        <${SelectField} label="Lookup attributes" value=${attribute} options=${optionsOf(attributes)} onInput=${setAttribute} />
        <${TextField} label=${attributes[attribute]} value=${value} onInput=${setValue} list=${list} placeholder=${placeholders[attribute] ?? ''} />
        <datalist id=${list}>${suggestions(attribute).map(value => html`<option value=${value} />`)}</datalist>
        <button>Add filter</button>
      </div>
      <div class="tokens">
        ${Object.entries(values).map(([name, value]) => {
          const text = `${attributes[/** @type {Attribute} */ (name)]} = ${value}`
          return html`<span class="token" key=${name}>${text}<${Button} icon="close" onClick=${() => remove(name)}>${`Remove the filter ${text}`}<//></span>`
        })}
      </div>
    </form>`
}
