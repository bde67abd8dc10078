import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Tabs } from '../../kit/tabs.js'
import { later } from '../../later.js'
import { useRead } from '../../live.js'
import { Problem, missingAction } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { KeyActions } from './actions.js'
import { GeneralConfiguration } from './general.js'
import { KeyHistory } from './keyhistory.js'
import { KeyNotice } from './keynotice.js'
import { useOpened } from './own.js'
import { usePermissions } from './permissions.js'
import { KeyStatus } from './status.js'
import { KeyAliases } from './tabs/aliases.js'
import { Cryptography } from './tabs/cryptography.js'
import { KeyPolicy } from './tabs/policy.js'
import { KeyTags } from './tabs/tags.js'
import { isSymmetric } from './words.js'

/** @typedef {{ metadata: AWS.KeyMetadata }} KeyProps */

const TryKey = later(async () => (await import('./tabs/try.js')).TryKey)

/** rotates reports whether the key material of a key can be rotated. @param {AWS.KeyMetadata} metadata */
const rotates = ({ KeySpec, Origin, MultiRegion }) => KeySpec === 'SYMMETRIC_DEFAULT' && (Origin === 'AWS_KMS' || (Origin === 'EXTERNAL' && !MultiRegion))

/** Tabs, and the keys that have them. @type {{ id: string, text: string, content: (props: KeyProps) => any, of?: (metadata: AWS.KeyMetadata) => boolean }[]} */
const tabs = [
  { id: 'policy', text: 'Key policy', content: KeyPolicy },
  { id: 'access', text: 'Access', content: later(async () => (await import('./access.js')).KeyAccess) },
  { id: 'cryptography', text: 'Cryptographic configuration', content: Cryptography },
  { id: 'tags', text: 'Tags', content: KeyTags },
  { id: 'rotations', text: 'Key material and rotations', content: later(async () => (await import('./tabs/rotations.js')).Rotations), of: rotates },
  { id: 'material', text: 'Key material', content: later(async () => (await import('./tabs/material.js')).KeyMaterial), of: metadata => metadata.Origin === 'EXTERNAL' && !rotates(metadata) },
  { id: 'regionality', text: 'Regionality', content: later(async () => (await import('./tabs/regionality.js')).Regionality), of: metadata => metadata.MultiRegion },
  { id: 'public-key', text: 'Public key', content: later(async () => (await import('./tabs/publickey.js')).PublicKey), of: metadata => !isSymmetric(metadata) },
  { id: 'aliases', text: 'Aliases', content: KeyAliases },
  { id: 'try', text: 'Try it', content: TryKey },
]

/**
 * Key is the page of a KMS key. Its address has the ID or an alias.
 *
 * @param {{ id: string, tab?: string }} props
 */
export function Key({ id, tab }) {
  const { output, error } = useRead(operation('kms', 'DescribeKey', { KeyId: id }))
  const found = output?.KeyMetadata
  const isAlias = id.startsWith('alias/')
  const byId = useRead(isAlias && found && operation('kms', 'DescribeKey', { KeyId: found.KeyId }))
  // Policies can allow the use of a key by one of its aliases only. This alias is its name for the whole page then.
  const metadata = found && isAlias && byId.error ? { ...found, KeyId: id } : found
  const permissions = usePermissions(metadata?.KeyId ?? id)
  const mayList = permissions.known && permissions.may('ListAliases') && !!metadata && !metadata.KeyId.startsWith('alias/')
  const listed = useRead(mayList && operation('kms', 'ListAliases', { KeyId: metadata.KeyId })).output?.Aliases
  const aliases = listed ?? (isAlias ? [{ AliasName: id }] : [])
  const name = aliases[0]?.AliasName ?? id
  useOpened(found && { id, name })
  if (error && !metadata) return html`<${UnseenKey} ...${{ id, error, permissions }} />`
  if (!metadata || !permissions.known || (isAlias && !byId.output && !byId.error)) return null

  const shown = tabs.filter(({ of }) => !of || of(metadata))
  const first = permissions.may('GetKeyPolicy') ? 'policy' : 'try'
  const { content: Content } = shown.find(one => one.id === tab) ?? shown.find(one => one.id === first) ?? shown[0]
  return html`
    <header class="title">
      <h1 tabindex="-1">${name}</h1>
      <${KeyStatus} id=${metadata.KeyId} />
      <div class="actions"><${KeyActions} ids=${[metadata.KeyId]} permissions=${permissions} /></div>
    </header>
    <${Problem} error=${error} />
    <${KeyNotice} metadata=${metadata} />
    <div class="columns even">
      <${GeneralConfiguration} ...${{ metadata, aliases, permissions }} />
      <${KeyHistory} metadata=${metadata} />
    </div>
    <${Tabs} label="Details" tabs=${shown.map(one => ({ text: one.text, href: href('keys', metadata.KeyId, one.id), current: one.content === Content }))} />
    <${Content} metadata=${metadata} />`
}

/** What a key most likely is if the reader may encrypt with it, but not see it. */
const likely = { KeyUsage: 'ENCRYPT_DECRYPT', KeySpec: 'SYMMETRIC_DEFAULT', EncryptionAlgorithms: ['SYMMETRIC_DEFAULT'] }

/**
 * UnseenKey is the page of a key that the reader may not see, or that does not exist.
 *
 * @param {{ id: string, error: Error, permissions: import('./permissions.js').Permissions }} props
 */
function UnseenKey({ id, error, permissions: { known, text, may } }) {
  const usable = !!missingAction(error) && known && (may('Encrypt') || may('Decrypt'))
  return html`
    <h1 tabindex="-1">${id}</h1>
    ${missingAction(error) && text() && html`<p>Your permissions: ${text()}</p>`}
    <${Problem} error=${error} title=${missingAction(error) && 'You do not have permission to view the details of this key'} />
    ${usable && html`<${TryKey} metadata=${/** @type {AWS.KeyMetadata} */ ({ KeyId: id, ...likely })} />`}`
}
