// What appears while the reader types.
import { address, href, hrefIn } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Status } from '../../kit/status.js'
import { readOnce } from '../../live.js'
import { navigation } from '../../pages.js'
import { parseArn } from '../../places.js'
import { regions } from '../../regions.js'
import * as session from '../../session.js'
import { html } from '../../vendor/preact.js'
import { State as ClusterState } from '../clusters/state.js'
import { ConnectionState } from '../keystores/state.js'
import { keyStates } from '../keys/status.js'
import { creations, onKeys, places } from './actions.js'

/**
 * @typedef {import('../../kit/combobox.js').Option & { href: string, action?: { text: string, menu: string } }} Result action is in a menu of the page
 * @typedef {{ title: string, options: Result[] }} Group
 * @typedef {Result & { words: string }} Candidate words that the typed ones are compared with
 */

/** Of each kind, readers see so many results. */
const few = 6

/** isNamed reports whether a text is the whole name of a result. @param {Result} result @param {string} name */
export const isNamed = ({ text }, name) => text.toLowerCase().replace('alias/', '') === name.toLowerCase()

/** matching returns the candidates that contain all words of a text, those with that name first. @param {string} text @param {Candidate[]} candidates @returns {Result[]} */
function matching(text, candidates) {
  const wanted = text.toLowerCase().split(/\s+/)
  return candidates.filter(({ words }) => wanted.every(word => words.toLowerCase().includes(word)))
    .toSorted((a, b) => Number(isNamed(b, text)) - Number(isNamed(a, text))).slice(0, few)
}

/** ownResults returns the pages, actions and Regions that match a text. They need no call. @param {string} text @returns {Group[]} */
export function ownResults(text) {
  const pages = navigation.flatMap(({ title = '', items }) => items.map(({ text, at }) =>
    ({ id: `page-${at}`, text, detail: title, href: href(...at.split('/')), words: `${title} ${text}` })))
  const create = creations.map(({ text, parts, also = '' }) => ({ id: parts.join('-'), text, detail: '', href: href(...parts), words: `${text} ${also}` }))
  const [kind, id] = address.parts
  const shown = id !== 'create' && id // actions are for the thing that the page shows
  const tabs = onKeys.map(({ text, tab, also = '' }) => ({
    id: text.replaceAll(' ', '-'), text, detail: 'Key details page', href: kind === 'keys' && shown ? href('keys', id, tab) : href('keys'), words: `${text} ${also}`,
  }))
  const actions = places.flatMap(({ at, page, menu, actions }) => Object.entries(actions).map(([text, also]) => ({
    id: `${at}-${text.replaceAll(' ', '-')}`, text, detail: `${page} › ${menu}`, href: kind === at && shown ? href(at, id) : href(at), action: { text, menu },
    words: `${text} ${also} ${page} ${menu}`,
  })))
  const others = Object.entries(regions).filter(([id]) => id !== address.region)
    .map(([id, name]) => ({ id, text: id, detail: name, href: hrefIn(id, ...address.parts.slice(0, 1)), words: `${id} ${name} region` }))
  return [
    { title: 'Pages', options: matching(text, pages) },
    { title: 'Actions', options: matching(text, [...create, ...actions, ...tabs]) },
    { title: 'Regions', options: matching(text, others) },
  ]
}

/** findKeys returns the KMS keys that match a text. @param {string} text @returns {Promise<Group>} */
async function findKeys(text) {
  const find = (/** @type {string} */ Text) => session.call(operation('keyward', 'FindKeys', { Text, MaxResults: few }), address.region)
  const { Keys, Total } = await find(text)
  const first = Total > few ? (await find(`alias/${text}`)).Keys : [] // of many keys, those whose alias begins with the text
  const keys = [...new Map([...first, ...Keys].map(key => [key.KeyId, key])).values()].slice(0, few)
  const title = Total > few ? `KMS keys (${few} of ${Total.toLocaleString('en')})` : 'KMS keys'
  return { title, options: keys.map(key => keyResult(key, text.toLowerCase())) }
}

