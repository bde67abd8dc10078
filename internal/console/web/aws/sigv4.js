// Signatures of AWS's version 4 (IAM User Guide, "Create a signed AWS API request").
//
// The signing key is derived from the secret access key in steps: day, Region, service. The console keeps only the key of the
// day, as a CryptoKey whose bytes the browser does not reveal.

/**
 * @typedef {object} Credentials
 * @property {string} accessKeyId
 * @property {string} [sessionToken] of temporary credentials
 * @property {Record<string, CryptoKey>} days the keys of single days, by day
 */

const hashing = { name: 'HMAC', hash: 'SHA-256' }
/** @param {string} text */
const bytesOf = text => new TextEncoder().encode(text)

/** @param {BufferSource} bytes */
const hex = bytes => Array.from(new Uint8Array(/** @type {ArrayBuffer} */ (bytes)), b => b.toString(16).padStart(2, '0')).join('')

/** @param {BufferSource} bytes */
export const importKey = bytes => crypto.subtle.importKey('raw', bytes, hashing, false, ['sign'])

/** @param {CryptoKey} key @param {string} text */
const mac = (key, text) => crypto.subtle.sign(hashing, key, bytesOf(text))

/** @param {string} text */
const hash = async text => hex(await crypto.subtle.digest('SHA-256', bytesOf(text)))

/** dayOf returns the UTC day of a time, as signatures name it: 20261219. @param {Date} time */
export const dayOf = time => timestamp(time).slice(0, 8)

/** @param {Date} time */
const timestamp = time => time.toISOString().replace(/[-:]|\.\d+/g, '')

/** deriveDayBytes derives the key of a day from a secret access key. @param {string} secret @param {string} day */
export const deriveDayBytes = async (secret, day) => mac(await importKey(bytesOf('AWS4' + secret)), day)

/** deriveDayKey is deriveDayBytes for a key whose bytes the browser does not reveal. @param {string} secret @param {string} day */
export const deriveDayKey = async (secret, day) => importKey(await deriveDayBytes(secret, day))

/**
 * sign returns the headers of a POST request to "/" with its signature.
 *
 * @param {Credentials} credentials
 * @param {{ host: string, region: string, service: string, time: Date, headers: Record<string, string>, body: string }} request
 */
export async function sign(credentials, { host, region, service, time, headers, body }) {
  /** @type {Record<string, string>} */
  const sent = { ...headers, 'x-amz-date': timestamp(time) }
  if (credentials.sessionToken) sent['x-amz-security-token'] = credentials.sessionToken
  const signed = Object.entries({ ...sent, host }).sort(([a], [b]) => (a < b ? -1 : 1))
  const names = signed.map(([name]) => name).join(';')
  const canonical = ['POST', '/', '', ...signed.map(([name, value]) => `${name}:${value}`), '', names, await hash(body)].join('\n')
  const scope = [dayOf(time), region, service, 'aws4_request']
  const text = ['AWS4-HMAC-SHA256', timestamp(time), scope.join('/'), await hash(canonical)].join('\n')
  const signature = hex(await mac(await signingKey(credentials.days, scope), text))
  const credential = [credentials.accessKeyId, ...scope].join('/')
  return { ...sent, authorization: `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names}, Signature=${signature}` }
}

/** The keys of Regions and services that were derived from the key of a day. @type {WeakMap<CryptoKey, Map<string, Promise<CryptoKey>>>} */
const derived = new WeakMap()

/** @param {Record<string, CryptoKey>} days @param {string[]} scope */
async function signingKey(days, [day, ...rest]) {
  const dayKey = days[day]
  if (!dayKey) throw new DayOver()
  const keys = derived.get(dayKey) ?? new Map()
  derived.set(dayKey, keys)
  const scope = rest.join('/')
  if (!keys.has(scope)) keys.set(scope, derive(dayKey, rest))
  return keys.get(scope)
}

/** @param {CryptoKey} key @param {string[]} parts */
async function derive(key, parts) {
  for (const part of parts) key = await importKey(await mac(key, part))
  return key
}

/** DayOver is thrown if there is no key for the day of a request. */
export class DayOver extends Error {
  constructor() { super('The sign-in credentials expired at midnight UTC.') }
}
