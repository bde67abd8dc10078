// Why policies denied a call: by the evaluation that keyward kept, or else by the policies as they are now.
import { operation } from '../../aws/operation.js'
import { Refusal } from '../../aws/client.js'
import { Command, Id } from '../../kit/copy.js'
import { useRead } from '../../live.js'
import { placeOf } from '../../places.js'
import { guardrailIn, onlyOperator, Problem } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { isDenial } from './outcome.js'

/** @typedef {{ record: Record<string, any> }} Props */

const withId = /\. Call the GetRequestAuthorizationDetails API with the following authorization id: ([a-z0-9]+)$/

/** messageOf returns an error's message without its authorization ID. @param {string} message */
export const messageOf = message => message.replace(withId, '.')

/** WhyRefused shows nothing unless the caller lacked a permission. @param {Props} props */
export function WhyRefused({ record }) {
  const AuthorizationId = withId.exec(record.errorMessage ?? '')?.[1]
  const { output, error } = useRead(!!AuthorizationId && operation('keyward', 'ExplainRefusal', { AuthorizationId }))
  if (!AuthorizationId && !isDenial(record.errorCode)) return
  const expired = error instanceof Refusal && error.code === 'ResourceNotFoundException'
  const guardrails = guardrailsOf(record, output?.Reasons)
  return html`
    <section class="block why-refused" aria-label="Why it was denied">
      <h2>Why it was denied</h2>
      ${guardrails.length > 0 && html`<${Guardrails} all=${guardrails} />`}
      ${!AuthorizationId || expired ? html`
        <p>
          ${expired ? 'The policy evaluation for this call is not available. Evaluations are kept for 24 hours.'
    : 'No policy evaluation was saved for this call. Evaluations are not saved when too many calls are denied in a short time, or when the denial was not caused by a policy.'}
        </p>
        <${AsOfNow} record=${record} />` : output ? html`
        ${output.Reasons.filter(reason => !guardrailKinds[reason.CheckType]).map(reason => html`<${Reason} of=${reason} action=${output.ActionName} resource=${output.Resource} />`)}
        <small>${output.Reasons.length ? 'These are the policies at the time of the call. They may have changed since.' : 'The evaluation does not identify the policy that denied the call.'}</small>`
    : html`<${Problem} error=${error} title="Cannot show the policy evaluation" />`}
    </section>`
}

/** @type {Record<string, string>} */
const guardrailKinds = { SERVICE_CONTROL_POLICY: 'service', RESOURCE_CONTROL_POLICY: 'resource' }

/** guardrailsOf returns the guardrails that denied a call. Its message names one even without an evaluation. @param {Props['record']} record @param {AWS.RefusalReason[]} [reasons] */
function guardrailsOf(record, reasons = []) {
  const found = reasons.filter(({ CheckType }) => guardrailKinds[CheckType]).map(({ CheckType, Explicit, Policies }) =>
    ({ kind: guardrailKinds[CheckType], explicit: Explicit, arns: Policies.map(({ PolicyName }) => PolicyName) }))
  if (!found.length) return [guardrailIn(record.errorMessage ?? '')].filter(one => !!one)

  // A guardrail can be attached to both the root and the account.
  return [...new Map(found.map(one => [JSON.stringify(one), one])).values()]
}

/** @param {{ all: ReturnType<typeof guardrailsOf> }} props */
const Guardrails = ({ all }) => html`
  <p><b>A guardrail of the organization denied this call.</b> ${onlyOperator}</p>
  ${all.map(({ kind, explicit, arns }) => html`
    <div>
      <p>${explicit ? `Denied by a ${kind} control policy` : `No ${kind} control policy allowed the call`}${!arns.length ? '.' : explicit ? ':' : '. One of these would have to allow it:'}</p>
      ${arns.map(arn => html`<p><${Id}>${arn}<//></p>`)}
    </div>`)}`

/** @type {Record<string, string>} */
const policyKinds = { PRINCIPAL: 'identity policy', PERMISSIONS_BOUNDARY: 'permissions boundary', SESSION: 'session policy' }

/** @param {{ of: AWS.RefusalReason, action: string, resource: string }} props */
function Reason({ of: { CheckType, Explicit, Policies }, action, resource }) {
  if (CheckType === 'CLOSED_ACCOUNT') {
    return html`<p><b>The resource's account is closed.</b> Nobody can use its keys or roles until the operator of the installation reopens it.</p>`
  }

  const kind = policyKinds[CheckType] ?? (resource.includes(':role/') ? 'trust policy' : 'key policy')
  const named = (/** @type {string} */ name) => html`the ${kind}${CheckType !== 'RESOURCE' && html` <code>${name}</code>`}`
  const whole = (/** @type {AWS.RefusalPolicy} */ { PolicyName, PolicyDocument }) => html`
    <details class="folded"><summary>Show ${named(PolicyName)}</summary><${Json} of=${JSON.parse(PolicyDocument)} /></details>`
  if (!Explicit) {
    return html`
      <div>
        <p>
          ${CheckType === 'RESOURCE' ? html`The ${kind} did not allow <code>${action}</code> for this call.`
    : html`No ${kind} allowed <code>${action}</code> for this call.${!Policies.length && ' The caller had no policies of this type.'}`}
        </p>
        ${Policies.map(whole)}
      </div>`
  }
  return html`${Policies.map(policy => html`
    ${policy.DenyingStatements.map(n => html`
      <p>Statement ${n} of ${named(policy.PolicyName)} denied <code>${action}</code>:</p>
      <${Json} of=${JSON.parse(policy.PolicyDocument).Statement[n - 1]} />`)}
    ${!policy.DenyingStatements.length && html`<p>A statement in ${named(policy.PolicyName)} denied <code>${action}</code>.</p>`}
    ${whole(policy)}`)}`
}

/** @param {{ of: object }} props */
const Json = ({ of }) => html`<${Command} label="Copy the JSON">${JSON.stringify(of, null, 2)}<//>`

/** AsOfNow evaluates a call with a key of the account again. @param {Props} props */
function AsOfNow({ record: { errorMessage, userIdentity, resources, requestParameters } }) {
  const [, ActionName, denied] = /not authorized to perform: (kms:\w+) on resource: (\S+)/.exec(errorMessage ?? '') ?? []
  const known = userIdentity?.arn && resources?.some((/** @type {{ ARN: string }} */ { ARN }) => ARN === denied && placeOf(ARN).kind === 'KMS key')
  const { output, error } = useRead(!!known && operation('keyward', 'ExplainPermission', {
    PrincipalArn: userIdentity.arn, ActionName, KeyId: denied, EncryptionContext: requestParameters?.encryptionContext,
  }))
  if (!output) return html`<${Problem} error=${error} title="Cannot evaluate the current policies" />`
  return html`
    <p>Under the current policies, <code>${ActionName}</code> is <b>${output.Allowed ? 'allowed' : 'denied'}</b> for this caller and key${output.By ? `. Decided by: ${output.By}` : ''}.</p>
    <small>This check ignores session policies and request conditions such as the source IP address.</small>`
}
