// The inline policy that limits an application to its KMS keys.
import { equal } from '../../aws/values.js'

/** Permission has a key ARN and actions such as "kms:Encrypt". @typedef {{ key: string, actions: string[] }} Permission */

export const policyName = 'one-key'

/** @param {...object} Statement */
export const policyOf = (...Statement) => JSON.stringify({ Version: '2012-10-17', Statement })

/** @param {Permission[]} permissions */
const resourceOf = permissions => (permissions.length === 1 ? permissions[0].key : permissions.map(({ key }) => key))

/**
 * writePolicy returns a policy that allows exactly the permissions. It denies everything else, because
 * key policies and trust policies may allow more to everyone in the account. Keys with the same actions
 * share their statements, because IAM limits a user's inline policies to 2,048 characters.
 *
 * @param {Permission[]} permissions
 */
export function writePolicy(permissions) {
  const groups = [...Map.groupBy(permissions, ({ actions }) => actions.join()).values()]
  const allActions = [...new Set(permissions.flatMap(({ actions }) => actions))]

  const statements = groups.flatMap((group, n) => {
    const [{ actions }] = group
    const Resource = resourceOf(group)
    const allow = { Sid: `UseThisKey${n ? n + 1 : ''}`, Effect: 'Allow', Action: actions, Resource }
    const forOtherKeys = allActions.filter(action => !actions.includes(action))
    return forOtherKeys.length ? [allow, { Effect: 'Deny', Action: forOtherKeys, Resource }] : [allow]
  })

  return policyOf(
    ...statements,
    { Sid: 'NoOtherAction', Effect: 'Deny', NotAction: allActions, Resource: '*' },
    { Sid: 'NoOtherKey', Effect: 'Deny', Action: 'kms:*', NotResource: resourceOf(groups.flat()) },
  )
}

/** parse treats a list of one value like the value, as IAM does. @param {string} text */
const parse = text => JSON.parse(text, (_, value) => (Array.isArray(value) && value.length === 1 ? value[0] : value))

/**
 * readPolicy is the inverse of writePolicy. It returns undefined for any other policy, because
 * rewriting it could drop a restriction that somebody added.
 *
 * @param {string} text @returns {Permission[] | undefined}
 */
export function readPolicy(text) {
  const policy = parse(text)
  const permissions = [policy.Statement].flat()
    .filter(({ Effect }) => Effect === 'Allow')
    .flatMap(({ Action = [], Resource = [] }) => [Resource].flat().map(key => ({ key, actions: [Action].flat() })))

  // writePolicy compares names literally. With wildcards, its Deny statements would block existing keys.
  if (permissions.some(({ key, actions }) => /[*?]/.test(key + actions.join()))) return undefined

  return equal(parse(writePolicy(permissions)), policy) ? permissions : undefined
}
