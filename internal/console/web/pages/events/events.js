// Events of CloudTrail, newest first.
import { address } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { now } from '../../changes.js'
import { useRead } from '../../live.js'
import * as session from '../../session.js'
import { useEffect, useReducer, useRef, useState } from '../../vendor/preact.js'

/**
 * @typedef {AWS.Output<'cloudtrail', 'LookupEvents'>['Events'][0]} Event
 * @typedef {AWS.Input<'cloudtrail', 'LookupEvents'>} Lookup
 * @typedef {NonNullable<NonNullable<Lookup['LookupAttributes']>[0]['AttributeKey']>} Attribute
 */

/** lookupBy returns the input that finds events by one attribute. @param {Attribute} AttributeKey @param {string} AttributeValue @returns {Lookup} */
export const lookupBy = (AttributeKey, AttributeValue) => ({ LookupAttributes: [{ AttributeKey, AttributeValue }] })

/** recordOf returns the record of an event. @param {Event} event @returns {Record<string, any>} */
export const recordOf = event => JSON.parse(event.CloudTrailEvent)

/** nameOf returns the name of the user, session or service that caused an event. @param {Event} event */
export const nameOf = event => event.Username ?? recordOf(event).userIdentity?.invokedBy ?? recordOf(event).userIdentity?.type ?? ''

/** roleOf returns the name of the role whose session caused an event, or "". @param {Event} event @returns {string} */
export function roleOf(event) {
  const issuer = recordOf(event).userIdentity?.sessionContext?.sessionIssuer
  return issuer?.type === 'Role' ? issuer.userName : ''
}

/** userOf returns who caused an event. Callers choose their session names, so a session is ROLE/SESSION. @param {Event} event */
export const userOf = event => [roleOf(event), nameOf(event)].filter(Boolean).join('/')

/** @typedef {{ Events: Event[], KeyNames?: AWS.KeyName[], NextToken?: string, ReachedTime?: Date, CompleteSince?: Date }} Page */
/**
 * The events that were read of a lookup, without gaps. newest is the answer that was added last, at the time at. reached is how far a search came.
 *
 * @typedef {{ events: Event[], names?: AWS.KeyName[], next?: string, reached?: Date, newest?: Page, at?: Date }} Known
 */

/** An operation that returns pages of events. @typedef {AWS.Operation<'cloudtrail', 'LookupEvents'> | AWS.Operation<'keyward', 'GetHistory'> | AWS.Operation<'keyward', 'FindEvents'>} Listing */

/** Listings by Region and operation, so that the next page does not read them again. @type {Map<string, Known>} */
const lookups = new Map()
const maxLookups = 20
session.onChange(() => lookups.clear())

/** join returns the events of both lists once, newest first. @param {Event[]} a @param {Event[]} b */
const join = (a, b) => [...new Map([...a, ...b].map(event => [event.EventId, event])).values()].toSorted((x, y) => Number(y.EventTime) - Number(x.EventTime))

/** update adds the newest page of a listing. @param {Known | undefined} known @param {Page} newest @returns {Known} */
function update(known, newest) {
  const ids = new Set(known?.events.map(event => event.EventId))
  // Unless they overlap, there may be other events between the page and the known ones.
  const overlap = newest.Events.some(event => ids.has(event.EventId)) || Number(newest.ReachedTime) < Number(known?.at)
  const start = known && overlap ? known : { events: [], next: newest.NextToken, reached: newest.ReachedTime }
  return { ...withPage(start, newest), newest, at: now() }
}

/** withPage adds the events of a page, and the names of their keys. @param {Known} known @param {Page} page @returns {Known} */
const withPage = (known, { Events, KeyNames = [] }, older = false) => ({
  ...known, events: older ? join(known.events, Events) : join(Events, known.events), names: [...new Map([...known.names ?? [], ...KeyNames].map(one => [one.KeyId, one])).values()],
})

/** useLookup returns the events of a lookup. @param {Lookup} input */
export const useLookup = input => useListing(operation('cloudtrail', 'LookupEvents', input))

/**
 * useListing returns the events of a listing as far as they are read, and adds new ones.
 *
 * @param {Listing} listing
 * @returns {{ events?: Event[], keyNames?: AWS.KeyName[], reached?: Date, since?: Date, error?: Error, busy: boolean, readOlder?: () => Promise<Known | undefined> }}
 *   readOlder reads the next page and returns everything that is known then, or undefined if that failed. It is undefined if
 *   there is no further page. Events before since may have left the database.
 */
export function useListing(listing) {
  const { output, error } = useRead(/** @type {AWS.Operation<'keyward', 'GetHistory'>} */ (listing)) // all have such an output
  const [failure, setFailure] = useState(/** @type {Error | undefined} */ (undefined))
  const [, draw] = useReducer(n => n + 1, 0)
  const reading = useRef(/** @type {Promise<Known | undefined> | null} */ (null))
  const { region } = address
  const key = JSON.stringify([region, listing])
  if (output && lookups.get(key)?.newest !== output) {
    if (lookups.size >= maxLookups) lookups.clear()
    lookups.set(key, update(lookups.get(key), output))
  }
  const read = async () => {
    const NextToken = lookups.get(key)?.next
    if (!NextToken) return lookups.get(key)
    /** @type {Page} */
    const page = await session.call(/** @type {AWS.Operation<'keyward', 'GetHistory'>} */ ({ ...listing, input: { ...listing.input, NextToken } }), region)
    const known = lookups.get(key)
    if (known?.next === NextToken) lookups.set(key, { ...withPage(known, page, true), next: page.NextToken, reached: page.ReachedTime })
    return lookups.get(key)
  }
  const readOlder = () => {
    reading.current ??= read().catch(error => void setFailure(error)).finally(() => {
      reading.current = null
      draw(0)
    })
    draw(0)
    return /** @type {Promise<Known | undefined>} */ (reading.current)
  }
  const known = lookups.get(key)
  return { events: known?.events, keyNames: known?.names, reached: known?.reached, since: known?.newest?.CompleteSince, error: error ?? failure, busy: !!reading.current, readOlder: known?.next ? readOlder : undefined }
}

/**
 * useFirst returns the newest event of a listing that matches. It reads older pages until it has one.
 *
 * @param {ReturnType<typeof useListing>} listing @param {(event: Event) => boolean} matches
 */
export function useFirst({ events, readOlder }, matches) {
  const found = events?.find(matches)
  useEffect(() => { if (!found) readOlder?.() }, [!found, events?.at(-1)?.EventId])
  return found
}

/** Parts of the network, which several clusters can use. */
const shared = /^(vpc|subnet|sg|acl)-/
const cluster = /\bcluster-[0-9a-z]{8,}/

/**
 * concerns reports whether an event mentions one of the ids. Events of other clusters that use the same subnets do not count.
 *
 * @param {Event} event @param {string[]} ids
 */
function concerns({ CloudTrailEvent: record }, ids) {
  const found = ids.filter(id => record.includes(id))
  return found.some(id => !shared.test(id)) || (found.length > 0 && !cluster.test(record))
}

/**
 * useEvents returns the changes that concern one of the ids, or all changes.
 *
 * @param {string[]} [ids]
 * @returns {ReturnType<typeof useLookup>}
 */
export function useEvents(ids) {
  const { events, ...rest } = useListing(operation('keyward', 'GetHistory', { Resources: ids }))
  return { ...rest, events: ids ? events?.filter(event => concerns(event, ids)) : events }
}
