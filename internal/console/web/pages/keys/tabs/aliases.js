import { ActionDialog } from '../../../action.js'
import { operation } from '../../../aws/operation.js'
import { Button } from '../../../kit/button.js'
import { Id } from '../../../kit/copy.js'
import { TextField } from '../../../kit/fields.js'
import { bare } from '../../../kit/pasted.js'
import { Table } from '../../../kit/table.js'
import { useRead } from '../../../live.js'
import { checkCurrent } from '../../../preflight.js'
import { Problem } from '../../../problem.js'
import { html, useState } from '../../../vendor/preact.js'
import { KeyNames } from '../keynames.js'
import { whyFixed } from '../keynotice.js'

/** @typedef {AWS.Output<'kms', 'ListAliases'>['Aliases'][0]} Alias */
/** @typedef {{ id: string, names: string[], onClose: () => void }} FormProps */

/** @type {Record<string, (props: FormProps) => any>} */
const forms = { 'Create alias': CreateAlias, 'Move to another key': MoveAliases, Delete: DeleteAliases }

/** KeyAliases is the tab Aliases. @param {import('../key.js').KeyProps} props */
export function KeyAliases({ metadata }) {
  const { output, error } = useRead(operation('kms', 'ListAliases', { KeyId: metadata.KeyId }))
  const [selected, setSelected] = useState(/** @type {Set<string>} */ (new Set()))
  const [open, setOpen] = useState('')
  const names = (output?.Aliases ?? []).map(alias => alias.AliasName).filter(name => selected.has(name))
  const close = () => {
    setOpen('')
    setSelected(new Set())
  }
  const Form = forms[open]
  const why = names.length ? '' : 'Select an alias first.'
  /** @type {import('../../../kit/table.js').Column<Alias>[]} */
  const columns = [{ name: 'Alias name', value: alias => alias.AliasName }, { name: 'Alias ARN', value: alias => alias.AliasArn, cell: alias => html`<${Id}>${alias.AliasArn}<//>` }]
  return html`
    <${Problem} error=${error} />
    <${Table} title="Aliases" level=${2} rows=${output?.Aliases} id=${(/** @type {Alias} */ alias) => alias.AliasName} ...${{ columns, selected }} onSelect=${setSelected}
      actions=${Object.keys(forms).map(text => html`<${Button} why=${text === 'Create alias' ? whyFixed(metadata) : why} onClick=${() => setOpen(text)}>${text}<//>`)}
      empty="An alias is a friendly name for a key. You can point it to a different key without changing your applications." />
    ${Form && html`<${Form} id=${metadata.KeyId} names=${names} onClose=${close} />`}`
}

/** @param {FormProps} props */
function CreateAlias({ id, onClose }) {
  const [name, setName] = useState('')
  return html`
    <${ActionDialog} title="Create alias" submit="Create alias" operations=${[operation('kms', 'CreateAlias', { AliasName: `alias/${name}`, TargetKeyId: id })]}
      changed=${name !== ''} onCancel=${onClose} onDone=${onClose}>
      <${KeyNames} ids=${[id]} />
      <${TextField} label="Alias" value=${name} onInput=${(/** @type {string} */ text) => setName(bare(text).replace(/^alias\//, ''))} required maxlength="250" pattern="(?!aws/)[a-zA-Z0-9\\/_\\-]+"
        hint="Letters, digits, hyphens, underscores and slashes. Names that begin with aws/ are reserved." />
    <//>`
}

/** checkTargets throws if somebody has moved one of the aliases to another key. @param {string} id @param {string[]} names */
const checkTargets = (id, names) => checkCurrent(operation('kms', 'ListAliases', { KeyId: id }),
  ({ Aliases }) => names.length > 0 && names.every(name => Aliases.some(({ AliasName }) => AliasName === name)))

/** @param {FormProps} props */
function MoveAliases({ id, names, onClose }) {
  const [target, setTarget] = useState('')
  return html`
    <${ActionDialog} title=${`Move ${names.join(', ')}`} submit="Move" operations=${names.map(AliasName => operation('kms', 'UpdateAlias', { AliasName, TargetKeyId: target }))}
      check=${() => checkTargets(id, names)} changed=${target !== ''} onCancel=${onClose} onDone=${onClose}>
      <${KeyNames} ids=${[id]} />
      <p>Applications that use the alias will encrypt with the target key, so they need permission to use that key. The current
        key can still decrypt existing data.</p>
      <${TextField} label="Target key ID" value=${target} onInput=${(/** @type {string} */ text) => setTarget(bare(text))} required
        hint="Must be in this Region and have the same key type and key usage as the current key." />
    <//>`
}

/** @param {FormProps} props */
function DeleteAliases({ id, names, onClose }) {
  return html`
    <${ActionDialog} title=${names.length === 1 ? `Delete ${names[0]}?` : `Delete ${names.length} aliases?`} submit="Delete" operations=${names.map(AliasName => operation('kms', 'DeleteAlias', { AliasName }))}
      check=${() => checkTargets(id, names)} onCancel=${onClose} onDone=${onClose}>
      <${KeyNames} ids=${[id]} />
      <p>The key is not deleted. Requests that refer to it by ${names.length === 1 ? 'this alias' : 'these aliases'} will fail.</p>
    <//>`
}
