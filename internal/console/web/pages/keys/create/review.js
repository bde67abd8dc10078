import { address } from '../../../address.js'
import { operation } from '../../../aws/operation.js'
import { commandOf } from '../../../command.js'
import { Button } from '../../../kit/button.js'
import { FoldedCommand } from '../../../kit/copy.js'
import { session } from '../../../session.js'
import { html } from '../../../vendor/preact.js'
import { origins, usages } from '../words.js'
import { inStore } from './kinds.js'
import { policyOf } from './policy.js'

/** @typedef {import('./create.js').Given} Given */

/** createOperation returns the call that creates the key. It leaves out what is the default. @param {Given} given */
export const createOperation = given => operation('kms', 'CreateKey', {
  Description: given.description || undefined, KeySpec: given.spec, KeyUsage: given.usage, Origin: given.origin,
  CustomKeyStoreId: inStore(given.origin) ? given.store : undefined, XksKeyId: given.origin === 'EXTERNAL_KEY_STORE' ? given.externalKey : undefined,
  MultiRegion: given.multiRegion || undefined, Tags: given.tags.length ? given.tags : undefined, Policy: policyOf(given),
})

/** aliasOperation returns the call that creates the alias of a key. @param {string} alias @param {string} id */
export const aliasOperation = (alias, id) => operation('kms', 'CreateAlias', { AliasName: `alias/${alias}`, TargetKeyId: id })

/** commandsOf returns the commands for a shell that create the key and its alias. @param {Given} given */
function commandsOf(given) {
  const [create, name] = [createOperation(given), aliasOperation(given.alias, '$KEY')].map(one => commandOf(one, address.region, session?.region))
  return `KEY=$(${create} --query KeyMetadata.KeyId --output text)\n${name.replace(`'$KEY'`, '"$KEY"')}`
}

/** Review is the last step. Its buttons lead back to the others. @param {{ given: Given, titles: string[], goTo: (step: number) => void }} props */
export function Review({ given, titles, goTo }) {
  const names = (/** @type {string[]} */ arns) => arns.map(arn => arn.split('/').pop()).join(', ') || '-'
  /** @type {Record<string, [string, any][]>} */
  const parts = {
    'Configure key': [
      ['Key type', given.type], ['Key usage', usages[given.usage]], ['Key spec', given.spec], ['Origin', origins[given.origin]],
      ['Regionality', given.multiRegion ? 'Multi-Region key' : 'Single-Region key'],
    ],
    'Choose a key store': [['Custom key store ID', given.store]],
    'Add labels': [['Alias', given.alias], ['Description', given.description || '-'], ['Tags', given.tags.length ? given.tags.map(tag => html`<div>${tag.TagKey}: ${tag.TagValue}</div>`) : '-']],
    'Define key administrative permissions': [['Key administrators', names(given.administrators)], ['Administrators can delete the key', given.mayDelete ? 'Yes' : 'No']],
    'Define key usage permissions': [['Key users', names(given.users)], ['Other AWS accounts', given.accounts.join(', ') || '-']],
    'Edit key policy': [['Policy', given.policy === null ? 'Generated from your choices' : 'Edited manually (overrides the choices above)']],
  }
  if (given.origin === 'EXTERNAL_KEY_STORE') parts['Choose a key store'].push(['External key ID', given.externalKey])
  return html`
    ${titles.map((title, n) => parts[title] && html`
      <section class="part">
        <header><h3>${title}</h3><${Button} onClick=${() => goTo(n)}>Edit<//></header>
        <dl>${parts[title].map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>
      </section>`)}
    <${FoldedCommand}>${commandsOf(given)}<//>`
}
