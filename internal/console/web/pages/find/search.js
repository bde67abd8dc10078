// Finds the page of an id, ARN or name.
import { Refusal } from '../../aws/client.js'
import { operation } from '../../aws/operation.js'
import { callAll } from '../../aws/pages.js'
import { missingAction } from '../../problem.js'
import * as session from '../../session.js'
import { findBackingKey } from '../keys/backingkeys.js'
import { lookupBy } from '../events/events.js'

/**
 * A search returns the address of what it finds.
 *
 * @typedef {(text: string, read: Read) => Promise<string[] | undefined>} Search
 * @typedef {<S extends AWS.Service, N extends AWS.Name<S>>(service: S, name: N, input?: AWS.Input<S, N>) => Promise<AWS.Output<S, N>>} Read
 */

/** @type {Search} */
const byKeyId = async (text, read) => ['keys', (await read('kms', 'DescribeKey', { KeyId: text })).KeyMetadata.KeyId]

/** @param {import('../events/events.js').Attribute} attribute @returns {Search} */
const byAttribute = attribute => async (text, read) => {
  const { Events } = await read('cloudtrail', 'LookupEvents', { ...lookupBy(attribute, text), MaxResults: 1 })
  return Events.length ? ['events', ...(attribute === 'EventId' ? [] : [attribute]), text] : undefined
}

/** Unfinished is thrown by a search that did not reach the oldest event. */
class Unfinished extends Error {
  /** @param {string[]} parts the address at which the user can continue the search */
  constructor(parts) {
    super()
    this.parts = parts
  }
}

/**
 * byCallId finds the event for an ID that a client received. Failed calls come first: they are
 * indexed, so that search reaches much further back.
 *
 * @param {'RequestId' | 'AuthorizationId'} member @returns {Search}
 */
const byCallId = member => async (text, read) => {
  const search = (/** @type {boolean} */ OnlyRefused) =>
    read('keyward', 'FindEvents', { [member]: text, OnlyRefused, MaxResults: 1 })

  let page = await search(true)
  if (!page.Events.length && member === 'RequestId') page = await search(false)

  const [event] = page.Events
  if (event) return ['events', event.EventId]
  if (page.ReachedTime) throw new Unfinished(['events', member, text])
}

/** byName finds the events of a name, in the same way as the event history. @param {'Username' | 'ResourceName'} attribute @returns {Search} */
const byName = attribute => async (text, read) => {
  const page = await read('keyward', 'FindEvents', { ...lookupBy(attribute, text), ResolveNames: true, MaxResults: 1 })

  if (page.Events.length) return ['events', attribute, text]
  if (page.ReachedTime) throw new Unfinished(['events', attribute, text])
}

/** nameIn returns the name in the ARN of a user, role or group, without its path. That of a session is its role's. @param {string} arn */
const nameIn = arn => arn.split('/').at(arn.includes(':assumed-role/') ? 1 : -1) ?? ''

/** Policies can allow the use of a key by one of its aliases only. Then the page has this address. @type {Search} */
const byAlias = async (text, read) => {
  const alias = text.startsWith('alias/') ? text : `alias/${text}`
  const { KeyId } = (await read('kms', 'DescribeKey', { KeyId: alias })).KeyMetadata
  return ['keys', await read('kms', 'DescribeKey', { KeyId }).then(() => KeyId, () => alias)]
}

/** Lists of the parts of networks, by the beginnings of their ids. @type {Record<string, 'DescribeVpcs' | 'DescribeSubnets' | 'DescribeSecurityGroups' | 'DescribeNetworkAcls'>} */
const networks = { vpc: 'DescribeVpcs', subnet: 'DescribeSubnets', sg: 'DescribeSecurityGroups', acl: 'DescribeNetworkAcls' }

