import { operation } from '../../aws/operation.js'
import { policyOf } from '../application/policy.js'
import { on } from './policyowner.js'

/** @typedef {'use' | 'read' | 'administer'} Task */

const cryptography = ['Encrypt', 'Decrypt', 'ReEncrypt*', 'GenerateDataKey*', 'Sign', 'Verify', 'GenerateMac', 'VerifyMac', 'DeriveSharedSecret',
  'Encapsulate', 'Decapsulate'].map(name => `kms:${name}`)

/** What people do who use keys. */
const use = [...cryptography, 'kms:DescribeKey', 'kms:GetPublicKey', 'kms:GetKeyLastUsage', 'kms:ListResourceTags']

/** IAM limits a user's inline policies to 2,048 characters, and each of ten managed policies to 6,144. An ARN has about 80. */
const keysInline = 10
const keysPerPolicy = 60
export const maxKeys = 10 * keysPerPolicy

/**
 * The console's own reads, which AWS's policies do not have. In the statement ReadInConsole, these five actions end at the account: the server
 * recognizes them (internal/api/policy/power.go). Any other action of keyward could allow a power of the installation.
 */
const read = ['Diagnose*', 'Explain*', 'Find*', 'Get*', 'List*'].map(name => `keyward:${name}`)

/** What users need to replace their access keys (IAM User Guide, "Allows IAM users to manage their own password, access keys, and SSH public keys"). */
const ownKeys = ['CreateAccessKey', 'DeleteAccessKey', 'GetAccessKeyLastUsed', 'GetUser', 'ListAccessKeys', 'UpdateAccessKey'].map(name => `iam:${name}`)

/**
 * permissionsFor returns the operations that let a new user do a task.
 *
 * @param {string} name @param {Task} task @param {string} account
 * @param {string[]} [keys] ARNs of the only keys that may be used. Their user cannot list other keys or aliases.
 * @param {string} [suffix] distinguishes the user's managed policies from those of a deleted user with that name
 */
export function permissionsFor(name, task, account, keys, suffix) {
  const owner = { kind: /** @type {const} */ ('User'), name }
  const attach = (/** @type {string} */ policy, of = 'aws') => on(owner, 'Attach*Policy', { PolicyArn: `arn:aws:iam::${of}:policy/${policy}` })
  const inline = (/** @type {object[]} */ ...statements) => on(owner, 'Put*Policy', {
    PolicyName: 'invitation',
    PolicyDocument: policyOf(...statements, allow('OwnAccessKeys', ownKeys, `arn:aws:iam::${account}:user/\${aws:username}`)),
  })

  if (task === 'administer') return [attach('AdministratorAccess')]
  if (task === 'read') return [attach('ReadOnlyAccess'), inline(allow('ReadInConsole', read, '*'))]
  if (!keys) return [inline(allow('UseKeys', use, `arn:aws:kms:*:${account}:key/*`), allow('FindKeys', ['kms:ListAliases', 'kms:ListKeys'], '*'))]
  if (keys.length <= keysInline) return [inline(allow('UseKeys', use, keys))]

  const parts = Map.groupBy(keys, (_, n) => Math.floor(n / keysPerPolicy) + 1)
  return [inline(), ...[...parts].flatMap(([n, some]) => {
    const PolicyName = `invitation-${name}-${suffix}-${n}`
    return [operation('iam', 'CreatePolicy', { PolicyName, PolicyDocument: policyOf(allow('UseKeys', use, some)) }), attach(PolicyName, account)]
  })]
}

/** canUse reports whether the actions that somebody may perform on a key include a cryptographic one. @param {string[]} allowed */
export const canUse = allowed => allowed.some(action => cryptography.includes(action))

/** @param {string} Sid @param {string[]} Action @param {string | string[]} Resource */
const allow = (Sid, Action, Resource) => ({ Sid, Effect: 'Allow', Action, Resource })
