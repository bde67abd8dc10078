// What can be entered at a place in a policy.
import { operation } from '../aws/operation.js'
import { readOnce } from '../live.js'
import { session } from '../session.js'
import { actions, conditionKeys, operators } from './words.js'

/** @typedef {import('../kit/code.js').Suggestion} Suggestion */

/** Actions of trust policies (IAM User Guide, "IAM roles"). */
const assume = ['sts:AssumeRole', 'sts:AssumeRoleWithWebIdentity', 'sts:AssumeRoleWithSAML', 'sts:SetSourceIdentity', 'sts:TagSession']

const elements = ['Sid', 'Effect', 'Action', 'NotAction', 'Condition']

/** principals returns the account, its users and its roles. */
async function principals() {
  const [users, roles] = await Promise.all([readOnce(operation('iam', 'ListUsers')), readOnce(operation('iam', 'ListRoles'))])
  const arns = [...users.output?.Users ?? [], ...roles.output?.Roles ?? []].map(({ Arn }) => Arn)
  return plain([`arn:aws:iam::${session?.account}:root`, ...arns, '*'])
}

/** @param {string[]} texts @returns {Suggestion[]} */
const plain = texts => texts.map(text => ({ text }))

/** KMS refuses these condition keys in key policies. */
const iamOnly = /^(aws|kms):Resource(Tag|Aliases)/

/** @param {AWS.PolicyType} type @returns {Suggestion[]} */
const keysIn = type => Object.entries(conditionKeys).filter(([text]) => type !== 'KEY_POLICY' || !iamOnly.test(text)).map(([text, detail]) => ({ text, detail }))

/**
 * suggestIn returns what can be entered in policies of a type.
 *
 * @param {AWS.PolicyType} type @returns {import('../kit/code.js').Suggest}
 */
export const suggestIn = type => ({ path, isName }) => {
  const [element, inner] = path.slice(path[0] === 'Statement' ? 1 : 0)
  if (path[0] !== 'Statement') return isName ? plain(['Version', 'Id', 'Statement']) : plain(element === 'Version' ? ['2012-10-17'] : [])
  if (isName) {
    switch (element) {
      case undefined: return plain([...elements, ...(type === 'IDENTITY_POLICY' || type === 'SERVICE_CONTROL_POLICY' ? [] : ['Principal']), ...(type === 'TRUST_POLICY' ? [] : ['Resource', 'NotResource'])])
      case 'Principal': return plain(['AWS', 'Service', 'Federated'])
      case 'Condition': return inner ? keysIn(type) : plain(operators)
    }
  }
  switch (element) {
    case 'Effect': return plain(type === 'RESOURCE_CONTROL_POLICY' ? ['Deny'] : ['Allow', 'Deny'])
    case 'Action':
    case 'NotAction': return plain(type === 'TRUST_POLICY' ? assume : type === 'KEY_POLICY' ? ['kms:*', ...actions.filter(action => action.startsWith('kms:'))] : actions)
    case 'Principal': return inner === 'AWS' ? principals() : []
    case 'Resource': return plain(type === 'KEY_POLICY' ? ['*'] : ['*', `arn:aws:kms:*:${type === 'IDENTITY_POLICY' ? session?.account : '*'}:key/*`])
    default: return []
  }
}
