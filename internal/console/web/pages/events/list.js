import { href, useAddress } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { download } from '../../kit/download.js'
import { Menu } from '../../kit/menu.js'
import { Notice } from '../../kit/notice.js'
import { Table } from '../../kit/table.js'
import { Time } from '../../kit/time.js'
import { Problem } from '../../problem.js'
import { html, useEffect, useMemo, useRef, useState } from '../../vendor/preact.js'
import { columnsOf, details } from './columns.js'
import { CompareEvents, maxCompared } from './compare.js'
import { Coverage } from './coverage.js'
import { csvOf, jsonOf, xlsxOf } from './download.js'
import { roleOf, useListing } from './events.js'
import { addressOf, attributes, filterOf, inputOf, inRange } from './filter.js'
import { LookupForm } from './lookup.js'
import { LookupCommand } from './lookupcommand.js'

/** @typedef {import('./events.js').Event} Event */

/** EventHistory lists the events that the database has. The address has the filter. @param {{ attribute?: string, value?: string }} props */
export function EventHistory({ attribute, value }) {
  const [filter, setFilter] = useFilter(attribute, value)
  const input = inputOf(filter)
  const { events, keyNames, reached, since, error, busy, readOlder } = useListing(operation('keyward', 'FindEvents', input))
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const [comparing, setComparing] = useState(false)

  const rows = events?.filter(event => inRange(filter, event))
  const chosen = rows?.filter(row => selected.has(row.EventId)) ?? []
  const why = chosen.length < 2 ? 'Select the events first.' : chosen.length > maxCompared ? `Only ${maxCompared} events can be compared.` : ''
  const suggestions = (/** @type {import('./filter.js').Attribute} */ attribute) => {
    const detail = details.find(({ name }) => name === attributes[attribute])
    const aliases = attribute === 'ResourceName' ? keyNames?.map(({ Name }) => Name).filter(name => name.startsWith('alias/')) : []
    const roles = attribute === 'Username' ? events?.map(roleOf) : []
    return [...new Set([...aliases ?? [], ...roles ?? [], ...(detail && events?.flatMap(event => detail.text(event).split(', '))) ?? []])].filter(Boolean)
  }
  return html`
    <${Problem} error=${error} />
    <${Table} title="Event history" id=${(/** @type {Event} */ row) => row.EventId} ...${{ rows, selected }} columns=${columnsOf(keyNames)} onSelect=${setSelected}
      readMore=${readOlder} filter=${html`<${LookupForm} ...${{ filter, suggestions }} onChange=${setFilter} />`}
      actions=${html`
        <${Button} why=${why} onClick=${() => setComparing(true)}>Compare event details<//>
        <${Download} key=${JSON.stringify(input)} ...${{ rows, readOlder }} inFilter=${(/** @type {Event} */ event) => inRange(filter, event)} />`}
      empty=${html`
        <p>${reached ? 'No match so far.' : 'No matching events.'}</p>
        ${filter.show !== 'all' && html`<${Button} onClick=${() => setFilter({ ...filter, show: 'all' })}>Search all calls<//>`}`} />
    ${reached && html`
      <${Notice} is="unknown">
        <p class="searched">The search went back to <${Time} at=${reached} />. Older events have not been searched yet.</p>
        <div class="actions"><${Button} busy=${busy} onClick=${readOlder}>Search older events<//></div>
      <//>`}
    ${events && html`<p><small><${Coverage} since=${since} /></small></p>`}
    ${comparing && html`<${CompareEvents} events=${chosen} onClose=${() => setComparing(false)} />`}
    <${LookupCommand} input=${input} events=${events} />`
}

/** useFilter returns the filter of the address, and a function that changes both without leaving the page. @param {string} [attribute] @param {string} [value] */
function useFilter(attribute, value) {
  const address = useAddress()
  const first = useMemo(() => filterOf(attribute, value), [address])
  const [changed, setChanged] = useState({ address, filter: first })
  const change = (/** @type {import('./filter.js').Filter} */ filter) => {
    history.replaceState(null, '', href(...addressOf(filter)))
    setChanged({ address, filter })
  }
  return /** @type {const} */ ([changed.address === address ? changed.filter : first, change])
}

/**
 * Download saves all events of the lookup in a file. It reads those that the table does not have yet.
 *
 * @param {{ rows?: Event[], inFilter: (event: Event) => boolean, readOlder: ReturnType<typeof useListing>['readOlder'] }} props
 */
function Download({ rows = [], inFilter, readOlder }) {
  const [reading, setReading] = useState(false)
  const [error, setError] = useState(/** @type {Error | undefined} */ (undefined))
  const stopped = useRef(false)
  const stop = () => {
    stopped.current = true
    setReading(false)
  }
  useEffect(() => stop, [])
  const save = async (/** @type {string} */ name, /** @type {(events: Event[]) => string | Promise<Blob>} */ format) => {
    let all = /** @type {import('./events.js').Known | undefined} */ ({ events: rows, next: readOlder && 'more' })
    stopped.current = false
    setError(undefined)
    setReading(true)
    while (all?.next && !stopped.current) all = await readOlder?.()
    try {
      if (all && !stopped.current) download(name, await format(all.events.filter(inFilter)))
    } catch (error) {
      setError(/** @type {Error} */ (error))
    }
    setReading(false)
  }
  if (reading) return html`<span role="status">Reading events: ${rows.length} …</span><${Button} onClick=${stop}>Stop<//>`
  return html`
    <${Menu} label="Download events" items=${[
      { text: 'Download as spreadsheet (XLSX)', onSelect: () => save('event_history.xlsx', xlsxOf) },
      { text: 'Download as CSV', onSelect: () => save('event_history.csv', csvOf) },
      { text: 'Download as JSON', onSelect: () => save('event_history.json', jsonOf) },
    ]} />
    <${Problem} error=${error} />`
}
