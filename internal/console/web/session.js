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
 * @property {Visit} [visit] of a person who signed in through an identity provider
 */

/** @typedef {{ name: string, role: string, seconds: number }} Visit seconds is the duration of the session */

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

/** machineTime returns the time of keyward's machine. IAM's times are on this clock, which rehearsals do not move. */
export const machineTime = () => client?.time ?? new Date()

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
 * @param {{ accessKeyId: string, secretAccessKey: string, sessionToken: string, region: string }} given @param {Visit} [visit]
 */
export async function signIn({ accessKeyId, secretAccessKey, sessionToken, region }, visit) {
  const days = /** @type {Record<string, CryptoKey>} */ ({})
  const probe = new Client({ accessKeyId, days }, location.origin)
  const now = await probe.now()
  // Whoever signs in late can stay for the next day.
  for (const day of new Set([dayOf(now), dayOf(new Date(now.getTime() + 1000 * (visit?.seconds ?? 8 * 3600)))])) {
    days[day] = await deriveDayKey(secretAccessKey, day)
  }
  return begin({ accessKeyId, sessionToken, days }, region, visit)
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
    throw new Error('The sign-in code is not valid. Copy the complete link or code that keyward console prints.')
  }
}

/** begin keeps credentials that the service accepts. @param {import('./aws/sigv4.js').Credentials} credentials @param {string} region @param {Visit} [visit] */
async function begin(credentials, region, visit) {
  const caller = await new Client(credentials, location.origin).call({ service: 'sts', name: 'GetCallerIdentity', input: {} }, region)
  const next = { credentials, region, account: caller.Account, user: userName(caller.Arn), visit }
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

const expired = /^ExpiredToken(Exception)?$/
const invalid = /^(UnrecognizedClientException|InvalidClientTokenId|InvalidSignatureException|SignatureDoesNotMatch|AuthFailure)$/

/** whyEnded returns why an error ends the session, or "". @param {unknown} error */
function whyEnded(error) {
  const code = error instanceof Refusal ? error.code : ''
  if (expired.test(code) || (error instanceof DayOver && session?.visit)) return 'Your session has expired. After you sign in again, you will return to the page that you had open.'
  if (error instanceof DayOver) return 'Your session expired at midnight UTC.'
  return error instanceof Refusal && invalid.test(code) ? `${code}: ${error.message}` : ''
}

/** clientIn returns a client that can only examine another account, as the doctor does. @param {string} AccountId @param {string} region */
export async function clientIn(AccountId, region) {
  const opened = await call({ service: 'keyward', name: 'OpenAccountSession', input: { AccountId } }, region)

  const days = /** @type {Record<string, CryptoKey>} */ ({})
  for (const offset of [-minute, minute]) { // midnight may pass
    const day = dayOf(new Date(Number(machineTime()) + offset))
    days[day] = await deriveDayKey(opened.SecretAccessKey, day)
  }
  return new Client({ accessKeyId: opened.AccessKeyId, sessionToken: opened.SessionToken, days }, location.origin)
}

const minute = 60_000

/**
 * call performs an operation as the signed-in user. It signs out if the access key is not valid any more.
 *
 * @template {AWS.Service} S @template {AWS.Name<S>} N
 * @param {AWS.Operation<S, N>} operation @param {string} region @returns {Promise<AWS.Output<S, N>>}
 */
export async function call(operation, region) {
  const used = client
  if (!used) throw new Error('You are not signed in.')
  // The server would refuse the signature, with the same code as for a wrong access key.
  if (!isRegion(region)) throw new Error(`${region} is not a valid Region name. Use a name such as us-east-1.`)
  try {
    return await used.call(operation, region)
  } catch (error) {
    if (used === client) {
      const why = whyEnded(error)
      if (why) await signOut(why)
    }
    throw error
  }
}
