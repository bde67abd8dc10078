import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { now } from '../../changes.js'
import { fieldText, fromNow, Time } from '../../kit/time.js'
import { refresh, useRead } from '../../live.js'
import { html, useEffect, useRef } from '../../vendor/preact.js'

/** @typedef {AWS.Output<'keyward', 'GetActivity'>} Activity */
/** @typedef {AWS.Output<'keyward', 'DiagnoseKeyStore'>} Report */

/** failedLately reports whether a call failed in the last five minutes. @param {Activity} [activity] */
const failedLately = activity => !!activity?.Failures && Number(activity.Time) - Number(activity.Failures.LastTime) < 300_000

/** findsFault reports whether the doctor puts failed calls down to a fault that lasts, and not to their callers. @param {Report} [report] */
const findsFault = report => !!report?.Clients?.Failures.some(({ State }) => State === 'broken' || State === 'at risk')

/** isFailing reports whether failed calls belong at the top of the overview. A single one does only if it shows a fault. @param {Activity} [activity] @param {Report} [report] */
export const isFailing = (activity, report) => findsFault(report) || (failedLately(activity) && Number(activity?.Failures?.Refused) > 1)

/**
 * useFailures returns the present failures, and whether the doctor saw all it needs and finds them harmless. Calls are no changes, so it asks
 * again while they fail.
 *
 * @param {Report} [report]
 */
export function useFailures(report) {
  const activity = useRead(operation('keyward', 'GetActivity'))
  const time = Number(activity.output?.Time ?? 0)
  const counted = useRef(time)
  useEffect(() => {
    if (report && counted.current && counted.current !== time && (failedLately(activity.output) || findsFault(report))) refresh(operation('keyward', 'DiagnoseKeyStore'))
    counted.current = time
  }, [time])
  const harmless = !!report && !findsFault(report) && !report.Clients?.Unknown?.length
  return { activity, failures: isFailing(activity.output, report) && activity.output?.Failures, harmless }
}

/** causeOf returns who or what caused a finding about failed calls, which is its last evidence. @param {AWS.Finding} finding */
export const causeOf = ({ Id, Evidence }) => (Id.startsWith('calls-') && Evidence.at(-1)?.Text) || ''

/** failuresSince returns the address that lists failed cryptographic calls. @param {Date} time */
export const failuresSince = time => href('events', 'where', `show=failed-crypto&range=custom&from=${fieldText(time)}`)

/** Failures says when a series of failed calls began. @param {{ of: AWS.Failures }} props */
export function Failures({ of: { FirstTime, LastTime, SurgeTime, MayBeOlder, Refused } }) {
  const when = (/** @type {Date} */ at) => html`<${Time} at=${at} /> (${fromNow(at, now())})`
  return html`
    ${Refused > 1 ? html`
      The latest failures began at <b>${when(FirstTime)}</b>${MayBeOlder && ' or earlier'}.
      ${SurgeTime && html` The number of failures rose sharply at <b>${when(SurgeTime)}</b>.`}
      ${` In total, ${Refused.toLocaleString('en')} cryptographic calls failed, most recently at `}<${Time} at=${LastTime} />.`
    : html`A cryptographic call failed at <b>${when(FirstTime)}</b>.`}
    ${' '}<a class="errors" href=${failuresSince(FirstTime)}>Show the errors</a>`
}

/** Clients is the title of a finding about failed calls. It leads to the key that the finding names. @param {{ of: AWS.Finding }} props */
export function Clients({ of: { KeyId: id, KeyAlias: alias } }) {
  return id ? html`<a href=${href('keys', id)}>Clients of ${alias || 'a KMS key'}</a>` : 'Clients'
}
