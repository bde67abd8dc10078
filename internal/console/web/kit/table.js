import { html, useEffect, useState } from '../vendor/preact.js'
import { FilterBox, everything, select, valuesOf } from './filter.js'
import { Icon } from './icon.js'
import { Paging } from './paging.js'
import { PreferencesButton, usePreferences } from './preferences.js'
import { Long } from './text.js'

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} name
 * @property {(row: Row) => any} [cell] what the cell shows; its value if not given
 * @property {(row: Row) => string | number | string[] | undefined} [value] for sorting and filters, which the column does not have without it
 * @property {boolean} [optional] not shown until the reader chooses it in the preferences
 */

/** Readers see so many rows at a glance. */
const short = 10

/**
 * Table shows rows with a filter, sorting, pages and preferences that the browser keeps.
 *
 * @template Row
 * @param {object} props
 * @param {string} props.title
 * @param {Row[] | undefined} props.rows undefined until they are known
 * @param {(row: Row) => string} props.id
 * @param {Column<Row>[]} props.columns
 * @param {any} props.empty what to show if there are no rows
 * @param {any} [props.actions] buttons beside the title
 * @param {Set<string>} [props.selected] ids of the ticked rows
 * @param {(selected: Set<string>) => void} [props.onSelect] without it, rows cannot be ticked
 * @param {any} [props.filter] replaces the filter of the table, if the rows are already selected
 * @param {() => void} [props.readMore] reads further rows; undefined if there are none
 * @param {Sort} [props.order] how the rows are sorted at first; by the first column if not given
 * @param {1 | 2} [props.level] the level of the heading; short tables of level 2 have no tools, unless they have onView
 * @param {(view: { query: import('./filter.js').Query, sort: Sort }) => void} [props.onView] gets what the reader filters and sorts by
 */
export function Table({ title, rows, id, columns, empty, actions, selected = new Set(), onSelect, filter, readMore, level = 1, order: given, onView }) {
  const [preferences, setPreferences] = usePreferences(title, columns)
  const [query, setQuery] = useState(everything)
  const [sort, setSort] = useState(given ?? { column: columns[0].name, down: false })
  const [page, setPage] = useState(0)
  useEffect(() => onView?.({ query, sort }), [query, sort])

  const found = order(select(rows ?? [], columns, query), columns, sort)
  const pages = Math.max(1, Math.ceil(found.length / preferences.pageSize))
  const at = Math.min(page, pages - 1)
  const visible = found.slice(at * preferences.pageSize, (at + 1) * preferences.pageSize)
  const filtered = query.text !== '' || query.filters.length > 0 // onView may have left only the rows that match
  const hasTools = filter || filtered || (rows ?? []).length > (level === 1 || onView ? 0 : short)
  const shown = columns.filter(column => preferences.columns.includes(column.name))
  const atEnd = readMore && rows && (at + 1) * preferences.pageSize >= rows.length
  useEffect(() => { if (atEnd) readMore() }, [atEnd, rows?.length])
  const tick = (/** @type {string[]} */ ids, /** @type {boolean} */ on) => {
    const next = new Set(selected)
    for (const one of ids) on ? next.add(one) : next.delete(one)
    onSelect?.(next)
  }
  return html`
    <section class="table" aria-label=${title} aria-busy=${rows ? undefined : 'true'}>
      <header>
        ${level === 1 ? html`<h1 tabindex="-1">${title} <${Count} ...${{ rows, found, readMore }} /></h1>` : html`<h2>${title} <${Count} ...${{ rows, found, readMore }} /></h2>`}
        <div class="actions">${actions}</div>
      </header>
      ${hasTools && html`
        <div class="tools">
          ${filter ?? html`<${FilterBox} label=${`Filter ${title}`} ...${{ rows: rows ?? [], columns, query }} onChange=${setQuery} />`}
          <${Paging} at=${at} pages=${pages} onChange=${setPage} />
          <${PreferencesButton} ...${{ title, columns, preferences }} onChange=${setPreferences} />
        </div>`}
      ${rows && (rows.length || filtered) ? html`
        <div class="scroll" tabindex="0" role="group" aria-label=${title}>
          <table class=${preferences.wrap ? 'wrap' : ''}>
            <thead><tr>
              ${onSelect && html`<td><${Tick} label="Select all on this page" checked=${visible.length > 0 && visible.every(row => selected.has(id(row)))}
                onChange=${(/** @type {boolean} */ on) => tick(visible.map(id), on)} /></td>`}
              ${shown.map(column => html`<${Heading} ...${{ column, sort }} onSort=${setSort} />`)}
            </tr></thead>
            <tbody>
              ${visible.map(row => html`
                <tr key=${id(row)} aria-selected=${onSelect && selected.has(id(row))}>
                  ${onSelect && html`<td><${Tick} label=${`Select ${valuesOf(columns[0], row)[0] ?? id(row)}`} checked=${selected.has(id(row))}
                    onChange=${(/** @type {boolean} */ on) => tick([id(row)], on)} /></td>`}
                  ${shown.map(column => html`<${Cell} ...${{ column, row }} />`)}
                </tr>`)}
            </tbody>
          </table>
          ${!found.length && html`<p class="empty">No matches. <button type="button" class="link" onClick=${() => setQuery(everything)}>Clear the filter</button></p>`}
        </div>` : rows && html`<div class="empty">${empty}</div>`}
    </section>`
}

