import { operation } from '../../aws/operation.js'
import { fromNow } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { useMemo } from '../../vendor/preact.js'

/** useEndings returns everything that ends on a date, the next end first, and a function that says how far an end is. */
export function useEndings() {
  const { output, error } = useRead(operation('keyward', 'ListEndings'))
  const readAt = useMemo(Date.now, [output])
  // Some kinds end by the machine's clock and others by the installation's, so only RemainingSeconds is right for all.
  const distance = (/** @type {AWS.Ending} */ { RemainingSeconds }) => fromNow(new Date(readAt + 1000 * RemainingSeconds), new Date())
  return { output, error, distance }
}
