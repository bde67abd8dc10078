import { Refusal, Unreachable } from './aws/client.js'
import { Notice } from './kit/notice.js'
import { html } from './vendor/preact.js'

/**
 * Problem shows an error with AWS's own words. A missing permission is no fault, so it is only named; readers can open AWS's words for their
 * administrator.
 *
 * @param {{ error: Error | undefined, title?: string }} props
 */
export function Problem({ error, title }) {
  if (!error) return null
  const action = missingAction(error)
  if (action) {
    const guarded = guardrailIn(error.message)
    return html`
      <div class="needs" role="status">
        <details>
          <summary>${title && `${title}. `}${guarded ? `A guardrail of the organization denies ${action}.` : needs(action)}</summary>
          <p>${withStop(error.message)} ${guarded ? onlyOperator : html`Ask an administrator to allow <code>${action}</code>.`}</p>
        </details>
      </div>`
  }
  return html`
    <${Notice} is="broken" title=${error instanceof Refusal ? error.code : title ?? 'The request failed'}>
      ${error instanceof Unreachable ? `${error.message} Check that keyward is running, then try again.` : error.message}
      ${error instanceof Refusal && error.code === 'UnknownOperationException' && ' The request may have reached a node that runs an earlier release. Reload the page when all nodes are upgraded.'}
    <//>`
}

/** AWS's texts about permissions have no full stop. @param {string} text */
const withStop = text => (text.endsWith('.') ? text : `${text}.`)

/** needs says which permission something needs. @param {string} action */
export const needs = action => `This needs the permission ${action}.`

/** missingAction returns the action that the caller may not perform, or "". @param {Error | undefined} error */
export const missingAction = error =>
  (error instanceof Refusal && /not authorized to perform: (\S+)/.exec(error.message)?.[1]) || ''

/** The end of a message about a denial by an SCP or RCP. */
const byGuardrail = / (?:with an explicit deny in a|because no) (service|resource) control policy(?:: (\S+)| allows the \S+ action)?(?:\. Call the [\w :]+)?$/

/** guardrailIn returns the guardrail that a denial's message blames, if any. @param {string} message */
export function guardrailIn(message) {
  const [text, kind, arn] = byGuardrail.exec(message) ?? []
  return text ? { kind, explicit: !text.startsWith(' because'), arns: arn ? [arn] : [] } : undefined
}

export const onlyOperator = 'Only the operator of the installation can change guardrails. No key policy, IAM policy or grant can override them.'

/** Unread stands for a single value that could not be read. @param {{ error: Error }} props */
export const Unread = ({ error }) => html`<span title=${error.message}>${guardrailIn(error.message) ? 'Denied by a guardrail' : missingAction(error) ? `Needs ${missingAction(error)}` : 'Unknown'}</span>`
