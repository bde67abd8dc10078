// How a user or role gets all permissions, and the calls that made it so.
import { address, href } from '../../address.js'
import { Time } from '../../kit/time.js'
import { Problem } from '../../problem.js'
import { html, useEffect, useState } from '../../vendor/preact.js'
import { Coverage } from '../events/coverage.js'
import { recordOf, useEvents, userOf } from '../events/events.js'
import { allows, isConditional, kindOf, nameOf, rankOf, useAdministrators } from './administrators.js'

/** @typedef {import('../events/events.js').Event} Event */
/** @typedef {{ kind: string, name: string, arn?: string }} Entity */
/**
 * Fact is something that a way needs.
 *
 * @typedef {object} Fact
 * @property {any} text
 * @property {Entity[]} [of] the entities whose history has its changes; without them, it follows from the facts before it
 * @property {(call: string, given: Record<string, any>) => boolean} [setBy] reports whether a call with these parameters changes it
 */

/** @param {string} [arn] @returns {Entity} */
const entity = arn => ({ kind: kindOf(arn), name: nameOf(arn), arn })

/** @param {Entity} entity */
const link = ({ kind, name, arn = '' }) => html`${kind} <a href=${kind === 'policy' ? href('policies', arn) : href(`${kind}s`, name)}>${name}</a>`

/** names reports whether the parameters of a call name an entity. IAM ignores case. @param {Record<string, any>} given @param {Entity} entity */
const names = (given, { kind, name }) => (given[`${kind}Name`] ?? (kind === 'policy' ? nameOf(given.policyArn) : '')).toLowerCase() === name.toLowerCase()

/** policyFacts returns the facts by which a principal has the policy that allows a step. @param {AWS.Administrator} step @returns {Fact[]} */
function policyFacts({ PrincipalArn, GroupName, PolicyName }) {
  if (!PolicyName) return []
  const principal = entity(PrincipalArn)
  const holder = GroupName ? { kind: 'group', name: GroupName } : principal
  const policy = { kind: 'policy', name: nameOf(PolicyName), arn: PolicyName }
  const managed = PolicyName.startsWith('arn:')
  /** @type {(Fact | false)[]} */
  const facts = [
    !!GroupName && {
      text: html`The ${link(principal)} is in the ${link(holder)}.`, of: [principal],
      setBy: (call, given) => call === 'AddUserToGroup' && names(given, principal) && names(given, holder),
    },
    {
      text: html`The ${link(holder)} has the ${managed ? link(policy) : `inline policy ${PolicyName}`}.`, of: [holder],
      setBy: (call, given) => names(given, holder) && (managed ? call.startsWith('Attach') && given.policyArn === PolicyName : call.startsWith('Put') && names(given, policy)),
    },
    managed && !PolicyName.includes(':iam::aws:') && {
      text: html`The ${link(policy)} was set to its current version.`, of: [policy],
      setBy: (call, given) => names(given, policy) && (call === 'CreatePolicyVersion' ? String(given.setAsDefault) === 'true' : /^(CreatePolicy|SetDefaultPolicyVersion)$/.test(call)),
    },
  ]
  return facts.filter(fact => !!fact)
}

/** factsOf returns what a step needs, and then what it allows. @param {AWS.Administrator} step @returns {Fact[]} */
function factsOf(step) {
  const target = entity(step.TargetArn)
  const facts = policyFacts(step)
  if (step.Way === 'AssumeRole') {
    facts.push({
      text: html`The ${link(target)} trusts ${nameOf(step.PrincipalArn)}.`, of: [target],
      setBy: (call, given) => /^(CreateRole|UpdateAssumeRolePolicy)$/.test(call) && names(given, target),
    })
  }
  facts.push({ text: html`As a result, ${nameOf(step.PrincipalArn)} can ${allows[step.Way]}${step.TargetArn && html` the ${link(target)}`}${step.Conditional && ', subject to conditions'}.` })
  if (step.Way === 'JoinGroup') {
    facts.push({
      text: html`The policies of the ${link(target)} grant administrator access.`, of: [target],
      setBy: (call, given) => /^(Attach|Put)GroupPolicy$/.test(call) && names(given, target),
    })
  }
  return facts
}

/** Limits of GetHistory's input, of the pages that are read of it, and of the changes of a fact that are shown at once. */
const maxIds = 50
const maxPages = 10
const maxEdits = 3

/** Calls that can remove what kept a way closed: a Deny, a boundary or a tag. */
const loosening = /^(Put|Delete|Detach)(User|Group|Role)(Policy|PermissionsBoundary)$|^RemoveUserFromGroup$|^(Tag|Untag)(User|Role)$/

