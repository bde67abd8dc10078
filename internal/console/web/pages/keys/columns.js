// The columns of the list of keys.
import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Id } from '../../kit/copy.js'
import { Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { html, useEffect } from '../../vendor/preact.js'
import { StatusOf, keyStates } from './status.js'
import { originOf, regionalityOf, typeOf, usageOf } from './words.js'

/** @typedef {ReturnType<typeof import('./backingkeys.js').useBackingKeys>} BackingKeys */

/** Names of custom key stores by their ids. @typedef {Map<string | undefined, string>} Stores */

export const backingKeyId = 'Backing key ID'

/** @param {Date | undefined} at */
const time = at => (at ? html`<${Time} at=${at} />` : '-')

/** aliasesOf returns the names of a key's aliases without "alias/". @param {AWS.FoundKey} key */
export const aliasesOf = ({ Aliases = [] }) => Aliases.map(name => name.replace('alias/', ''))

/**
 * columnsOf returns the columns of the list.
 *
 * @param {{ stores: Stores, backingKeys: BackingKeys }} sources
 * @returns {import('../../kit/table.js').Column<AWS.FoundKey>[]}
 */
export const columnsOf = ({ stores, backingKeys }) => [
  { name: 'Aliases', value: aliasesOf, cell: key => html`<${AliasNames} id=${key.KeyId} aliases=${aliasesOf(key)} />` },
  { name: 'Key ID', value: key => key.KeyId, cell: key => html`<div class="keyid"><${Id} href=${href('keys', key.KeyId)}>${key.KeyId}<//></div>` },
  { name: 'Status', value: key => keyStates[key.KeyState].word, cell: key => html`<${StatusOf} ...${key} />` },
  { name: 'Key type', value: typeOf, optional: true },
  { name: 'Key spec', value: key => key.KeySpec },
  { name: 'Key usage', value: usageOf },
  { name: 'Description', value: key => key.Description, optional: true },
  { name: 'Origin', value: originOf, optional: true },
  { name: 'Regionality', value: regionalityOf, optional: true },
  { name: 'Creation date', value: key => key.CreationDate.toISOString(), cell: key => time(key.CreationDate), optional: true },
  { name: 'Expiration date', value: key => key.ValidTo?.toISOString(), cell: key => time(key.ValidTo), optional: true },
  { name: 'Last used', value: key => key.LastUse?.Time.toISOString(), cell: key => time(key.LastUse?.Time), optional: true },
  {
    name: 'Custom key store ID', value: key => key.CustomKeyStoreId, optional: true,
    cell: ({ CustomKeyStoreId: id }) => (id ? html`<${Id} href=${href('key-stores', id)}>${id}<//>` : '-'),
  },
  {
    name: 'Custom key store name', value: key => stores.get(key.CustomKeyStoreId), optional: true,
    cell: ({ CustomKeyStoreId: id }) => (id ? html`<a href=${href('key-stores', id)}>${stores.get(id) ?? id}</a>` : '-'),
  },
  {
    name: backingKeyId, optional: true,
    value: key => backingKeys.known.has(key.KeyId) ? `0x${backingKeys.known.get(key.KeyId)}` : undefined, // as cloudhsm-cli writes it
    cell: key => html`<${BackingKey} id=${backingKeys.known.get(key.KeyId)} want=${backingKeys.want} />`,
  },
  { name: 'Tags', optional: true, value: key => key.Tags?.map(({ TagKey, TagValue }) => `${TagKey}: ${TagValue}`), cell: key => html`<${Tags} of=${key} />` },
]

/** @param {{ of: AWS.FoundKey }} props */
const Tags = ({ of: { Tags: tags = [] } }) => (tags.length ? tags.map(({ TagKey, TagValue }) => html`<div>${TagKey}: ${TagValue}</div>`) : '-')

/** @param {{ id: string, aliases: string[] }} props */
const AliasNames = ({ id, aliases: [first, ...more] }) => html`
  <div class="aliases">
    ${first === undefined ? '-' : html`<a href=${href('keys', id)} title=${first}>${first}</a>`}
    ${more.length > 0 && html`<a href=${href('keys', id, 'aliases')}>+${more.length} more</a>`}
  </div>`

/** useStores reads the names of custom key stores while wanted is true. @param {boolean} wanted @returns {Stores} */
export const useStores = wanted =>
  new Map(useRead(wanted && operation('kms', 'DescribeCustomKeyStores')).output?.CustomKeyStores.map(store => [store.CustomKeyStoreId, store.CustomKeyStoreName]))

/** @param {{ id?: string, want: () => void }} props */
function BackingKey({ id, want }) {
  useEffect(want, [])
  return id ? html`<${Id}>${id}<//>` : '-'
}
