// Calls of AWS's APIs.
import * as json from './json.js'
import * as query from './query.js'
import { services } from './services.js'
import { sign } from './sigv4.js'
import { Turns, pause } from './turns.js'

/** Refusal is an error that the API returned. */
export class Refusal extends Error {
  /** @param {string} code @param {string} message */
  constructor(code, message) {
    super(message)
    this.code = code
  }
}

/** Unreachable is thrown if the endpoint does not answer. */
export class Unreachable extends Error {}

const throttled = /^(Throttling(Exception)?|RequestLimitExceeded|TooManyRequestsException)$/
const longestWait = 5000
const tries = 12
/** CloudTrail's limit for an account and Region (CloudTrail API Reference, "LookupEvents"). */
const lookupsPerSecond = 2
const lookupBurst = 8

/** Client signs calls with one access key. Without credentials, it can call only the operations that need no signature. */
export class Client {
  /** The machine's time minus the browser's, in milliseconds. @type {number | undefined} */
  #skew
  /** Lookups of events by Region. @type {Map<string, Turns>} */
  #lookups = new Map()

  /** @param {import('./sigv4.js').Credentials | null} credentials @param {string} endpoint */
  constructor(credentials, endpoint) {
    this.credentials = credentials
    this.endpoint = endpoint
  }

  /**
   * call performs an operation and returns its output. It waits while the API throttles it.
   *
   * @template {AWS.Service} S @template {AWS.Name<S>} N
   * @param {AWS.Operation<S, N>} operation @param {string} region
   * @returns {Promise<AWS.Output<S, N>>}
   */
  async call(operation, region) {
    if (operation.service !== 'cloudtrail' && operation.name !== 'FindEvents') return this.#persist(operation, region)
    const lookups = this.#lookups.get(region) ?? new Turns(lookupsPerSecond, lookupBurst)
    this.#lookups.set(region, lookups)
    return lookups.run(() => this.#persist(operation, region))
  }

  /** @param {AWS.AnyOperation} operation @param {string} region @returns {Promise<any>} */
  async #persist(operation, region) {
    for (let wait = 250, n = 1; ; wait = Math.min(2 * wait, longestWait), n++) {
      try {
        return await this.send(operation, region)
      } catch (error) {
        if (n === tries || !(error instanceof Refusal && throttled.test(error.code))) throw error
        await pause(wait)
      }
    }
  }

  /** send is call with a single attempt. @param {AWS.AnyOperation} operation @param {string} region */
  async send({ service, name, input }, region) {
    const { signingName, target, version } = services[service]
    /** @type {Record<string, string>} */
    const headers = target
      ? { 'content-type': 'application/x-amz-json-1.1', 'x-amz-target': `${target}.${name}` }
      : { 'content-type': 'application/x-www-form-urlencoded' }
    const body = version ? query.encode(name, version, input, service === 'ec2') : json.encode(input)
    const { host } = new URL(this.endpoint)
    const signed = this.credentials ? await sign(this.credentials, { host, region, service: signingName, time: await this.now(), headers, body }) : headers
    const response = await request(this.endpoint + '/', { method: 'POST', headers: signed, body })
    this.#skew = skewOf(response) ?? this.#skew
    const answer = (target ? json : query).decode(await response.text())
    if (response.ok) return answer
    throw new Refusal((answer.__type ?? answer.Code).split('#').pop(), answer.message ?? answer.Message ?? '')
  }

  /** now returns the time of keyward's machine, which signatures must have. The browser's clock may be wrong. */
  async now() {
    this.#skew ??= skewOf(await request(this.endpoint + '/healthz', { cache: 'no-store' }))
    return this.time
  }

  /** time is like now, but it is the browser's time until keyward has answered a call. */
  get time() {
    return new Date(Date.now() + (this.#skew ?? 0))
  }
}

/** skewOf returns undefined for a response without a date, such as the error page of a proxy. @param {Response} response */
function skewOf(response) {
  const date = Date.parse(response.headers.get('date') ?? '')
  return Number.isNaN(date) ? undefined : date - Date.now()
}

/** request is fetch for keyward's addresses. @param {string} url @param {RequestInit} options */
export async function request(url, options) {
  try {
    return await fetch(url, options)
  } catch (error) {
    throw new Unreachable('keyward is not responding.', { cause: error })
  }
}
