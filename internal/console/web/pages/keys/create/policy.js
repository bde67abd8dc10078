import { Button } from '../../../kit/button.js'
import { Command } from '../../../kit/copy.js'
import { PolicyField } from '../../../policies/field.js'
import { session } from '../../../session.js'
import { html } from '../../../vendor/preact.js'
import { defaultPolicy } from '../policy.js'

/** policyOf returns the key policy as text: the reader's own, or the one that results from the steps. @param {import('./create.js').Given} given */
export const policyOf = given =>
  given.policy ?? JSON.stringify(defaultPolicy({ ...given, account: session?.account ?? '', key: { KeySpec: given.spec, KeyUsage: given.usage } }), null, 2)

/** Policy is the step Edit key policy. @param {import('./create.js').StepProps} props */
export function Policy({ given, change }) {
  const policy = policyOf(given)
  if (given.policy === null) {
    return html`
      <p>This policy was generated from your choices in the previous steps.</p>
      <${Command} label="Copy policy">${policy}<//>
      <div><${Button} onClick=${() => change({ policy })}>Edit<//></div>`
  }
  return html`
    <p>This policy overrides your choices in the previous steps.</p>
    <${PolicyField} type="KEY_POLICY" label="Key policy" value=${policy} onInput=${(/** @type {string} */ text) => change({ policy: text })} />
    <div><${Button} onClick=${() => change({ policy: null })}>Discard my changes<//></div>`
}
