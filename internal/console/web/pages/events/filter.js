// What the reader searches for in the event history, and its forms in addresses and calls.
import { now } from '../../changes.js'
import { fieldTime } from '../../kit/time.js'

/** @typedef {import('./events.js').Attribute | 'RequestId' | 'AuthorizationId'} Attribute */
/**
 * Filter selects the events of a kind and a time range that have all values.
 *
 * @typedef {object} Filter
 * @property {string} show a key of kinds
 * @property {Partial<Record<Attribute, string>>} values
 * @property {string} range minutes until now, "custom", or empty for everything that CloudTrail keeps
 * @property {string} from when the custom range begins, as its field has it, or when the reader chose the minutes
 * @property {string} to
 */

/** Attributes by AWS's words. ReadOnly is a part of the kinds. @type {Partial<Record<Attribute, string>>} */
export const attributes = {
  ResourceName: 'Resource name', Username: 'User name', EventName: 'Event name', EventSource: 'Event source', ResourceType: 'Resource type',
  AccessKeyId: 'AWS access key', EventId: 'Event ID', RequestId: 'Request ID', AuthorizationId: 'Authorization ID',
}

/** @type {Record<string, { text: string, readOnly?: string, only?: AWS.Input<'keyward', 'FindEvents'> }>} */
export const kinds = {
  changes: { text: 'Changes', readOnly: 'false' },
  denied: { text: 'Denied calls', only: { OnlyRefused: true, OnlyDenied: true } },
  refused: { text: 'Failed calls', only: { OnlyRefused: true } },
  'failed-crypto': { text: 'Failed cryptographic calls', only: { OnlyRefused: true, OnlyCryptographic: true } },
  'refused-changes': { text: 'Failed changes', readOnly: 'false', only: { OnlyRefused: true } },
  'read-only': { text: 'Read-only calls', readOnly: 'true' },
  all: { text: 'All calls' },
}

/** @type {Record<string, string>} */
export const ranges = { 30: '30 minutes', 60: '1 hour', 180: '3 hours', 720: '12 hours', custom: 'Custom' }

/** startOf returns the beginning of a range that ends now. @param {string} range */
const startOf = range => new Date(now().getTime() - Number(range) * 60_000)

/** rangeOf returns the members of a filter for a range. @param {string} range */
export const rangeOf = range => ({ range, to: '', from: Number(range) ? startOf(range).toISOString().slice(0, -1) : '' })

/** inRange reports whether a range that ends now still contains an event. @param {Filter} filter @param {import('./events.js').Event} event */
export const inRange = ({ range }, event) => !Number(range) || event.EventTime >= startOf(range)

/**
 * filterOf returns the filter of an address: events, events/EventName/Decrypt, or events/where/show=refused&EventName=Decrypt.
 *
 * @param {string} [attribute] @param {string} [value] @returns {Filter}
 */
export function filterOf(attribute = '', value = '') {
  const show = attribute === 'ReadOnly' ? (value === 'true' ? 'read-only' : '') : Object.hasOwn(attributes, attribute) ? 'all' : ''
  const query = new URLSearchParams(attribute === 'where' ? value : { [attribute]: value, show })
  const among = (/** @type {object} */ known, /** @type {string} */ name) => Object.keys(known).find(one => one === query.get(name))
  const time = (/** @type {string} */ name) => (Number(fieldTime(query.get(name) ?? '')) && query.get(name)) || ''
  const range = among(ranges, 'range') ?? ''
  return {
    show: among(kinds, 'show') ?? 'changes', values: Object.fromEntries([...query].filter(([name, value]) => value && Object.hasOwn(attributes, name))),
    ...(range === 'custom' ? { range, from: time('from'), to: time('to') } : rangeOf(range)),
  }
}

/** addressOf returns the parts of a filter's address. @param {Filter} filter */
export function addressOf({ show, values, range, from, to }) {
  const all = Object.entries({ show, ...values, range, ...(range === 'custom' && { from, to }) })
  return ['events', 'where', String(new URLSearchParams(all.filter(([, value]) => value)))]
}

/** endOf returns the last second of a field's minute. An address can also specify the second. @param {string} to */
const endOf = to => fieldTime(/T\d\d:\d\d$/.test(to) ? `${to}:59` : to)

/** inputOf returns the input of FindEvents. @param {Filter} filter @returns {AWS.Input<'keyward', 'FindEvents'>} */
export function inputOf({ show, values: { RequestId, AuthorizationId, ...values }, from, to }) {
  const { readOnly, only } = kinds[show]
  const all = /** @type {[import('./events.js').Attribute, string][]} */ (Object.entries({ ...values, ...(readOnly && { ReadOnly: readOnly }) }))
  return {
    LookupAttributes: all.map(([AttributeKey, AttributeValue]) => ({ AttributeKey, AttributeValue })),
    ...only, RequestId, AuthorizationId, ResolveNames: true,
    ...(from && { StartTime: fieldTime(from) }), ...(to && { EndTime: endOf(to) }),
  }
}
