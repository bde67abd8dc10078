// An invitation is an access key of the user. The browser that accepts it replaces it with a key that only the user ever sees.
import { dayOf, deriveDayBytes, importKey } from '../../aws/sigv4.js'
import { fromBase64, toBase64 } from '../../aws/values.js'

/** The number of UTC days for which an invitation is valid, with the first one. */
const days = 7
const day = 86_400_000
const keySize = 32

/** @typedef {{ region: string, at: string[], credentials: import('../../aws/sigv4.js').Credentials }} Invitation at is the page to begin with */

/** endOf returns when an invitation ends. @param {Date} now */
export const endOf = now => new Date((Math.floor(now.getTime() / day) + days) * day)

/**
 * encode returns the code of an invitation. Instead of the secret access key, it has keys that sign requests of single days.
 *
 * @param {{ AccessKeyId: string, SecretAccessKey: string }} accessKey @param {Date} now @param {string} region @param {string[]} at
 */
export async function encode({ AccessKeyId, SecretAccessKey }, now, region, at) {
  const keys = await Promise.all(daysFrom(now).map(name => deriveDayBytes(SecretAccessKey, name)))
  const bytes = keys.flatMap(key => [...new Uint8Array(key)])
  const text = toBase64(new Uint8Array(bytes)).replace(/\+/g, '-').replace(/\//g, '_').replace(/=+$/, '')
  return [AccessKeyId, region, now.toISOString().slice(0, 10), text, at.join('/')].join('.')
}

/** decode reads the code of an invitation. @param {string} code @returns {Promise<Invitation>} */
export async function decode(code) {
  const [accessKeyId, region, begin, text = '', at] = code.split('.')
  const bytes = /^[\w-]+$/.test(text) ? fromBase64(text.replace(/-/g, '+').replace(/_/g, '/')) : new Uint8Array()
  if (bytes.length !== days * keySize || at === undefined) throw new Error('The link is incomplete. Copy it again.')
  const keys = daysFrom(new Date(begin)).map(async (name, n) => [name, await importKey(bytes.slice(n * keySize, (n + 1) * keySize))])
  return { region, at: at.split('/').filter(Boolean), credentials: { accessKeyId, days: Object.fromEntries(await Promise.all(keys)) } }
}

/** daysFrom returns the days of an invitation, as signatures name them. @param {Date} begin */
const daysFrom = begin => Array.from({ length: days }, (_, n) => dayOf(new Date(begin.getTime() + n * day)))
