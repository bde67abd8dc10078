// Warns against deleting keys that applications may still depend on.
import { operation } from '../../aws/operation.js'
import { now } from '../../changes.js'
import { Notice } from '../../kit/notice.js'
import { fromNow } from '../../kit/time.js'
import { useReads } from '../../live.js'
import { html } from '../../vendor/preact.js'
import { LastUse } from './dialogs.js'
import { KeyName } from './keynames.js'

const recentDays = 30
const dayMs = 86_400_000

/** RecentUse lists recently used keys, and warns if usage is unknown. @param {{ ids: string[] }} props */
export function RecentUse({ ids }) {
  const responses = useReads(ids.map(KeyId => operation('kms', 'GetKeyLastUsage', { KeyId })))
  const failure = responses.find(({ error }) => error)?.error

  const since = Number(now()) - recentDays * dayMs
  const recent = responses.flatMap(({ output }, n) => {
    const use = output?.KeyLastUsage
    return use && Number(use.Timestamp) >= since ? [{ id: ids[n], use }] : []
  })
  if (!recent.length && !failure) return html`<p><${LastUse} ids=${ids} /></p>`

  const subject = ids.length === 1 ? 'This key' : `${recent.length} of these keys`
  const title = `${subject} ${recent.length === 1 ? 'was' : 'were'} used in the last ${recentDays} days`
  return html`
    ${recent.length > 0 && html`
      <${Notice} is="broken" title=${title}>
        <p>Applications that still use ${recent.length === 1 ? 'this key' : 'these keys'} will fail immediately.</p>
        ${recent.map(({ id, use }) => html`
          <p key=${id} class="keynames">
            <${KeyName} id=${id} /><br />Last used ${fromNow(use.Timestamp, now())} (${use.Operation})
          </p>`)}
      <//>`}
    ${failure && html`<${Notice} is="unknown" title="Key usage could not be checked">${failure.message}<//>`}`
}
