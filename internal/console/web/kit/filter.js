import { html, useId, useState } from '../vendor/preact.js'
import { Button } from './button.js'
import { bare } from './pasted.js'

/**
 * Filters select rows by the values of columns, and by a text that any column may contain.
 *
 * @typedef {{ column: string, value: string }} Filter
 * @typedef {{ text: string, filters: Filter[], any?: boolean }} Query any joins the filters by "or" instead of "and"
 */

/** @type {Query} */
export const everything = { text: '', filters: [] }

const maxSuggestions = 200

/** valuesOf returns the texts of a cell. @template Row @param {import('./table.js').Column<Row>} column @param {Row} row */
export function valuesOf(column, row) {
  const value = column.value?.(row)
  return Array.isArray(value) ? value : value === undefined ? [] : [String(value)]
}

/** columnOf returns the column that a text like "Status = ena" names. @template Row @param {import('./table.js').Column<Row>[]} columns @param {string} text */
export const columnOf = (columns, text) => columns.find(column => column.value && text.startsWith(`${column.name} =`))

/** select returns the rows that a query describes. @template Row @param {Row[]} rows @param {import('./table.js').Column<Row>[]} columns @param {Query} query */
export function select(rows, columns, { text, filters, any }) {
  const named = columnOf(columns, text)
  const wanted = bare(named ? text.slice(named.name.length + 2) : text).toLowerCase()
  const searched = named ? [named] : columns
  const contains = (/** @type {string} */ value) => value.includes(wanted) || (value && wanted.endsWith(`/${value}`)) // an ARN ends with the id
  return rows.filter(row => {
    const matches = (/** @type {Filter} */ { column, value }) => columns.some(one => one.name === column && valuesOf(one, row).includes(value))
    return (!filters.length || (any ? filters.some(matches) : filters.every(matches))) &&
      (!wanted || searched.some(column => valuesOf(column, row).some(value => contains(value.toLowerCase()))))
  })
}

/**
 * FilterBox edits a query. It suggests columns, and then the values that exist.
 *
 * @template Row
 * @param {{ label: string, rows: Row[], columns: import('./table.js').Column<Row>[], query: Query, onChange: (query: Query) => void }} props
 */
export function FilterBox({ label, rows, columns, query, onChange }) {
  const id = useId()
  const [typing, setTyping] = useState(false)
  const suggestions = new Map()
  const named = columnOf(columns, query.text)
  if (typing && named) {
    for (const row of rows) {
      if (suggestions.size === maxSuggestions) break
      for (const value of valuesOf(named, row)) suggestions.set(`${named.name} = ${value}`, { column: named.name, value })
    }
  }
  const options = named ? [...suggestions.keys()] : columns.filter(column => column.value).map(column => `${column.name} = `)
  const input = (/** @type {string} */ text) => {
    const chosen = suggestions.get(text)
    onChange(chosen ? { ...query, text: '', filters: [...query.filters, chosen] } : { ...query, text })
  }
  return html`
    <div class="filter">
      <input type="search" aria-label=${label} placeholder=${label} list=${id} value=${query.text} onFocus=${() => setTyping(true)}
        onKeyDown=${(/** @type {KeyboardEvent} */ event) => { if (event.key === 'Enter') event.preventDefault() }}
        onInput=${(/** @type {On<HTMLInputElement>} */ event) => input(event.currentTarget.value)} />
      <datalist id=${id}>${options.map(text => html`<option value=${text} />`)}</datalist>
      ${query.filters.map((filter, n) => html`
        ${n > 0 && html`
          <button type="button" class="link" onClick=${() => onChange({ ...query, any: !query.any })} aria-label="Switch between AND and OR">
            ${query.any ? 'or' : 'and'}
          </button>`}
        <span class="token">${filter.column} = ${filter.value}
          <${Button} icon="close" onClick=${() => onChange({ ...query, filters: query.filters.filter(one => one !== filter) })}>
            ${`Remove the filter ${filter.column} = ${filter.value}`}<//>
        </span>`)}
    </div>`
}
