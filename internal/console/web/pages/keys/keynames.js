// Identifies KMS keys in dialogs. People recognize aliases, not key IDs.
import { operation } from '../../aws/operation.js'
import { useRead } from '../../live.js'
import { html } from '../../vendor/preact.js'
import { useAliases } from './aliases.js'

/** @param {string} id @param {string[]} aliases */
const label = (id, aliases) => html`<strong>${aliases.join(', ')}</strong> <code>${id}</code>`

/** KeyName shows all aliases of a key, followed by its ID. @param {{ id: string }} props */
export function KeyName({ id }) {
  const { output } = useRead(operation('kms', 'ListAliases', { KeyId: id }))
  return label(id, output?.Aliases.map(alias => alias.AliasName) ?? [])
}

/** KeyItems lists the Region's aliases once, to avoid one request per key. @param {{ ids: string[] }} props */
function KeyItems({ ids }) {
  const { aliasesOf } = useAliases()
  return ids.map(id => html`<li>${label(id, aliasesOf(id).map(name => `alias/${name}`))}</li>`)
}

/** KeyNames lists the keys that a dialog affects. @param {{ ids: string[] }} props */
export const KeyNames = ({ ids }) => html`
  <ul class="keynames">
    ${ids.length === 1 ? html`<li><${KeyName} id=${ids[0]} /></li>` : html`<${KeyItems} ids=${ids} />`}
  </ul>`
