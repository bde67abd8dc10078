import { TextField } from '../../../kit/fields.js'
import { bare } from '../../../kit/pasted.js'
import { html } from '../../../vendor/preact.js'
import { useAliases } from '../aliases.js'
import { TagFields } from '../tags.js'

/** AliasField edits the name of an alias, without "alias/". @param {{ value: string, onInput: (value: string) => void, error?: string }} props */
export function AliasField({ value, onInput, error }) {
  const { taken } = useAliases()
  return html`
    <${TextField} label="Alias" value=${value} onInput=${(/** @type {string} */ text) => onInput(bare(text).replace(/^alias\//, ''))} required maxlength="250"
      pattern="(?!aws/)[a-zA-Z0-9\\/_\\-]+" title="Letters, digits, / _ and -. Names that begin with aws/ are reserved." hint="A friendly name, which you can point to a different key later."
      error=${error || (taken(value) ? 'This alias is already in use.' : '')} />`
}

/** Labels is the step Add labels. @param {import('./create.js').StepProps} props */
export const Labels = ({ given, change }) => html`
  <${AliasField} value=${given.alias} onInput=${(/** @type {string} */ alias) => change({ alias })} />
  <${TextField} label="Description" value=${given.description} onInput=${(/** @type {string} */ description) => change({ description })} maxlength="8192" />
  <${TagFields} tags=${given.tags} onInput=${(/** @type {any} */ tags) => change({ tags })} />`