/** keyResult shows the name or ID in which a text was found. @param {AWS.FoundKey} key @param {string} text @returns {Result} */
function keyResult({ KeyId, KeyState, Aliases = [], Description }, text) {
  const name = Aliases.find(alias => alias.toLowerCase().includes(text)) ?? Aliases[0] ?? KeyId
  const { is, word } = keyStates[KeyState]
  const also = KeyId.includes(text) && name !== KeyId ? KeyId : Description
  return { id: KeyId, text: name, detail: html`<${Status} is=${is}>${word}<//> ${also}`, href: href('keys', KeyId) }
}

/** findStores returns the custom key stores that match a text. @param {string} text @returns {Promise<Group>} */
async function findStores(text) {
  const { output } = await readOnce(operation('kms', 'DescribeCustomKeyStores'))
  return { title: 'Custom key stores', options: matching(text, (output?.CustomKeyStores ?? []).map(store => ({
    id: store.CustomKeyStoreId, text: store.CustomKeyStoreName, detail: html`<${ConnectionState} store=${store} /> ${store.CustomKeyStoreId}`,
    href: href('key-stores', store.CustomKeyStoreId), words: `${store.CustomKeyStoreName} ${store.CustomKeyStoreId}`,
  }))) }
}

/** findClusters returns the clusters that match a text, also by their HSMs and networks. @param {string} text @returns {Promise<Group>} */
async function findClusters(text) {
  const { output } = await readOnce(operation('cloudhsmv2', 'DescribeClusters'))
  const clusters = (output?.Clusters ?? []).filter(({ State }) => State !== 'DELETED')
  return { title: 'Clusters', options: matching(text, clusters.map(({ ClusterId: id, State, Hsms, SubnetMapping, SecurityGroup, VpcId }) => ({
    id, text: id, detail: html`<${ClusterState} state=${State} />`, href: href('clusters', id),
    words: [id, SecurityGroup, VpcId, ...Object.values(SubnetMapping), ...Hsms.flatMap(hsm => [hsm.HsmId, hsm.EniId, hsm.EniIp])].join(' '),
  }))) }
}

/** findEntities returns the IAM users, roles, groups and policies that match a text. @param {string} text @returns {Promise<Group>} */
async function findEntities(text) {
  const [users, roles, groups, policies] = await Promise.all([
    readOnce(operation('iam', 'ListUsers')), readOnce(operation('iam', 'ListRoles')),
    readOnce(operation('iam', 'ListGroups')), readOnce(operation('iam', 'ListPolicies')),
  ])
  const candidate = (/** @type {string} */ detail, /** @type {string} */ arn, /** @type {string} */ name, /** @type {string} */ href) =>
    ({ id: arn, text: name, detail, href, words: parseArn(arn)?.id ?? name })

  const all = [
    ...(users.output?.Users ?? []).map(({ Arn, UserName: name }) => candidate('User', Arn, name, href('users', name))),
    ...(roles.output?.Roles ?? []).map(({ Arn, RoleName: name }) => candidate('Role', Arn, name, href('roles', name))),
    ...(groups.output?.Groups ?? []).map(({ Arn, GroupName: name }) => candidate('User group', Arn, name, href('groups', name))),
    ...(policies.output?.Policies ?? []).map(({ Arn, PolicyName: name }) => candidate('Policy', Arn, name, href('policies', Arn))),
  ]
  return { title: 'Users, roles, groups and policies', options: matching(text, all) }
}

/** findResources returns the keys, key stores, clusters and IAM entities of the Region that match a text. What the caller may not list is left out. @param {string} text */
export async function findResources(text) {
  const found = await Promise.allSettled([findKeys(text), findStores(text), findClusters(text), findEntities(text)])
  return found.flatMap(result => (result.status === 'fulfilled' ? result.value : []))
}
