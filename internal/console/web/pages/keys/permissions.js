// The user's permissions on a key. Pages show them in advance, and do not send calls that would be denied.
import { operation } from '../../aws/operation.js'
import { useRead } from '../../live.js'
import { needs } from '../../problem.js'
import { fits } from './operations.js'

/** Actions that concern no key, or all of them. */
const general = /^(CreateKey|GenerateRandom|List(Aliases|Keys|RetirableGrants)|\w+CustomKeyStores?)$/

/**
 * @typedef {object} Permissions
 * @property {boolean} known
 * @property {(action: string) => boolean} may reports whether an action such as "Encrypt" can succeed; true until it is known
 * @property {(action: string) => string} why returns why an action cannot be done, or ""
 * @property {(key?: import('./operations.js').Kind) => string} text returns what the reader may do with the key; without its kind, also what does not fit it
 */

/** usePermissions returns what the reader may do with a key. @param {string | undefined} id an ID or alias @returns {Permissions} */
export function usePermissions(id) {
  const { output, error } = useRead(!!id && operation('keyward', 'GetCallerPermissions', { KeyId: id }))
  const names = (/** @type {string[]} */ actions) => actions.map(action => action.replace('kms:', ''))
  const [allowed, denied, conditional] = [output?.Allowed, output?.Denied, output?.Conditional].map(actions => names(actions ?? []))
  const may = (/** @type {string} */ action) => !denied.includes(action)
  return {
    known: !!(output || error), may, why: action => (may(action) ? '' : needs(`kms:${action}`)),
    text: key => (output ? summary([allowed, denied, conditional].map(actions => actions.filter(action => !general.test(action) && (!key || fits(key, action))))) : ''),
  }
}

/** summary names the allowed actions, or the denied ones if they are fewer, and those with conditions. @param {string[][]} actions */
function summary([allowed, denied, conditional]) {
  if (!allowed.length && denied.length) return 'None'
  const all = !denied.length ? 'All actions' : allowed.length <= denied.length ? allowed.join(', ') : `All actions except ${denied.join(', ')}`
  if (!conditional.length) return all
  return conditional.length === allowed.length ? `${all}, subject to conditions` : `${all}. Subject to conditions: ${conditional.join(', ')}`
}
