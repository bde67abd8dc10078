// Which answers a change in the installation can change. The stream of changes reports only kinds of things (internal/console/changes.go).

/** Counts of changes by kind, since the start of the server. @typedef {Record<string, number>} Counts */

/** What changes an answer, by service. "kms" is for all operations of KMS that are not listed. @type {Record<string, string>} */
const kinds = {
  kms: 'keys keyStores',
  'kms DescribeCustomKeyStores': 'keyStores',
  'kms ListAliases': 'keys',
  'kms ListGrants': 'grants keys',
  'kms ListKeys': 'keys',
  cloudhsmv2: 'clusters',
  ec2: 'network clusters',
  iam: 'identity',
  sts: 'identity',
  organizations: 'identity',
  cloudtrail: 'keys keyStores clusters network identity settings grants',
  'keyward DescribeInstallation': 'settings hsms clusters exposure',
  'keyward DiagnoseKeyStore': 'keys keyStores clusters network hsms settings',
  'keyward ExplainPermission': 'keys grants identity',
  'keyward ExplainRefusal': '',
  'keyward FindEvents': 'keys keyStores clusters network identity settings grants',
  'keyward FindKeys': 'keys keyStores',
  'keyward FindLastCopies': 'clusters',
  'keyward FindLostKeys': 'keys clusters',
  'keyward GetActivity': 'settings', // uses are no changes, and the answer says how old it is
  'keyward GetCallerPermissions': 'keys grants identity',
  'keyward GetHistory': 'keys keyStores clusters network identity settings grants',
  'keyward GetKeyUse': 'keys',
  'keyward GetHsmAuditLog': 'hsms',
  'keyward GetOutageGrace': 'settings',
  'keyward InspectHsmKeys': '', // too much work for an HSM; the page says how old the answer is
  'keyward ListAdministrators': 'identity',
  'keyward ListEndingKeys': 'keys',
  'keyward ListEndings': 'keys keyStores clusters hsms identity settings',
  'keyward ListHsmUsers': 'hsms clusters',
  'keyward ListKeyAccess': 'keys grants identity',
  'keyward ListLockedKeys': 'keys identity',
  'keyward ListHsmMachines': 'hsms clusters',
  'keyward ListOrphanedKeyMaterial': 'keys keyStores',
  'keyward ListRevokedPeople': 'identity',
  'keyward ListScopes': 'keys keyStores clusters hsms network',
  'keyward ListSeals': 'settings',
  'keyward ListSignInClients': 'identity',
  'keyward ListSignInProviders': 'identity',
  'keyward ListTrustedEntities': 'identity',
  'keyward ListUserActivity': 'identity',
}

const key = /(^|\/)(mrk-[\da-f]{32}|[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12})$|^alias\//

/** kindsOf returns the kinds of things whose changes can change an answer, or undefined for all. @param {AWS.AnyOperation} operation */
function kindsOf({ service, name, input }) {
  const { Resources } = /** @type {AWS.Input<'keyward', 'GetHistory'>} */ (input)
  if (name === 'GetHistory' && Resources?.every(one => key.test(one))) return 'keys grants'
  if (name === 'GetCallerPermissions' && 'Actions' in input) return 'identity'
  return kinds[`${service} ${name}`] ?? kinds[service]
}

/**
 * isAffected reports whether an answer can be another one since the counts were before. A refused operation may now be allowed.
 *
 * @param {{ operation: AWS.AnyOperation, answer: { error?: Error } }} read @param {Counts} before @param {Counts} now
 */
export function isAffected({ operation, answer: { error } }, before, now) {
  const changed = Object.keys(now).filter(kind => now[kind] !== before[kind])
  const own = kindsOf(operation)?.split(' ')
  return changed.some(kind => kind === 'anything' || !own || own.includes(kind) || (error && kind === 'identity'))
}

/** onlyRare returns the counts without the kinds that applications change all day. Each login and each new key changes hsms. @param {Counts} counts @returns {Counts} */
export const onlyRare = ({ keys, grants, identity, exposure, hsms, ...rare }) => rare

/** isOfOneKey reports whether an answer differs only after a change of one key, and not after its use. @param {AWS.AnyOperation} operation */
export const isOfOneKey = ({ name, input }) => 'KeyId' in input && name !== 'GetKeyLastUsage' && name !== 'GetKeyUse'
