// Whom the trust policies of roles admit, as the server decides it.
import { operation } from '../../aws/operation.js'
import { useRead } from '../../live.js'
import { html } from '../../vendor/preact.js'

/** useTrusted returns the entities that the trust policy of each role admits or denies by name. */
export function useTrusted() {
  const { output, error } = useRead(operation('keyward', 'ListTrustedEntities'))
  const byRole = /** @type {Map<string, AWS.TrustedEntity[]>} */ (new Map())
  for (const one of output?.Entities ?? []) byRole.set(one.RoleName, [...byRole.get(one.RoleName) ?? [], one])
  return { error, trustedBy: output && ((/** @type {string} */ role) => byRole.get(role) ?? []) }
}

/** textOf names an entity with the decision about it. @param {AWS.TrustedEntity} entity */
export function textOf({ Principal, ActionName, Denied, Conditional }) {
  const account = /^arn:.*:(\d{12}):root$/.exec(Principal)?.[1]
  const everyone = ActionName === 'sts:AssumeRole' ? 'Everyone, in all accounts' : "Everyone with a token from this account's identity providers"
  return `${Denied ? 'Denied: ' : ''}${Principal === '*' ? everyone : account ? `Account ${account}` : Principal}${Conditional ? ', subject to conditions' : ''}`
}

/** Trusted lists the entities of a role, the denied ones last. @param {{ entities: AWS.TrustedEntity[] }} props */
export const Trusted = ({ entities }) => html`
  ${entities.every(one => one.Denied) && html`<span class="quiet">None</span>`}
  ${entities.toSorted((a, b) => Number(a.Denied) - Number(b.Denied)).map(one => html`<span class="prose ${one.Denied ? 'denied' : ''}">${textOf(one)}</span>`)}`

/** What a trust policy does not decide. */
export const trustCovers = `Trusted entities are based only on the trust policy. Callers who are trusted through their account, or who belong to another
  account, also need a policy that allows sts:AssumeRole. A caller's own Deny or permissions boundary can still block the request.`