/** What can be found, by the form of its ids. The name is the one that readers see. @type {{ name: string, of: RegExp, search: Search }[]} */
const searches = [
  { name: 'KMS keys', of: /^[0-9a-f]{8}-[0-9a-f-]{27}$|^mrk-/, search: byKeyId },
  { name: 'events', of: /^[0-9a-f]{8}-[0-9a-f-]{27}$/, search: byAttribute('EventId') },
  { name: 'request IDs', of: /^[0-9a-f]{8}-[0-9a-f-]{27}$/, search: byCallId('RequestId') },
  { name: 'authorization IDs', of: /^[a-z2-7]{26}$/, search: byCallId('AuthorizationId') },
  { name: 'access keys in events', of: /^A[KS]IA[0-9A-Z]+$/, search: byAttribute('AccessKeyId') },
  {
    name: 'backing keys in events', of: /^(0x)?[0-9a-f]{64}$/i, // cloudhsm-cli writes them with 0x
    search: (text, read) => findBackingKey(text.toLowerCase().replace('0x', ''), input => read('cloudtrail', 'LookupEvents', input)),
  },
  {
    name: 'networks', of: /^(vpc|subnet|sg|acl)-[0-9a-f]+$/,
    search: async (text, read) => JSON.stringify(await read('ec2', networks[text.split('-')[0]])).includes(`"${text}"`) ? ['network', text] : undefined,
  },
  {
    name: 'clusters and their HSMs', of: /^(cluster|hsm|eni)-[0-9a-z]+$|^\d+\.\d+\.\d+\.\d+$/,
    search: async (text, read) => {
      const cluster = (await read('cloudhsmv2', 'DescribeClusters')).Clusters.find(one => JSON.stringify(one).includes(`"${text}"`))
      return cluster && ['clusters', cluster.ClusterId, ...(/^(hsm|eni)-|^\d/.test(text) ? ['hsms'] : [])]
    },
  },
  {
    name: 'backups', of: /^backup-/,
    search: async (text, read) => (await read('cloudhsmv2', 'DescribeBackups')).Backups.some(one => one.BackupId === text) ? ['backups', text] : undefined,
  },
  {
    name: 'custom key stores', of: /^(?!arn:)./,
    search: async (text, read) => {
      const store = (await read('kms', 'DescribeCustomKeyStores')).CustomKeyStores
        .find(one => [one.CustomKeyStoreId, one.CustomKeyStoreName.toLowerCase()].includes(text.toLowerCase()))
      return store && ['key-stores', store.CustomKeyStoreId]
    },
  },
  { name: 'aliases', of: /^[\w/-]+$/, search: byAlias },
  { name: 'sessions in events', of: /^arn:.*:assumed-role\//, search: byName('Username') },
  {
    name: 'users', of: /^arn:.*:user\//,
    search: async (arn, read) => ['users', (await read('iam', 'GetUser', { UserName: nameIn(arn) })).User.UserName],
  },
  {
    name: 'roles', of: /^arn:.*:(assumed-)?role\//,
    search: async (arn, read) => ['roles', (await read('iam', 'GetRole', { RoleName: nameIn(arn) })).Role.RoleName],
  },
  {
    name: 'user groups', of: /^arn:.*:group\//,
    search: async (arn, read) => ['groups', (await read('iam', 'GetGroup', { GroupName: nameIn(arn) })).Group.GroupName],
  },
  {
    name: 'policies', of: /^arn:.*:policy\//,
    search: async (arn, read) => ['policies', (await read('iam', 'GetPolicy', { PolicyArn: arn })).Policy.Arn],
  },
  { name: 'users in events', of: /^[\w+=,.@/-]+$|^arn:.*:(user\/|role\/|root$)/, search: byName('Username') },
  { name: 'resources in events', of: /^arn:[^:]+:(iam|sts):/, search: byName('ResourceName') }, // such as deleted ones
]

/**
 * find returns the address of the first resource of a Region with an id or name. Without one, it returns where it looked, why it could not
 * look elsewhere, and the error that ended the search.
 *
 * @param {string} text @param {string} region
 * @returns {Promise<{ parts?: string[], searched: string[], refusals: Error[], unfinished?: string[], error?: Error }>}
 */
export async function find(text, region) {
  /** @type {Awaited<ReturnType<typeof find>>} */
  const result = { searched: [], refusals: [] }
  /** @type {Read} */
  const read = (service, name, input) => {
    const call = (/** @type {any} */ one) => session.call(one, region)
    const listsEvents = service === 'cloudtrail' || name === 'FindEvents'
    return listsEvents ? call(operation(service, name, input)) : callAll(call, operation(service, name, input))
  }
  for (const { name, of, search } of searches) {
    if (!of.test(text)) continue
    try {
      const parts = await search(text, read)
      if (parts) return { parts, ...result }
      result.searched.push(name)
    } catch (error) {
      if (error instanceof Unfinished) result.unfinished ??= error.parts
      else if (missingAction(/** @type {Error} */ (error))) result.refusals.push(/** @type {Error} */ (error))
      else if (error instanceof Refusal && /NotFound|NoSuchEntity|Validation|InvalidArn|InvalidInput/.test(error.code)) result.searched.push(name)
      else return { ...result, error: /** @type {Error} */ (error) }
    }
  }
  return result
}
