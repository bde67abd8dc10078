import { href } from '../../address.js'
import { Notice } from '../../kit/notice.js'
import { placeOf } from '../../places.js'
import { html } from '../../vendor/preact.js'
import { useAliases } from '../keys/aliases.js'
import { policyName } from './policy.js'

/**
 * Existing explains what the wizard will do to a user or role that already exists.
 *
 * @param {import('./identity.js').Identity & { is: import('./identity.js').Namesake['is'], otherKeys: string[] }} props
 */
export function Existing({ kind, name, is, otherKeys }) {
  const noun = kind.toLowerCase()
  const link = (/** @type {string} */ text, /** @type {string[]} */ ...tab) =>
    html`<a href=${href(`${noun}s`, name, ...tab)}>${text}</a>`
  const trust = html`<p>First check ${link('who may assume the role', 'trust-relationships')}.</p>`
  const accessKeys = link('existing access keys', 'security-credentials')

  switch (is) {
    case 'ours':
      return html`
        <${Notice} is="unknown" title=${`The ${noun} ${name} was already created for this key`}>
          <p>Continue to replace its policy${kind === 'User' && ' and create a new access key'}.</p>
          ${kind === 'User' ? html`<p>Its ${accessKeys} remain valid. The new policy applies to them too.</p>` : trust}
        <//>`
    case 'application':
      return html`
        <${Notice} is="atRisk" title=${`The application ${name} already exists`}>
          ${kind === 'User' ? html`<p>Anyone who has one of its ${accessKeys} will be able to use this key.</p>` : trust}
          <p>The application keeps its permissions for these keys:</p>
          <${Keys} arns=${otherKeys} />
        <//>`
    case 'edited':
      return html`
        <${Notice} is="atRisk" title=${`The permissions of ${name} were changed outside this wizard`}>
          <p>The wizard does not overwrite a policy that was edited elsewhere. Add the key in ${link(`the ${noun}'s permissions`)} instead.</p>
          <p>In the <code>${policyName}</code> policy, add the key ARN to both Resource and NotResource.</p>
        <//>`
    case 'other':
      return html`<p>This wizard only changes ${noun}s that it created. You can ${link(`edit this ${noun}'s permissions`)}.</p>`
  }
}

/** @param {{ arns: string[] }} props */
function Keys({ arns }) {
  const { aliasesOf } = useAliases()
  const nameOf = (/** @type {string} */ id) => aliasesOf(id).map(alias => `alias/${alias}`).join(', ') || id
  return html`<ul>${arns.map(placeOf).map(key => html`<li><a href=${key.href}>${nameOf(key.id)}</a></li>`)}</ul>`
}
