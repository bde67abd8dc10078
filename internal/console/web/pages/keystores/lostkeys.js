// The KMS keys that an action on a key store or its cluster affects.
import { href } from '../../address.js'
import { now } from '../../changes.js'
import { useDenied } from '../../denied.js'
import { fromNow } from '../../kit/time.js'
import { Problem } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { useKeysOf } from './keysof.js'

const maxLinks = 10

/** LostKeys says what an outage of a key store costs. @param {{ id: string, until: string }} props until ends a sentence */
export function LostKeys({ id, until }) {
  const { keys, partial, lastUse: use, error } = useKeysOf(id)
  const { denied } = useDenied()
  if (!keys || !denied) return html`<p>Its KMS keys become unavailable until ${until}.</p><${Problem} error=${error} title="They could not be listed" />`

  const count = keys.length
  const unseen = (partial || denied.includes('kms:ListKeys')) &&
    html`<p>It may have KMS keys that you do not have permission to view. They become unavailable until ${until}.</p>`
  if (!count) return unseen || html`<p>It has no KMS keys.</p>`
  return html`
    <p>
      ${count === 1 ? '1 KMS key becomes' : `${count} KMS keys become`} unavailable until ${until}.
      ${use ? ` Last use: ${fromNow(use.Time, now())}, ${use.Operation}.` : ' No usage data is available.'}
    </p>
    <${KeyList} keys=${keys} />
    ${unseen}`
}

/** KeyList links to keys. @param {{ keys: AWS.FoundKey[] }} props */
export const KeyList = ({ keys }) => html`
  <ul>
    ${keys.slice(0, maxLinks).map(({ KeyId, Aliases }) => html`
      <li><a href=${href('keys', KeyId)}>${Aliases?.join(', ') || KeyId}</a></li>`)}
    ${keys.length > maxLinks && html`<li>and ${keys.length - maxLinks} more</li>`}
  </ul>`
