// The state of an unavailable key after the next connection of its key store. DescribeKey does not return it. The events that changed it do.
import { recordOf, useEvents, useFirst } from '../events/events.js'

/** States after successful calls. @type {Record<string, string>} */
const states = { EnableKey: 'Enabled', DisableKey: 'Disabled', CancelKeyDeletion: 'Disabled', CreateKey: 'Enabled' }

/** useHiddenState returns "Enabled" or "Disabled" for a key that is Unavailable; undefined if it is not known. @param {string} id */
export function useHiddenState(id) {
  const found = useFirst(useEvents([id]), event => event.EventName in states && !recordOf(event).errorCode)
  return found && states[found.EventName]
}
