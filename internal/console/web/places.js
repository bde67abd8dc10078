// Where ids of AWS's resources lead in the console.
import { address, hrefIn } from './address.js'
import { bare } from './kit/pasted.js'

const uuid = '[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}'

/** Kinds of resources that have a page, with the page's address. @type {{ kind: string, id: RegExp, at: (id: string) => string[] }[]} */
const places = [
  { kind: 'Custom key store', id: /^cks-[0-9a-z]{8,}$/, at: id => ['key-stores', id] },
  { kind: 'CloudHSM cluster', id: /^cluster-[0-9a-z]{8,}$/, at: id => ['clusters', id] },
  { kind: 'CloudHSM backup', id: /^backup-[0-9a-z]{8,}$/, at: id => ['backups', id] },
  { kind: 'Network', id: /^(vpc|subnet|sg|acl)-[0-9a-f]{8,}$/, at: id => ['network', id] },
  { kind: 'KMS key', id: new RegExp(`^(${uuid}|mrk-[0-9a-f]{32})$`), at: id => ['keys', id] },
]

/** parseArn returns the parts of an ARN. The id of a key, cluster or backup has no prefix. @param {string} arn */
export function parseArn(arn) {
  const [, service, region, account, name] = /^arn:[^:]+:([^:]+):([^:]*):([^:]*):(.+)$/.exec(arn) ?? []
  return name ? { service, region, account, id: name.replace(/^(key|cluster|backup)\//, '') } : undefined
}

/** ARNs and ids inside a text. A full stop or colon after an ARN does not belong to it. */
const named = new RegExp([
  '^arn:[\\w-]+:(?:iam|sts)::\\w+:[\\w+=,.@/-]*[\\w+=@-]$', // IAM names can contain commas
  'arn:[\\w-]+:[\\w-]+:[\\w-]*:\\w*:[\\w+=.@:/-]*[\\w+=@/-]',
  `(?<![\\w-])(?:${uuid}|mrk-[0-9a-f]{32}|(?:0x)?[0-9a-f]{64}|A[KS]IA[0-9A-Z]{16}|alias/[\\w/-]+|\\d+(?:\\.\\d+){3}`,
  '(?:cluster|hsm|backup)-[2-7a-z]{11,16}|(?:cks|eni|subnet|sg|vpc|acl)-[0-9a-f]{8,17})(?![\\w-])',
].join('|'))

/** idIn returns the first ARN or id in a text that was pasted, such as a sentence or a line of JSON. Without one, the text is a name. @param {string} text */
export function idIn(text) {
  const name = bare(text)
  return /^[\w/-]+$/.test(name) ? name : named.exec(name)?.[0] ?? name
}

/** isId reports whether a text is a whole ARN or id. @param {string} text */
export const isId = text => named.exec(text)?.[0] === text

/** placeOf returns the id that an ARN ends with, its kind and the address of its page, if it has one. Ids of events look like those of KMS keys. @param {string} name an id or ARN */
export function placeOf(name) {
  const { region = '', id = name } = parseArn(name) ?? {}
  const found = places.find(place => place.id.test(id))
  return { id, kind: found?.kind, href: found && hrefIn(region || address.region, ...found.at(id)) }
}
