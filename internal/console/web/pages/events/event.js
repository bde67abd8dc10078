import { CommandFor } from '../../action.js'
import { address } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Command, Id } from '../../kit/copy.js'
import { Status } from '../../kit/status.js'
import { readOnce } from '../../live.js'
import { placeOf } from '../../places.js'
import { Problem } from '../../problem.js'
import { html, useEffect, useState } from '../../vendor/preact.js'
import { details } from './columns.js'
import { Coverage } from './coverage.js'
import { lookupBy, recordOf } from './events.js'
import { History } from './history.js'
import { LeftMaterial } from './leftmaterial.js'
import { messageOf, WhyRefused } from './refusal.js'

/** @typedef {import('./events.js').Event} Event */

/** EventPage shows an event, what it refers to, and its record. @param {{ id: string }} props */
export function EventPage({ id }) {
  const lookup = lookupBy('EventId', id)
  const [{ output, error }, setAnswer] = useState(/** @type {import('../../live.js').Answer<import('./events.js').Page>} */ ({}))
  useEffect(() => { readOnce(operation('keyward', 'FindEvents', lookup)).then(setAnswer) }, []) // events do not change
  const event = output?.Events[0]
  if (!event) return html`<h1 tabindex="-1">Event</h1><${Problem} error=${error} />${output && html`<p>Event ${id} was not found in ${address.region}. <${Coverage} since=${output.CompleteSince} /></p>`}`
  const record = recordOf(event)
  const keys = event.Resources?.map(one => placeOf(one.ResourceName)).filter(({ kind }) => kind === 'KMS key').map(key => key.id) ?? []
  return html`
    <header class="title">
      <h1 tabindex="-1">${event.EventName}</h1>
      ${record.errorCode ? html`<${Status} is="broken">${record.errorCode}<//>` : html`<${Status} is="well">Succeeded<//>`}
    </header>
    ${record.errorMessage && html`<p>${messageOf(record.errorMessage)}</p>`}
    <${WhyRefused} record=${record} />
    <${LeftMaterial} record=${record} />
    <dl class="details">
      ${details.filter(({ name }) => !/^(Event name|Error code|Role name|Resource .*)$/.test(name)).map(({ name, text, cell }) => html`
        <div class=${name.endsWith(' ID') ? 'wide' : ''}><dt>${name}</dt><dd>${name === 'Event ID' ? html`<${Id}>${id}<//>` : cell?.(event) ?? (text(event) || '-')}</dd></div>`)}
    </dl>
    <${Resources} event=${event} keyNames=${output.KeyNames} />
    ${record.errorCode && keys.length > 0 && html`<${History} title="Latest changes to the key" ids=${keys} limit=${5} />`}
    <section class="commands">
      <h2>Event record</h2>
      <${Command} label="Copy the event record">${JSON.stringify(record, null, 2)}<//>
      <h2>Equivalent CLI commands</h2>
      <${CommandFor} operation=${operation('cloudtrail', 'LookupEvents', lookup)} />
    </section>`
}

/** Ids and ARNs in records. */
const names = /arn:[\w-]+:(?:kms|cloudhsm):[\w-]*:\d*:[\w/-]+|\b(?:cks|cluster|backup|vpc|subnet|sg|acl)-[0-9a-z]{8,}/g

/** Resources links to what the record mentions. Events of key stores list no resources. @param {{ event: Event, keyNames?: AWS.KeyName[] }} props */
function Resources({ event, keyNames }) {
  const rows = new Map()
  const mentioned = (event.CloudTrailEvent.match(names) ?? []).map(ResourceName => ({ ResourceName, ResourceType: '-' }))
  for (const { ResourceName: name, ResourceType } of [...(event.Resources ?? []), ...mentioned]) {
    const { id, kind = ResourceType, href } = placeOf(name)
    if (!rows.has(id)) rows.set(id, { name, kind, href, alias: keyNames?.find(({ KeyId }) => KeyId === id)?.Name })
  }
  return html`
    <section class="table referenced">
      <header><h2>Resources referenced</h2></header>
      ${rows.size ? html`
        <div class="scroll" tabindex="0" role="group" aria-label="Resources referenced">
          <table>
            <thead><tr><th scope="col">Resource type</th><th scope="col">Resource name</th></tr></thead>
            <tbody>
              ${[...rows.values()].map(({ name, kind, href, alias }) => html`
                <tr><td>${kind}${alias?.startsWith('alias/') && ` (${alias})`}</td><td><${Id} href=${href}>${name}<//></td></tr>`)}
            </tbody>
          </table>
        </div>` : html`<p class="empty">The event does not reference a key, key store, cluster or backup.</p>`}
    </section>`
}
