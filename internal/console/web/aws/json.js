// AWS's JSON protocol: times are seconds since 1970, and bytes are in base64. Only a member's name identifies its type.
import { Shown, fromBase64, toBase64 } from './values.js'

const time = /(Date|Time|Timestamp|ValidTo|CountedSince|CompleteSince|^LastUsed|^At|^End)$/
const blob = /^(Plaintext|PublicKey|Signature|Mac|ImportToken|SharedSecret|PrivateKeyPlaintext|\w*CiphertextBlob)$/

/** @param {object} input */
export const encode = input => JSON.stringify(plain(input))

/** @param {any} value @returns {any} */
function plain(value) {
  if (value instanceof Shown) return plain(value.value)
  if (value instanceof Date) return value.getTime() / 1000
  if (value instanceof Uint8Array) return toBase64(value)
  if (Array.isArray(value)) return value.map(plain)
  if (value === null || typeof value !== 'object') return value
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, plain(member)]))
}

/** @param {string} text */
export const decode = text => JSON.parse(text || '{}', (name, value) => {
  if (typeof value === 'number' && time.test(name)) return new Date(value * 1000)
  if (typeof value === 'string' && blob.test(name)) return fromBase64(value)
  return value
})
