import { html } from '../../vendor/preact.js'

/** Actions that a cell names before it counts the others. */
const maxNamed = 4

/** The actions that most readers look for. Administrators differ from users in the first four. */
const important = ['Decrypt', 'Encrypt', 'Sign', 'Verify', 'GenerateMac', 'VerifyMac', 'DeriveSharedSecret', 'Decapsulate', 'Encapsulate', 'PutKeyPolicy', 'ScheduleKeyDeletion', 'GenerateDataKey']

/** named returns actions without "kms:", the important ones first. @param {string[]} actions */
export const named = actions => {
  const names = actions.map(action => action.replace('kms:', ''))
  return [...important.filter(name => names.includes(name)), ...names.filter(name => !important.includes(name))]
}

/** summary names the first actions, and counts the others. @param {string[]} actions */
const summary = actions => named(actions).slice(0, maxNamed).join(', ') + (actions.length > maxNamed ? ` and ${actions.length - maxNamed} more` : '')

/** Actions shows the first of some actions. @param {{ actions: string[], conditional: boolean }} props */
export const Actions = ({ actions, conditional }) => html`
  <span class="prose" title=${named(actions).join(', ')}>${summary(actions)}${conditional && html`<br /><small>Conditional</small>`}</span>`
