// Changes of single statements in key policies that AWS's console made.
import { defaultPolicy, deletion, principals, sids } from './policy.js'

/** @typedef {import('./policy.js').Policy} Policy */
/** @typedef {import('./policy.js').Statement} Statement */

/** parse returns a policy, or undefined if it has another form than those of AWS's console. @param {string} text @returns {Policy | undefined} */
export function parse(text) {
  const policy = JSON.parse(text)
  return Array.isArray(policy.Statement) ? policy : undefined
}

/** The wildcards that AWS's console writes for key administrators. Others could include the deletion of the key. */
const wildcards = /^kms:(Create|Describe|Enable|List|Put|Update|Revoke|Disable|Get|Delete)\*$/

/** isPlain reports whether a list of principals can stand for a statement: it allows them actions, and has no exceptions. @param {Statement} statement */
const isPlain = ({ Sid, Effect, Principal, Action, Resource, Condition }) =>
  Effect === 'Allow' && !!Principal && !!Action && String(Resource) === '*' && (!Condition || Sid === sids.grants) &&
  (Sid !== sids.administrators || [Action].flat().every(action => !/[*?]/.test(action) || wildcards.test(action)))

/** whyNoDefaultView returns why the default view would misrepresent a policy, or "". @param {Policy | undefined} policy */
export function whyNoDefaultView(policy) {
  if (!policy || !find(policy, sids.account)) return 'The policy does not contain the statement IDs (Sid) that the default view requires.'
  const changed = policy.Statement.find(one => Object.values(sids).includes(one.Sid ?? '') && (!isPlain(one) || one !== find(policy, one.Sid ?? '')))
  return changed ? `The statement “${changed.Sid}” can be displayed only in the policy view.` : ''
}

/** beginsWithDefaultView reports whether somebody chose the people in AWS's console. @param {Policy | undefined} policy */
export const beginsWithDefaultView = policy => !whyNoDefaultView(policy) && [sids.administrators, sids.users].some(sid => find(/** @type {Policy} */ (policy), sid))

/** @param {Policy} policy @param {string} sid */
const find = (policy, sid) => policy.Statement.find(statement => statement.Sid === sid)

/** principalsOf returns the principals of the statement with an id. @param {Policy} policy @param {string} sid @returns {string[]} */
export function principalsOf(policy, sid) {
  const all = find(policy, sid)?.Principal
  return [(all === '*' ? all : all?.AWS) ?? []].flat()
}

/** replace replaces the AWS principals of a statement, and keeps services and federated users. @param {any} before @param {string[]} arns */
function replace(before, arns) {
  const { AWS, ...others } = before === '*' ? {} : before
  const after = { ...others, ...principals(arns) }
  return Object.keys(after).length ? after : undefined
}

/**
 * withPrincipals returns the policy with other principals in the statements with the given ids, which it adds if necessary. A statement must
 * have principals, so it is removed with its last one.
 *
 * @param {Policy} policy @param {AWS.KeyMetadata} key @param {string[]} ids @param {string[]} arns @returns {Policy}
 */
export function withPrincipals(policy, key, ids, arns) {
  const models = defaultPolicy({ account: key.AWSAccountId, key, administrators: arns, users: arns }).Statement.filter(({ Sid = '' }) => ids.includes(Sid))
  const missing = models.filter(({ Sid = '' }) => !find(policy, Sid))
  const changed = policy.Statement.map(statement => (ids.includes(statement.Sid ?? '') ? { ...statement, Principal: replace(statement.Principal, arns) } : statement))
  return { ...policy, Statement: [...changed, ...missing].filter(({ Sid = '', Principal }) => Principal || !ids.includes(Sid)) }
}

/** Names of actions ignore case. @param {string} a @param {string} b */
const is = (a, b) => a.toLowerCase() === b.toLowerCase()

/** mayDelete reports whether the statement of key administrators lets them schedule the deletion of the key. @param {Policy} policy */
export const mayDelete = policy => [find(policy, sids.administrators)?.Action ?? []].flat().some(action => is(action, deletion[0]))

/** withDeletion returns the policy with or without the permission of key administrators to delete the key. @param {Policy} policy @param {boolean} allowed @returns {Policy} */
export function withDeletion(policy, allowed) {
  const change = (/** @type {Statement} */ statement) => {
    const others = [statement.Action].flat().filter(action => !deletion.some(one => is(action, one)))
    return { ...statement, Action: allowed ? [...others, ...deletion] : others }
  }
  return { ...policy, Statement: policy.Statement.map(statement => (statement.Sid === sids.administrators ? change(statement) : statement)) }
}
