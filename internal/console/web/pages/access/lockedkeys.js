// The warning before a user or role is deleted that is the last administrator of a KMS key.
import { hrefIn } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Notice } from '../../kit/notice.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html } from '../../vendor/preact.js'

/** useKeysAtRisk reads the keys that only one user or role can manage. @param {string} arn */
export function useKeysAtRisk(arn) {
  const { output, error } = useRead(operation('keyward', 'ListLockedKeys', { WithoutPrincipalArn: arn }))
  return { output, error, why: !output && !error && 'Checking key policies …' }
}

/** @param {{ of: AWS.LockedKey }} props */
function KeyLink({ of: { KeyArn, Alias } }) {
  const [, , , region, , resource] = KeyArn.split(':')
  const id = resource.replace('key/', '')

  return html`<li><a href=${hrefIn(region, 'keys', id)}>${Alias || id}</a> in ${region}</li>`
}

/** KeysAtRisk shows the result of useKeysAtRisk. @param {{ name: string, atRisk: ReturnType<typeof useKeysAtRisk> }} props */
export function KeysAtRisk({ name, atRisk: { output, error } }) {
  const unchecked = `Whether ${name} is the last administrator of a KMS key was not checked`

  if (!output) return html`<${Problem} error=${error} title=${unchecked} />`
  if (!output.Keys.length) {
    return output.Incomplete ? html`<${Notice} is="atRisk">${unchecked}, because the search took too long.<//>` : null
  }

  return html`
    <${Notice} is="atRisk" title=${`Only ${name} can manage these KMS keys`}>
      <ul>
        ${output.Keys.map(key => html`<${KeyLink} key=${key.KeyArn} of=${key} />`)}
        ${(output.Truncated || output.Incomplete) && html`<li>and possibly others</li>`}
      </ul>
      <p>First add another administrator to their key policies. Otherwise nobody can change these policies or cancel
        a scheduled deletion, even if you create ${name} again. Only an operator with a seal can then reset the policies.</p>
    <//>`
}
