// The ids of the key material in the HSMs. Only events have them.
import { address } from '../../address.js'
import { operation } from '../../aws/operation.js'
import * as session from '../../session.js'
import { useEffect, useState } from '../../vendor/preact.js'
import { lookupBy, recordOf } from '../events/events.js'

/** @typedef {import('../events/events.js').Event} Event */
/** @typedef {(input: import('../events/events.js').Lookup) => Promise<AWS.Output<'cloudtrail', 'LookupEvents'>>} LookUp */

/** backingKeyOf returns the id of the key material that an event used, or undefined. @param {Event | undefined} event */
export const backingKeyOf = event => /backingKeyId\W+(\w+)/.exec(event?.CloudTrailEvent ?? '')?.[1]

/** eventsNamed reads the events with a name, newest first, at CloudTrail's rate of 100 a second. @param {LookUp} lookUp @param {string} name @returns {AsyncGenerator<Event>} */
async function* eventsNamed(lookUp, name) {
  let NextToken = /** @type {string | undefined} */ (undefined)
  do {
    const output = await lookUp({ ...lookupBy('EventName', name), NextToken })
    yield* output.Events
    NextToken = output.NextToken
  } while (NextToken)
}

/** keyOf returns the id of the KMS key that a CreateKey event created. @param {Event} event @returns {string | undefined} */
const keyOf = event => recordOf(event).responseElements?.keyMetadata?.keyId

/**
 * findBackingKey returns the address of the KMS key with some key material, or that of the event of its deletion.
 *
 * @param {string} id @param {LookUp} lookUp
 */
export async function findBackingKey(id, lookUp) {
  for await (const event of eventsNamed(lookUp, 'DeleteKey')) if (event.CloudTrailEvent.includes(id)) return ['events', event.EventId]
  for await (const event of eventsNamed(lookUp, 'CreateKey')) if (backingKeyOf(event) === id) return ['keys', keyOf(event) ?? '']
}

/**
 * useBackingKeys returns the ids of key material by KMS key, for keys whose creation is in the event history. It reads them while wanted is true, or after a call
 * of want.
 *
 * @param {boolean} wanted @param {string[]} keys those in key stores
 */
export function useBackingKeys(wanted, keys) {
  const [known, setKnown] = useState(/** @type {Map<string, string>} */ (new Map()))
  const [shown, setShown] = useState(false)
  useEffect(() => {
    const missing = new Set(keys.filter(key => !known.has(key)))
    if ((!wanted && !shown) || !missing.size) return
    const { region } = address
    const read = async () => {
      for await (const event of eventsNamed(input => session.call(operation('cloudtrail', 'LookupEvents', input), region), 'CreateKey')) {
        const [key = '', id] = [keyOf(event), backingKeyOf(event)]
        if (id && missing.delete(key)) setKnown(before => new Map(before).set(key, id))
        if (!missing.size) return
      }
    }
    read().catch(() => {}) // the cells stay empty
    return () => missing.clear()
  }, [wanted || shown, keys.length])
  return { known, want: () => setShown(true) }
}
