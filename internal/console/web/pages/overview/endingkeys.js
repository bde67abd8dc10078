// KMS keys that will be deleted, or whose imported key material expires.
import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { now } from '../../changes.js'
import { Status } from '../../kit/status.js'
import { fromNow, Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { html } from '../../vendor/preact.js'

/** useEndingKeys returns the keys that end within 30 days, the next one first. */
export const useEndingKeys = () => useRead(operation('keyward', 'ListEndingKeys', { WithinDays: 30, MaxResults: 1000 }))

/** KeyLink isolates the description, whose control characters could reverse the text after it. @param {{ of: AWS.EndingKey }} props */
function KeyLink({ of: { KeyId, Description, Name = Description } }) {
  const description = Description && Description !== Name && html` (<bdi>${Description}</bdi>)`
  return html`<a href=${href('keys', KeyId)}><bdi>${Name || KeyId}</bdi>${description}</a>`
}

/** A use within this many milliseconds of the deletion is recent, as for the doctor. */
const recent = 60 * 86_400_000

/** isRiskyDeletion reports whether a key is pending deletion despite a recent use. @param {AWS.EndingKey} key */
export const isRiskyDeletion = ({ KeyState, LastUse, EndDate = now() }) =>
  KeyState.endsWith('Deletion') && !!LastUse && Number(EndDate) - Number(LastUse.Time) < recent

/** EndingKey says when a key is lost, and when it was last used. @param {{ of: AWS.EndingKey }} props */
export function EndingKey({ of }) {
  const { KeyState, EndDate, LastUse, TrackingStartDate } = of
  const what = KeyState.startsWith('Pending') ? 'will be deleted' : 'loses its imported key material'
  return html`
    <li>
      <${Status} is=${isRiskyDeletion(of) ? 'broken' : 'atRisk'}><${KeyLink} of=${of} /><//> The KMS key ${what}
      ${EndDate ? html` ${fromNow(EndDate, now())} (<${Time} at=${EndDate} />).` : ' after its replicas are deleted.'}
      ${LastUse ? ` Last use: ${fromNow(LastUse.Time, now())}, ${LastUse.Operation}.`
    : TrackingStartDate && html` It has not been used since <${Time} at=${TrackingStartDate} />.`}
      ${LastUse && Number(LastUse.Time) < Number(TrackingStartDate) && html` Uses before <${Time} at=${TrackingStartDate} /> may be missing.`}
      ${isRiskyDeletion(of) && html`
        <strong class="cause">This key was used recently. If you still need it, open the key and cancel the deletion.</strong>`}
    </li>`
}

/** FurtherKeys opens a list of keys and when they are lost. @param {{ keys: AWS.EndingKey[] }} props */
export const FurtherKeys = ({ keys }) => html`
  <li>
    <details>
      <summary>and ${keys.length} more</summary>
      <ul>${keys.map(key => html`
        <li key=${key.KeyId}><${KeyLink} of=${key} /> ${key.EndDate && html`<${Time} at=${key.EndDate} />`}</li>`)}
      </ul>
    </details>
  </li>`