/** Values of more characters take several lines, so that the other columns stay in sight. */
const oneLine = 48

/** @param {{ column: Column<any>, row: any }} props */
function Cell({ column, row }) {
  const values = valuesOf(column, row)
  return html`
    <td class=${values.some(value => value?.length > oneLine) ? 'long' : undefined}>
      ${column.cell ? column.cell(row) : values.length ? html`<${Long} limit=${160}>${values.join(', ')}<//>` : '-'}
    </td>`
}

/** @param {{ rows: any[] | undefined, found: any[], readMore?: () => void }} props */
const Count = ({ rows, found, readMore }) => rows && html`<span class="count">(${found.length < rows.length && `${found.length} of `}${rows.length}${readMore && '+'})</span>`

/** @param {{ label: string, checked: boolean, onChange: (on: boolean) => void }} props */
const Tick = ({ label, checked, onChange }) => html`
  <input type="checkbox" aria-label=${label} checked=${checked} onChange=${(/** @type {On<HTMLInputElement>} */ event) => onChange(event.currentTarget.checked)} />`

/** @typedef {{ column: string, down: boolean }} Sort */

/** @param {{ column: Column<any>, sort: Sort, onSort: (sort: Sort) => void }} props */
function Heading({ column, sort, onSort }) {
  if (!column.value) return html`<th scope="col">${column.name}</th>`
  const current = sort.column === column.name
  return html`
    <th scope="col" aria-sort=${current ? (sort.down ? 'descending' : 'ascending') : undefined}>
      <button type="button" onClick=${() => onSort({ column: column.name, down: current && !sort.down })}>
        ${column.name}${current && html`<${Icon} name=${sort.down ? 'down' : 'up'} />`}
      </button>
    </th>`
}

const collator = new Intl.Collator(undefined, { numeric: true })

/** @template Row @param {Row[]} rows @param {Column<Row>[]} columns @param {Sort} sort */
function order(rows, columns, { column: name, down }) {
  const column = columns.find(column => column.name === name)
  if (!column?.value) return rows
  const sorted = rows.map(row => ({ row, value: valuesOf(column, row)[0] ?? '' }))
  // Rows without a value are last, whatever the direction.
  sorted.sort((a, b) => Number(!a.value) - Number(!b.value) || (down ? -1 : 1) * collator.compare(a.value, b.value))
  return sorted.map(({ row }) => row)
}
