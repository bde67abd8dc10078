// Who is signed in. All tabs of the browser share one sign-in, which ends with its last day (UTC).
import { Client, Refusal } from './aws/client.js'
import { DayOver, dayOf, deriveDayKey, importKey } from './aws/sigv4.js'
import { fromBase64 } from './aws/values.js'
import * as kept from './kept.js'
import { isRegion } from './regions.js'

/**
 * @typedef {object} Session
 * @property {import('./aws/sigv4.js').Credentials} credentials
 * @property {string} region the Region of the credentials, as in the shell that they are from
 * @property {string} account
 * @property {string} user for example "admin", or "ops/session" for a role
 */

/** @type {Session | null} */
export let session = null
/** Why the last session ended; empty if the reader signed out. */
export let ended = ''

/** @type {Client | undefined} */
let client
const changed = new EventTarget()
const otherTabs = new BroadcastChannel('keyward session')
otherTabs.onmessage = ({ data }) => restore(data)

/** onChange calls listener whenever somebody signs in or out. @param {() => void} listener */
export const onChange = listener => changed.addEventListener('change', listener)

/** caller returns the account and name of the signed-in user, or "". */
export const caller = () => (session ? `${session.account} ${session.user}` : '')

/** @param {Session | null} next @param {string} [why] */
function set(next, why = '') {
  const before = caller()
  session = next
  ended = why
  client = next ? new Client(next.credentials, location.origin) : undefined
  // Pages that are open stay as they are if the same user signs in again.
  if (!next || caller() !== before) changed.dispatchEvent(new Event('change'))
}

/** restore takes over the session that this browser keeps. @param {string} [why] why there may be none */
export async function restore(why) {
  const found = await kept.read('session')
  if (found || session || why) set(found ?? null, why)
}

/**
 * signIn signs in with an access key. Only keys that are derived from the secret are kept.
 *
 * @param {{ accessKeyId: string, secretAccessKey: string, sessionToken: string, region: string }} given
 */
export async function signIn({ accessKeyId, secretAccessKey, sessionToken, region }) {
  const days = /** @type {Record<string, CryptoKey>} */ ({})
  const probe = new Client({ accessKeyId, days }, location.origin)
  const now = await probe.now()
  // Whoever signs in late can stay for the next day.
  for (const day of new Set([dayOf(now), dayOf(new Date(now.getTime() + 8 * 3600_000))])) {
    days[day] = await deriveDayKey(secretAccessKey, day)
  }
  return begin({ accessKeyId, sessionToken, days }, region)
}

/** signInWithCode signs in with the code that `keyward console` prints. @param {string} code */
export async function signInWithCode(code) {
  const { accessKeyId, sessionToken, region, days } = parseCode(code)
  const keys = Object.entries(days).map(async ([day, key]) => [day, await importKey(fromBase64(key))])
  return begin({ accessKeyId, sessionToken, days: Object.fromEntries(await Promise.all(keys)) }, region)
}

/** @param {string} code */
function parseCode(code) {
  try {
    return JSON.parse(new TextDecoder().decode(fromBase64(code.replace(/-/g, '+').replace(/_/g, '/'))))
  } catch {
    throw new Error('This is not a code of keyward console. Was it copied whole?')
  }
}

/** begin keeps credentials that the service accepts. @param {import('./aws/sigv4.js').Credentials} credentials @param {string} region */
async function begin(credentials, region) {
  const caller = await new Client(credentials, location.origin).call({ service: 'sts', name: 'GetCallerIdentity', input: {} }, region)
  const next = { credentials, region, account: caller.Account, user: userName(caller.Arn) }
  await kept.write('session', next)
  set(next)
  otherTabs.postMessage('')
}

/** userName returns "alice" for a user, "ops" for a role, "ops/session" for its session, and "root". @param {string} arn */
export function userName(arn) {
  const [kind, ...name] = arn.split(':').slice(5).join(':').split('/')
  return (kind === 'assumed-role' ? name.join('/') : name[name.length - 1]) || kind || arn
}

/** signOut ends the session in all tabs. @param {string} [why] */
export async function signOut(why) {
  set(null, why)
  await kept.write('session', undefined)
  otherTabs.postMessage(why)
}

const invalid = /^(UnrecognizedClientException|InvalidClientTokenId|ExpiredToken(Exception)?|InvalidSignatureException|SignatureDoesNotMatch|AuthFailure)$/

/**
 * call performs an operation as the signed-in user. It signs out if the access key is not valid any more.
 *
 * @template {AWS.Service} S @template {AWS.Name<S>} N
 * @param {AWS.Operation<S, N>} operation @param {string} region @returns {Promise<AWS.Output<S, N>>}
 */
export async function call(operation, region) {
  const used = client
  if (!used) throw new Error('Nobody is signed in.')
  // The server would refuse the signature, with the same code as for a wrong access key.
  if (!isRegion(region)) throw new Error(`${region} is not the name of a Region, such as us-east-1.`)
  try {
    return await used.call(operation, region)
  } catch (error) {
    if (used === client) {
      if (error instanceof DayOver) await signOut('Your sign-in was valid until the end of the day (UTC).')
      if (error instanceof Refusal && invalid.test(error.code)) await signOut(`${error.code}: ${error.message}`)
    }
    throw error
  }
}
