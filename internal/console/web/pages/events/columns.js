// The details of an event by the words of CloudTrail's console: columns of the table, and of downloads.
import { href } from '../../address.js'
import { Time } from '../../kit/time.js'
import { placeOf } from '../../places.js'
import { html } from '../../vendor/preact.js'
import { nameOf, recordOf, roleOf } from './events.js'
import { Outcome } from './outcome.js'
import { subjectOf } from './subject.js'

/** @typedef {import('./events.js').Event} Event */
/** @typedef {{ name: string, text: (event: Event) => string, cell?: (event: Event, keyNames?: AWS.KeyName[]) => any, optional?: boolean }} Detail */

/** @param {Event} event @param {'ResourceType' | 'ResourceName'} member */
const ofResources = ({ Resources }, member) => [...new Set(Resources?.map(one => one[member]))].join(', ')

/** links shows an event's resources, or what its request names if it has none. Keys have their present names. @param {Event} event @param {AWS.KeyName[]} [keyNames] */
function links(event, keyNames) {
  const all = event.Resources?.length ? event.Resources.map(one => one.ResourceName) : [subjectOf(event)].filter(Boolean)
  return all.length ? html`<span class="clip">${all.map((resource, n) => {
    const { id, href } = placeOf(resource)
    const name = keyNames?.find(({ KeyId }) => KeyId === id)?.Name
    return html`${n > 0 && ', '}${href ? html`<a href=${href} title=${resource}><bdi>${name ?? id}</bdi></a>` : html`<span title=${resource}>${id}</span>`}${name && html` <small>${id}</small>`}`
  })}</span>` : html`<span class="minor">-</span>`
}

/** actor shows who made a call, like userOf. The line can break after the role. @param {Event} event */
function actor(event) {
  const [role, name] = [roleOf(event), nameOf(event)]
  return name ? html`<span class="actor">${role && html`<span>${role}/</span>`}<span>${name}</span></span>` : '-'
}

/** @type {Detail[]} */
export const details = [
  {
    name: 'Event name', text: event => event.EventName,
    cell: event => html`<a href=${href('events', event.EventId)}>${event.EventName}</a> <${Outcome} code=${recordOf(event).errorCode} />`,
  },
  { name: 'Event time', text: event => event.EventTime.toISOString(), cell: event => html`<${Time} at=${event.EventTime} />` },
  { name: 'User name', text: nameOf, cell: actor },
  { name: 'Event source', text: event => event.EventSource, cell: ({ EventSource }) => html`<span class="source minor" title=${EventSource}>${EventSource}</span>` },
  { name: 'Resource type', text: event => ofResources(event, 'ResourceType'), optional: true },
  { name: 'Resource name', text: event => ofResources(event, 'ResourceName'), cell: links },
  { name: 'Error code', text: event => recordOf(event).errorCode ?? '', optional: true },
  { name: 'AWS access key', text: event => event.AccessKeyId ?? '', optional: true },
  { name: 'Source IP address', text: event => recordOf(event).sourceIPAddress, optional: true },
  { name: 'Read-only', text: event => event.ReadOnly, optional: true },
  { name: 'Event ID', text: event => event.EventId, optional: true },
  { name: 'Request ID', text: event => recordOf(event).requestID ?? '', optional: true },
  { name: 'Role name', text: roleOf, optional: true },
]

/** columnsOf returns columns without values, because the server sorts and filters. @param {AWS.KeyName[]} [keyNames] @returns {import('../../kit/table.js').Column<Event>[]} */
export const columnsOf = keyNames => details.map(({ name, text, cell, optional }) => ({ name, optional, cell: event => cell?.(event, keyNames) ?? (text(event) || '-') }))
