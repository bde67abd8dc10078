import { address } from '../address.js'
import { operation } from '../aws/operation.js'
import { now } from '../changes.js'
import { Button } from '../kit/button.js'
import { Difference } from '../kit/difference.js'
import { isJson, pretty } from '../kit/json.js'
import { Menu } from '../kit/menu.js'
import { Notice } from '../kit/notice.js'
import { fromNow, timeText } from '../kit/time.js'
import { lookupBy, recordOf, userOf } from '../pages/events/events.js'
import * as session from '../session.js'
import { html, useEffect, useState } from '../vendor/preact.js'
import { PolicyField } from './field.js'

/** A policy that somebody saved. @typedef {{ policy: string, at: Date, by: string }} Version */

/** Earlier versions that the menu offers, and pages of events that are searched for them. */
const most = 12
const maxPages = 4

/**
 * Source is where the event history has earlier versions of a policy.
 *
 * @typedef {object} Source
 * @property {string} of the ID or ARN of what has the policy
 * @property {boolean} [byLookup] the events are found by their resource name, because GetHistory does not index such IDs
 * @property {(record: Record<string, any>) => string | undefined} savedBy returns the policy that a call stored, from the record of its event
 */

/** plainForm returns a part of a policy without the differences that KMS removes. @param {any} part @param {string} [name] @returns {unknown} */
function plainForm(part, name) {
  if (Array.isArray(part)) return part.length === 1 ? plainForm(part[0], name) : part.map(one => plainForm(one, name))
  if (part && typeof part === 'object') return Object.keys(part).sort().map(key => [key, plainForm(part[key], key)])
  return name === 'AWS' ? String(part).replace(/^\d{12}$/, 'arn:aws:iam::$&:root') : String(part)
}

/** same reports whether two texts are one policy. Events have the text that was put, and KMS answers in its own form. @param {string} a @param {string} b */
const same = (a, b) => a === b || (isJson(a) && isJson(b) && JSON.stringify(plainForm(JSON.parse(a))) === JSON.stringify(plainForm(JSON.parse(b))))

/** versionsOf returns the policies that the newest events stored. @param {Source} source */
async function versionsOf({ of, byLookup, savedBy }) {
  const versions = /** @type {Version[]} */ ([])
  let NextToken = /** @type {string | undefined} */ (undefined)
  for (let page = 0; page < maxPages && versions.length <= most; page++) {
    const events = /** @type {AWS.Output<'keyward', 'GetHistory'>} */ (await (byLookup
      ? session.call(operation('keyward', 'FindEvents', { ...lookupBy('ResourceName', of), NextToken }), address.region)
      : session.call(operation('keyward', 'GetHistory', { Resources: [of], NextToken }), address.region)))
    for (const event of events.Events) {
      const record = recordOf(event)
      const policy = !record.errorCode && savedBy(record)
      if (policy) versions.push({ policy: pretty(policy), at: event.EventTime, by: userOf(event) })
    }
    NextToken = events.NextToken
    if (!NextToken) break
  }
  return versions
}

/** useVersions returns the versions of a policy, newest first. @param {Source} source @param {string} stored */
function useVersions(source, stored) {
  const [versions, setVersions] = useState(/** @type {Version[]} */ ([]))
  useEffect(() => {
    let current = true
    // Who may not read events can edit the policy all the same.
    versionsOf(source).then(all => { if (current) setVersions(all) }, () => {})
    return () => { current = false }
  }, [source.of, stored])
  return versions
}

/**
 * useEdit returns the state of a form that changes a stored policy. why says why the policy cannot be saved yet, and isShown
 * is for checkCurrent.
 *
 * @param {string} policy the stored policy, as it is now
 */
export function useEdit(policy) {
  const stored = pretty(policy)
  const [base, setBase] = useState(stored) // what the reader knows of the stored policy
  const [text, setText] = useState(stored)
  const takeOver = () => {
    setBase(stored)
    setText(stored)
  }
  useEffect(() => { if (text === base) takeOver() }, [stored])
  const changed = text !== stored
  const overtaken = stored !== base && !same(stored, text)
  const why = (overtaken && 'Choose between the two policies first.') || (!changed && 'No changes to save.') || (!isJson(text) && 'Correct the JSON first.')
  const isShown = (/** @type {string} */ now) => pretty(now) === stored
  return { isShown, stored, base, text, setText, changed, overtaken, why, takeOver, keep: () => setBase(stored) }
}

/**
 * StoredPolicyField edits a stored policy. It shows the difference before the policy is saved, offers earlier versions, and says if somebody else
 * saved another one meanwhile.
 *
 * @param {Source & { type: AWS.PolicyType, label: string, edit: ReturnType<typeof useEdit> }} props
 */
export function StoredPolicyField({ type, label, edit: { stored, base, text, setText, overtaken, takeOver, keep }, ...source }) {
  const versions = useVersions(source, stored)
  const after = pretty(text)
  const other = versions.find(({ policy }) => same(policy, stored))
  const earlier = versions.filter(({ policy }, n) => !same(policy, stored) && versions.findIndex(one => same(one.policy, policy)) === n).slice(0, most)
  return html`
    ${overtaken && html`
      <${Notice} is="atRisk" title=${other ? `${other.by} changed this policy ${fromNow(other.at, now())}` : 'Someone changed this policy while you were editing'}>
        <${Difference} label="Changes since you started editing" before=${base} after=${stored} />
        <div class="actions"><${Button} onClick=${takeOver}>Use their version<//><${Button} onClick=${keep}>Keep my version<//></div>
      <//>`}
    <div class="actions">
      <${Menu} label="Earlier versions" items=${earlier.length
        ? earlier.map(({ policy, at, by }) => ({ text: `${timeText(at)} ${by}`, onSelect: () => setText(policy) }))
        : [{ text: 'None', why: 'No earlier version was found in recent events.', onSelect: () => {} }]} />
    </div>
    <${PolicyField} ...${{ type, label }} keyId=${type === 'KEY_POLICY' ? source.of : undefined} value=${text} onInput=${setText} />
    ${after !== stored && html`<div><h3>Difference</h3><${Difference} label="Difference" before=${stored} after=${after} /></div>`}`
}
