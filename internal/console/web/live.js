// What pages show of the installation. Each answer is read once for all parts of a page that need it, and again after a change.
import { address } from './address.js'
import { isAffected, isOfOneKey, onlyRare } from './affected.js'
import { Refusal } from './aws/client.js'
import { operation } from './aws/operation.js'
import { callAll } from './aws/pages.js'
import { equal } from './aws/values.js'
import * as changes from './changes.js'
import { tick, useAwaited, useOpening } from './kit/facts.js'
import { missingAction } from './problem.js'
import * as session from './session.js'
import { useEffect, useReducer } from './vendor/preact.js'

/**
 * @template T
 * @typedef {object} Answer
 * @property {T} [output] the newest answer; undefined until there is one
 * @property {T} [first] the first page of a long list, until the others are read
 * @property {Error} [error] why the newest attempt failed
 */

/** Answers by Region and operation. */
const reads = /** @type {Map<string, Read>} */ (new Map())

/** The pause after a long list, as a multiple of the time that reading it took. It is at most maxRest. */
const longRest = 4

/** The shortest time limit within a diagnosis (internal/diagnosis/gather). A slower diagnosis may lack facts, or report a delay as a fault. */
const slowDiagnosis = 5000
/** The first pause before such a diagnosis, or a read that failed temporarily, is repeated. It doubles up to the second value, so that open pages do not prolong an overload. */
const retryRest = 5000
const maxRetryRest = 60_000

/** isTemporary reports whether an error is a fault of the server or of a proxy. @param {Error} [error] */
export const isTemporary = error => !!error && (!(error instanceof Refusal) || /Timeout|Internal|Unavailable|Throttling/.test(error.code))

/** wasThrottled reports whether a diagnosis lacks facts because its own calls were throttled. @param {AWS.Output<'keyward', 'DiagnoseKeyStore'>} [report] */
const wasThrottled = report => !!report && [...report.KeyStores, report.Clients].some(part => part?.Unknown?.some(({ Code }) => Code === 'throttled'))

/** isEndless reports whether a list is too long to read all its pages: events, and the keys of a whole Region. @param {AWS.AnyOperation} operation */
const isEndless = ({ name, input }) => ['LookupEvents', 'FindEvents', 'GetHistory'].includes(name) || (name === 'FindKeys' && !('CustomKeyStoreId' in input))

class Read {
  /** @type {Answer<any>} */
  answer = {}
  /** @type {Set<() => void>} */
  watchers = new Set()
  /** When the last watcher left; 0 while nobody has. */
  left = 0
  #running = false
  #again = false
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #retry
  #retryRest = retryRest
  /** The pause after a long list. @type {ReturnType<typeof setTimeout> | undefined} */
  #rest
  /** The ticks at which the latest attempt, the latest finished one and the latest successful one began. */
  #ticks = { begun: 0, finished: 0, succeeded: 0 }
  /** The opening of the latest dialog that has asked for the answer. */
  #wanted = 0
  /** The latest denial. allowed is set if the permission check has nevertheless allowed its action. @type {{ error: Error, allowed: boolean } | undefined} */
  #denial

  /** @param {AWS.AnyOperation} operation @param {string} region */
  constructor(operation, region) {
    this.operation = operation
    this.region = region
    this.begun = this.run()
  }

