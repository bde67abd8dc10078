// Who is an administrator or can become one, as the server has found it.
import { operation } from '../../aws/operation.js'
import { useRead } from '../../live.js'
import { html } from '../../vendor/preact.js'

/** The steps from a user or role to all permissions; empty if none were found. @typedef {AWS.Administrator[]} Way */

/** nameOf returns the name in the ARN of a user, group, role or policy. */
export const nameOf = (arn = '') => arn.slice(arn.lastIndexOf('/') + 1)

/** kindOf returns "user", "group", "role" or "policy". */
export const kindOf = (arn = '') => arn.split(/[:/]/)[5]

/** What a step allows, by its way. The target follows. @type {Record<AWS.Administrator['Way'], string>} */
export const allows = {
  OwnPolicies: 'attach any policy to itself',
  AssumeRole: 'assume',
  CreateAccessKey: 'create access keys for',
  ChangeTrust: 'change the trust policy of',
  EditPolicy: 'rewrite',
  JoinGroup: 'join',
  Promote: 'attach any policy to, and act as,',
  Appoint: 'attach any policy to',
}

/** The ways that go on at their target. */
const continuing = ['AssumeRole', 'CreateAccessKey', 'ChangeTrust']

/** useAdministrators returns the way of each user and role. */
export function useAdministrators() {
  const { output, error } = useRead(operation('keyward', 'ListAdministrators'))
  const steps = new Map(output?.Principals.map(step => [step.PrincipalArn, step]))
  const wayOf = (/** @type {string} */ arn) => {
    const way = /** @type {Way} */ ([])
    for (let step = steps.get(arn); step; step = continuing.includes(step.Way) ? steps.get(step.TargetArn ?? '') : undefined) way.push(step)
    return way
  }
  return { output, error, wayOf }
}

/** isAdministrator reports whether a way needs no change in IAM. @param {Way} way */
const isAdministrator = way => way.every(step => step.Way === 'OwnPolicies' || step.Way === 'AssumeRole')

/** isConditional reports whether a way has conditions, which may never be met. @param {Way} way */
export const isConditional = way => way.some(step => step.Conditional)

/** rankOf names what a way leads to. @param {Way} way */
export const rankOf = way => (isAdministrator(way) ? 'Administrator' : way.at(-1)?.Way === 'Appoint' ? 'Can grant administrator access' : 'Can become administrator')

/** howOf describes the first step of a way. @param {Way} way */
function howOf([{ Way, TargetArn, GroupName, PolicyName }]) {
  if (Way !== 'OwnPolicies') return `Can ${allows[Way]} ${kindOf(TargetArn)} ${nameOf(TargetArn)}`
  return GroupName ? `Through group ${GroupName}` : `Through policy ${nameOf(PolicyName)}`
}

/**
 * useAccessColumn returns the column that shows who is an administrator, and how.
 *
 * @returns {{ column: import('../../kit/table.js').Column<{ Arn: string }>, note: any, error?: Error }} the note says what the column covers
 */
export function useAccessColumn() {
  const { output, error, wayOf } = useAdministrators()
  const cell = (/** @type {{ Arn: string }} */ { Arn }) => {
    const way = wayOf(Arn)
    if (!way.length) return output || error ? html`<span class="quiet">${error || output?.Incomplete ? 'Not checked' : 'No administrator access found'}</span>` : '-'
    return html`
      <span class="badge ${isAdministrator(way) && !isConditional(way) ? '' : 'indirect'}">${rankOf(way)}</span>
      <small class="prose">${howOf(way)}${isConditional(way) && ', subject to conditions'}</small>`
  }
  const note = output && html`
    <small class="covers">
      ${output.Incomplete && html`<strong>The search for administrators timed out, so some administrators may not be identified. </strong>`}
      An administrator is a principal that can attach any policy to itself, or assume a role that can. An explicit Deny
      can still block an administrator's other actions. This check also finds privilege escalation paths: joining an administrator
      group, editing one's own policy, attaching policies to others, and taking over a privileged user or role by
      creating an access key or editing a trust policy. The check is not exhaustive: it does not cover other kinds of
      change, or cross-account paths. To see who can use a KMS key, open the key's Access tab.
    </small>`
  return { error, note, column: { name: 'Access', value: ({ Arn }) => (wayOf(Arn).length ? rankOf(wayOf(Arn)) : undefined), cell } }
}
