import { ActionDialog } from '../../action.js'
import { address, go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Command } from '../../kit/copy.js'
import { TextField } from '../../kit/fields.js'
import { Notice } from '../../kit/notice.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useLayoutEffect, useRef, useState } from '../../vendor/preact.js'
import { isLocal, ShellLines } from '../access/shell.js'
import { keyStates } from '../keys/status.js'
import { samplesOf } from './samples.js'

/**
 * @typedef {import('./identity.js').Identity & {
 *   arn: string, metadata: AWS.KeyMetadata, use: import('./uses.js').Use, accessKey?: { AccessKeyId: string, SecretAccessKey: string },
 *   added?: boolean
 * }} Given added is set if the application already had other keys
 */

/** Configuration shows what the application needs, and whether it may really use its key. @param {Given} props */
export function Configuration({ kind, name, arn, metadata, use, accessKey }) {
  const [endpoint, setEndpoint] = useState(location.origin)
  const heading = useRef(/** @type {HTMLHeadingElement | null} */ (null))
  useLayoutEffect(() => heading.current?.focus(), [])
  const profile = {
    region: address.region, endpoint_url: endpoint,
    ...(accessKey ? { aws_access_key_id: accessKey.AccessKeyId, aws_secret_access_key: accessKey.SecretAccessKey } : { role_arn: arn, source_profile: 'default' }),
  }
  const variables = html`<${ShellLines} accessKey=${accessKey} profile=${accessKey ? undefined : name} endpoint=${endpoint} region=${address.region} />`
  const file = html`<${Command} label="Copy the profile">${[`[profile ${name}]`, ...Object.entries(profile).map(entry => entry.join(' = '))].join('\n')}<//>`
  return html`
    <h1 tabindex="-1" ref=${heading}>Configure ${name}</h1>
    <div class="panel configuration">
      <${Verdict} ...${{ name, arn, metadata, use }} />
      ${accessKey && html`<${Notice} is="atRisk" title="The secret access key is shown only once">Save it in the application's secret store now.<//>`}
      <${TextField} label="Endpoint URL" value=${endpoint} onInput=${setEndpoint}
        hint=${isLocal(endpoint) ? 'This URL works only on this host. If the application runs elsewhere, enter a URL that it can reach.' : 'The URL that the application uses to connect to keyward.'} />
      ${accessKey ? html`
        <h2>Environment variables</h2>${variables}
        <h2>Or a profile in ~/.aws/config</h2>${file}` : html`
        <h2>A profile in ~/.aws/config</h2>${file}
        <small>Set <code>source_profile</code> to a profile whose user or role is allowed to assume ${name}.</small>
        <h2>Environment variables</h2>${variables}`}
      ${endpoint.startsWith('https:') && html`<small>If the application does not trust keyward's certificate, set <code>AWS_CA_BUNDLE</code> to the CA certificate file.</small>`}
      <h2>Key ARN</h2>
      <${Command} label="Copy the ARN">${metadata.Arn}<//>
      <h2>Test the key in a shell with these variables set</h2>
      ${samplesOf(metadata, use).map(({ text, command }) => html`<small>${text}</small><${Command}>${command}<//>`)}
      <div><${Button} primary onClick=${() => go(kind === 'User' ? 'users' : 'roles', name)}>Done<//></div>
    </div>`
}

/** KeyAdded confirms that an existing application has another key. @param {Given} props */
export function KeyAdded({ kind, name, arn, metadata, use }) {
  const heading = useRef(/** @type {HTMLHeadingElement | null} */ (null))
  useLayoutEffect(() => heading.current?.focus(), [])

  return html`
    <h1 tabindex="-1" ref=${heading}>Key added to ${name}</h1>
    <div class="panel configuration">
      <${Verdict} ...${{ name, arn, metadata, use }} added />
      <p>The application keeps its credentials and its other keys.</p>
      <p>If this key replaces an old key, update the old key's alias to point to the new key. Keep the old key enabled, because existing data still depends on it.</p>
      <h2>Key ARN</h2>
      <${Command} label="Copy the ARN">${metadata.Arn}<//>
      <div><${Button} primary onClick=${() => go(kind === 'User' ? 'users' : 'roles', name)}>Done<//></div>
    </div>`
}

/** Verdict says what keyward decides for the application. IAM policies count only if the key policy lets them; a grant always does. @param {Pick<Given, 'name' | 'arn' | 'metadata' | 'use' | 'added'>} props */
function Verdict({ name, arn, metadata, use, added }) {
  const { KeyId, KeyState } = metadata
  const { output, error } = useRead(operation('keyward', 'ListKeyAccess', { KeyId, MaxResults: 1000 }))
  const [granting, setGranting] = useState(false)
  useLayoutEffect(() => { // the button that had the focus disappears with the grant
    if (document.activeElement === document.body) document.querySelector('main')?.focus({ preventScroll: true })
  })
  if (!output) return html`<${Problem} error=${error} title=${`Cannot check whether the key policy lets ${name} use the key`} />`

  const rows = output.Principals.filter(row => row.PrincipalArn === arn)
  const lacking = (/** @type {AWS.KeyAccess[]} */ rows) => use.actions.filter(action => !rows.some(row => row.Actions.includes(`kms:${action}`)))
  const missing = lacking(rows)
  const policy = html`<a href=${href('keys', KeyId, 'policy')} target="_blank">key policy</a>` // another tab, because this one has the only copy of the secret
  if (!missing.length) {
    const conditional = lacking(rows.filter(row => !row.Conditional)).length > 0
    return html`
      <${Notice} is=${KeyState === 'Enabled' ? 'well' : 'atRisk'} title=${use.verb ? `${name} can ${use.verb} with this key` : `${name} can use this key`}>
        The application's <code>one-key</code> policy allows only these actions on this key: ${use.actions.join(', ')}.
        ${!added && ' Access to all other keys is denied.'}
        ${conditional && html`${' '}The application's calls must meet the conditions in the ${policy}.`}
        ${KeyState !== 'Enabled' && ` The application's calls fail while the key's status is ${keyStates[KeyState].word}.`}
      <//>`
  }
  const granted = rows.some(row => row.GrantId)
  const grant = operation('kms', 'CreateGrant', { KeyId, GranteePrincipal: arn, Name: 'one-key', Operations: /** @type {any} */ (missing) })
  return html`
    <${Notice} is="broken" title=${`The key policy does not let ${name} use the key`}>
      <p>The ${policy} denies ${missing.join(', ')}${granted ? '.' : ', or does not enable IAM policies. A grant can allow these actions unless they are explicitly denied.'}</p>
      ${!granted && html`<div class="actions"><${Button} onClick=${() => setGranting(true)}>Create grant<//></div>`}
    <//>
    ${granting && html`
      <${ActionDialog} title=${`Create a grant for ${name}?`} submit="Create grant" operations=${[grant]} onCancel=${() => setGranting(false)} onDone=${() => setGranting(false)}>
        <p>Creating a grant does not change the key policy. You can view or revoke the grant on the key's Access tab.</p>
      <//>`}`
}