/** useChanges returns the successful calls that changed each fact, and later ones that may have removed a limit. @param {Fact[]} facts @param {Entity} principal */
function useChanges(facts, principal) {
  const entities = [principal, ...facts.flatMap(fact => fact.of ?? [])]
  const ids = [...new Set(entities.flatMap(({ kind, name }) => [name, `${kind}/${name}`]))]
  const { events, since, error, readOlder } = useEvents(ids.slice(0, maxIds))
  const calls = (events ?? []).map(event => ({ event, record: recordOf(event) })).filter(({ event, record }) => !record.errorCode && event.EventSource === 'iam.amazonaws.com')
  const matching = (/** @type {Fact['setBy']} */ matches) => calls.filter(({ event, record }) => matches?.(event.EventName, record.requestParameters ?? {})).map(({ event }) => event)
  const changes = facts.map(({ setBy }) => matching(setBy))
  const [pages, setPages] = useState(1)
  // The latest change of a fact may be a harmless edit or a repetition, so the older ones are read, too.
  const reading = !!readOlder && !error && pages < maxPages
  useEffect(() => { if (reading) readOlder().then(() => setPages(pages + 1)) }, [reading, pages])
  const loosens = matching((call, given) => loosening.test(call) && entities.some(one => one.kind !== 'policy' && names(given, one)))
  const at = calls.findIndex(({ event }) => changes.some(all => all[0] === event))
  const later = calls.slice(0, at < 0 ? undefined : at).map(({ event }) => event).filter(event => loosens.includes(event))
  return { changes, latest: calls[at]?.event, later, since, error, known: !!events && !reading, cut: !!readOlder || ids.length > maxIds }
}

/** @param {{ event: Event }} props */
const Change = ({ event }) => html`
  <span><a href=${href('events', event.EventId)}>${event.EventName}</a> by <strong><bdi>${userOf(event)}</bdi></strong>, <${Time} at=${event.EventTime} /></span>`

/** @param {{ events: Event[] }} props */
function Changes({ events }) {
  const lines = events.map(event => html`<small><${Change} event=${event} /></small>`)
  return html`
    ${lines.slice(0, maxEdits)}
    ${lines.length > maxEdits && html`<details class="folded"><summary>Earlier changes (${lines.length - maxEdits})</summary>${lines.slice(maxEdits)}</details>`}`
}

const unchecked = 'Administrator access could not be checked'

/** WayToPower explains why a user or role is an administrator, or can become one. It is empty if the search found nothing. @param {{ arn: string }} props */
export function WayToPower({ arn }) {
  const { output, wayOf, error } = useAdministrators()
  const way = wayOf(arn)
  if (way.length) return html`<${Explained} key=${arn} way=${way} />`
  if (output?.Incomplete) return html`<p role="status">${unchecked}, because the search timed out.</p>`
  return html`<${Problem} error=${error} title=${unchecked} />`
}

/** @param {{ way: import('./administrators.js').Way }} props */
function Explained({ way }) {
  const facts = way.flatMap(factsOf)
  const { changes, latest, later, since, error, known, cut } = useChanges(facts, entity(way[0].PrincipalArn))
  return html`
    <section class="block way" aria-label="Administrator access">
      <h2>${rankOf(way)}${isConditional(way) && ', subject to conditions'}</h2>
      ${latest && html`<p>Latest change to this access: <${Change} event=${latest} /></p>`}
      ${latest && (cut || changes.some(all => all.length > 1)) && html`<p>An earlier change may have granted this access. Compare the events below.</p>`}
      <ul>
        ${facts.map(({ text, of }, n) => html`
          <li class=${of ? '' : 'follows'}>
            <span>${text}</span>
            ${changes[n].length ? html`<${Changes} events=${changes[n]} />` : of && known && html`<small>No matching event was found.</small>`}
          </li>`)}
        ${later.length > 0 && html`<li><span>Later changes may have removed a restriction.</span><${Changes} events=${later} /></li>`}
      </ul>
      <${Problem} error=${error} title="The change history could not be loaded" />
      <small>
        This is one access path, and there may be others. A later change to another policy, such as a permissions boundary, may be what made this path usable.
        ${' '}The search covered ${address.region}, using current resource names. ${known && html`<${Coverage} since=${since} />`}
        ${known && cut && html` <strong>Only the most recent events were searched. For older events, see the <a href=${href('events')}>event history</a>.</strong>`}
      </small>
    </section>`
}