  /** run reads once more. If a read is under way, its answer may be older than the change, so another one follows. */
  async run() {
    this.#again = this.#running
    if (this.#running) return
    this.#running = true
    clearTimeout(this.#retry)
    const began = Date.now()
    const ticks = this.#ticks
    const awaited = () => ticks.finished < this.#wanted
    ticks.begun = tick()
    let long = this.operation.name === 'FindKeys'
    const call = (/** @type {any} */ operation) => session.call(operation, this.region)
    const begin = (/** @type {any} */ first) => {
      long = true
      if (!this.answer.output) this.#show({ first: structuredClone(first) }) // the other pages are added to it
    }
    try {
      if (this.#denial) await this.#requireNewPermission(this.#denial)
      this.#show({ output: await (isEndless(this.operation) ? call(this.operation) : callAll(call, this.operation, begin)) })
      ticks.succeeded = ticks.begun
      this.#denial = undefined
    } catch (thrown) {
      const error = /** @type {Error} */ (thrown)
      if (missingAction(error)) this.#denial = { error, allowed: !!this.#denial?.allowed }
      else if (!isTemporary(error)) this.#denial = undefined
      else if (this.#denial) this.#denial.allowed = false // the call may not have been decided
      this.#show({ output: this.answer.output, error })
    }
    if (awaited()) this.draw() // even if the answer is the same
    ticks.finished = ticks.begun

    const took = Date.now() - began
    // The end of an overload is no change, so no message would replace its errors, or a diagnosis that it has delayed.
    const { output, error } = this.answer
    const incomplete = isTemporary(error) ||
      (this.operation.name === 'DiagnoseKeyStore' && (took >= slowDiagnosis || output?.Overloaded || wasThrottled(output)))
    if (incomplete) {
      this.#retry = setTimeout(() => expire(this), this.#retryRest)
      this.#retryRest = Math.min(2 * this.#retryRest, maxRetryRest)
    } else {
      this.#retryRest = retryRest
    }
    // Reading thousands of keys is work for keyward and for the browser, so on a busy installation they rest in between.
    if (long && !awaited()) this.#rest = setTimeout(() => this.#end(), Math.min(longRest * took, maxRest))
    else this.#end()
  }

  /**
   * #requireNewPermission throws a denial again, unless the reader has gained the permission. Each denied call is recorded, so an open page
   * would fill the account's audit log with them.
   *
   * @param {{ error: Error, allowed: boolean }} denial
   */
  async #requireNewPermission(denial) {
    const action = missingAction(denial.error)
    const { KeyId } = /** @type {{ KeyId?: string }} */ (this.operation.input)
    const subject = KeyId && action.startsWith('kms:') ? { KeyId } : { Actions: [action] }
    const { Allowed } = await session.call(operation('keyward', 'GetCallerPermissions', subject), this.region)

    const before = denial.allowed
    denial.allowed = Allowed.includes(action)
    if (before || !denial.allowed) throw denial.error
  }

  /** retry is run for a reader who asks again, so it also repeats a denied call. */
  retry() {
    this.#denial = undefined
    this.run()
  }

  #end() {
    clearTimeout(this.#rest)
    this.#rest = undefined
    this.#running = false
    if (this.#again) this.run()
  }

  /** renew reads immediately, unless an attempt has begun since a dialog opened. @param {number} opening */
  renew(opening) {
    this.#wanted = Math.max(this.#wanted, opening)
    if (this.#ticks.begun > opening) return

    this.retry()
    if (this.#rest) this.#end()
  }

  /** since returns the answer without what was read before a dialog opened. @param {number} opening @returns {Answer<any>} */
  since(opening) {
    const { finished, succeeded } = this.#ticks
    if (!opening || succeeded > opening) return this.answer
    return finished > opening ? { error: this.answer.error } : {}
  }

  /** #show replaces the answer, unless it is the same as before. @param {Answer<any>} next */
  #show(next) {
    if (!next.error && equal(next, this.answer)) return
    if (this.answer.output && !next.error && isOfOneKey(this.operation)) hurry()
    this.answer = next
    this.draw()
  }

  /** draw renders the parts of the page that show the answer. */
  draw() {
    for (const draw of this.watchers) draw()
  }
}

/** Some answers change without a message, such as the last use of a key. They are read again if nobody saw them for this time. */
const staleTime = 5000

/** find returns the read of an operation, which may have been read for another part of the page. @param {AWS.AnyOperation} operation @param {string} region */
function find(operation, region) {
  const key = JSON.stringify([region, operation])
  const read = reads.get(key) ?? new Read(operation, region)
  reads.set(key, read)
  if (!read.watchers.size && read.left && Date.now() - read.left > staleTime) read.retry()
  return read
}

/** refresh reads an answer again that changes without a message. @param {AWS.AnyOperation} operation */
export const refresh = operation => find(operation, address.region).run()

/**
 * readOnce returns an answer that may be some changes old. Parts of the page that show it live do not read it again.
 *
 * @template {AWS.Service} S @template {AWS.Name<S>} N
 * @param {AWS.Operation<S, N>} operation @returns {Promise<Answer<AWS.Output<S, N>>>}
 */
export async function readOnce(operation) {
  const read = find(operation, address.region)
  await read.begun
  return read.answer
}

/**
 * useRead returns the answer of an operation that only reads, and renders again when it changes. Lists are complete, except
 * endless ones. Without an operation, the answer is empty. In a dialog, and in the component that is mounted to render it, the answer is
 * read again and is empty until then.
 *
 * @template {AWS.Service} S @template {AWS.Name<S>} N
 * @param {AWS.Operation<S, N> | null | undefined | false} operation @param {string} [region] the page's if not given
 * @returns {Answer<AWS.Output<S, N>>}
 */
export function useRead(operation, region) {
  return useReads(operation ? [operation] : [], region)[0] ?? {}
}

/**
 * useReads is useRead for a list of operations.
 *
 * @template {AWS.Service} S @template {AWS.Name<S>} N
 * @param {AWS.Operation<S, N>[]} operations @param {string} [region]
 * @returns {Answer<AWS.Output<S, N>>[]}
 */
export function useReads(operations, region = address.region) {
  const [, draw] = useReducer(n => n + 1, 0)
  const opening = useOpening()
  const keys = operations.map(operation => JSON.stringify([region, operation]))
  useEffect(() => {
    const watched = operations.map(operation => find(operation, region))
    for (const read of watched) read.watchers.add(/** @type {() => void} */ (draw))
    if (opening) for (const read of watched) read.renew(opening)
    draw(0)
    return () => {
      for (const read of watched) {
        read.watchers.delete(/** @type {() => void} */ (draw))
        read.left = Date.now()
      }
    }
  }, [keys.join(), opening])

  const answers = keys.map(key => reads.get(key)?.since(opening) ?? {})
  useAwaited(opening > 0 && answers.some(({ output, error }) => !output && !error))
  return answers
}

/** Changes within this time are read together. */
const pause = 500
/**
 * Applications change keys, grants and users all day, and the stream does not say which. So a page follows these changes in rounds. The first
 * freeRounds come at once. Then each round is followed by a rest of callTime for each of its calls, but at most maxRest. Quiet times give free
 * rounds back.
 */
const freeRounds = 5
const callTime = 1500
const maxRest = 20_000

/** Answers that are older than a change. @type {Set<string>} */
const outdated = new Set()
/** Answers that are older than a frequent change, and wait for the next round. @type {Set<string>} */
const waiting = new Set()
/** @type {ReturnType<typeof setTimeout> | undefined} */
let planned
let last = -pause
/** The latest round: its time, its rest, and the free rounds that it left. */
let round = { at: 0, rest: 0, free: freeRounds }

const nextRound = () => (round.free >= 1 ? 0 : round.at + round.rest)

function plan() {
  clearTimeout(planned)
  const due = Math.max(last + pause, outdated.size ? 0 : nextRound())
  if (outdated.size || waiting.size) planned = setTimeout(readAgain, Math.max(0, due - performance.now()))
}

/** expire treats an answer as if a change had outdated it. @param {Read} read */
function expire({ region, operation }) {
  outdated.add(JSON.stringify([region, operation]))
  plan()
}

function readAgain() {
  last = performance.now()
  if (waiting.size && last >= nextRound()) {
    const free = round.rest ? Math.min(round.free + (last - round.at) / round.rest, freeRounds) : freeRounds
    round = { at: last, rest: Math.min(waiting.size * callTime, maxRest), free: Math.max(free - 1, 0) }
    for (const key of waiting) outdated.add(key)
  } else if (last < nextRound()) { // rare changes do not wait for the round, but their calls count
    const calls = [...outdated].filter(key => reads.get(key)?.watchers.size).length
    round.rest = Math.min(round.rest + calls * callTime, maxRest)
  }
  for (const key of outdated) {
    const read = reads.get(key)
    if (read?.watchers.size) read.run()
    else reads.delete(key)
    waiting.delete(key)
  }
  outdated.clear()
  plan()
}

/** hurry ends the rest between rounds, because the next changes probably concern the reader. */
export function hurry() {
  round = { at: 0, rest: 0, free: freeRounds }
  plan()
}

addEventListener('hashchange', hurry)

/** @param {import('./changes.js').Message} message */
const minuteOf = ({ now }) => Math.floor(now / 60_000)

changes.onState(before => {
  const { message, lost } = changes.state
  if (!message || lost) return
  // Times such as "2 minutes ago" age without a call.
  if (before.message && minuteOf(message) !== minuteOf(before.message)) for (const read of reads.values()) read.draw()
  // The first message comes after the first reads. These are older than the last change if the page is.
  const known = before.lost || (!before.message && message.quiet <= performance.now()) ? undefined : before.message?.changes ?? message.changes
  for (const [key, read] of reads) {
    if (!known || isAffected(read, known, onlyRare(message.changes))) outdated.add(key)
    else if (isAffected(read, known, message.changes)) (read.watchers.size ? waiting : outdated).add(key) // unwatched answers are dropped
  }
  plan()
})
session.onChange(() => {
  reads.clear()
})
