// The user or role of an application, which may use its KMS keys and nothing else.
import { Refusal } from '../../aws/client.js'
import { operation } from '../../aws/operation.js'
import { equal } from '../../aws/values.js'
import { refresh, useRead } from '../../live.js'
import { checkCurrent } from '../../preflight.js'
import { on } from '../access/policyowner.js'
import { policyName, policyOf, readPolicy, writePolicy } from './policy.js'

/** @typedef {{ kind: 'User' | 'Role', name: string }} Identity */

/** This tag of a user or role has the ARN of its first key. It tells an application from somebody else of the same name. */
const tag = 'KmsKey'

/**
 * Namesake is the user or role that already has a name.
 *
 * - ours: the wizard created it for this key alone, and may have been interrupted
 * - application: the wizard has given it other keys
 * - edited: the wizard created it, but its policy was changed or removed since
 * - other: the wizard did not create it
 *
 * @typedef {object} Namesake
 * @property {'absent' | 'unknown' | 'ours' | 'application' | 'edited' | 'other'} is
 * @property {string} [arn]
 * @property {import('./policy.js').Permission[]} [permissions]
 * @property {Error} [error] why it is unknown
 */

/** @param {Identity} identity */
const getPolicy = identity => on(identity, 'Get*Policy', { PolicyName: policyName })

/** @param {unknown} error */
const isMissing = error => error instanceof Refusal && error.code === 'NoSuchEntity'

/** useNamesake looks up a name. @param {Identity} identity @param {AWS.KeyMetadata} key @returns {Namesake} */
export function useNamesake({ kind, name }, key) {
  const users = useRead(operation('iam', 'ListUsers')).output?.Users
  const roles = useRead(operation('iam', 'ListRoles')).output?.Roles
  const arn = (kind === 'User' ? users : roles)?.find(({ Arn }) => Arn.toLowerCase().endsWith(`/${name.toLowerCase()}`))?.Arn // IAM ignores case
  const user = useRead(!!arn && kind === 'User' && operation('iam', 'GetUser', { UserName: name }))
  const role = useRead(!!arn && kind === 'Role' && operation('iam', 'GetRole', { RoleName: name }))
  const found = user.output?.User ?? role.output?.Role
  const firstKey = found?.Tags?.find(({ Key }) => Key === tag)?.Value
  const { output, error } = useRead(!!firstKey && getPolicy({ kind, name }))

  if (!arn) return { is: 'absent' }
  if (!found) return { is: 'unknown', error: user.error ?? role.error }
  if (!firstKey) return { arn, is: 'other' }

  if (isMissing(error)) return { arn, is: firstKey === key.Arn ? 'ours' : 'edited' }
  if (error || !output) return { is: 'unknown', error }

  const permissions = readPolicy(output.PolicyDocument)
  if (!permissions) return { arn, is: 'edited' }
  return { arn, permissions, is: permissions.every(one => one.key === key.Arn) ? 'ours' : 'application' }
}

/**
 * checkUnchanged throws unless an application has the permissions that the form shows. Writing them back
 * could undo another administrator's restriction.
 *
 * @param {Identity} identity @param {import('./policy.js').Permission[]} shown
 */
export const checkUnchanged = (identity, shown) =>
  checkCurrent(getPolicy(identity), ({ PolicyDocument }) => equal(readPolicy(PolicyDocument), shown))
    .catch(async error => {
      if (!isMissing(error)) throw error
      if (!shown.length) return

      await refresh(getPolicy(identity))
      throw error
    })

/** create returns the operation that creates a user, or a role that trusts one principal. @param {Identity} identity @param {AWS.KeyMetadata} key @param {string} trusted an ARN */
export function create({ kind, name }, key, trusted) {
  const Tags = [{ Key: tag, Value: key.Arn }]
  if (kind === 'User') return operation('iam', 'CreateUser', { UserName: name, Tags })
  const AssumeRolePolicyDocument = policyOf({ Effect: 'Allow', Principal: { AWS: trusted }, Action: 'sts:AssumeRole' })
  return operation('iam', 'CreateRole', { RoleName: name, AssumeRolePolicyDocument, Tags })
}

/**
 * permit returns the operation that replaces an application's permissions.
 *
 * @param {Identity} identity @param {import('./policy.js').Permission[]} permissions
 */
export const permit = (identity, permissions) =>
  on(identity, 'Put*Policy', { PolicyName: policyName, PolicyDocument: writePolicy(permissions) })
