// What the tests share: one browser, and calls of the installation that console_test.go started.
import { execFileSync } from 'node:child_process'
import { after } from 'node:test'
import { chromium } from 'playwright-core'
import { Client } from '../../internal/console/web/aws/client.js'
import { dayOf, deriveDayKey } from '../../internal/console/web/aws/sigv4.js'

/** @param {string} name @returns {string} */
const variable = name => process.env[name] ?? (() => { throw new Error(`${name} is not set: run go test -tags long ./e2e/console`) })()

export const endpoint = variable('AWS_ENDPOINT_URL')
export const start = endpoint + '/console/'
/** The folder of the scripts, whose name contains their version. */
export const scripts = new URL(/src="(.+\/)main\.js"/.exec(await (await fetch(start)).text())?.[1] ?? '', start).pathname
export const credentials = { accessKeyId: variable('AWS_ACCESS_KEY_ID'), secretAccessKey: variable('AWS_SECRET_ACCESS_KEY') }
export const region = variable('AWS_REGION')
export const data = variable('KEYWARD_DATA')

export const browser = await chromium.launch({ executablePath: variable('CHROMIUM'), args: ['--no-sandbox', '--disable-gpu'] }) // root needs the flag
after(() => browser.close())

/** keyward runs a command of the program under test. @param {...string} args */
export const keyward = (...args) => execFileSync('keyward', args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).trim()

/** link signs in as the administrator. */
export const link = keyward('console')

/** newContext is a browser of its own, with nothing kept. @param {import('playwright-core').BrowserContextOptions} [options] */
export async function newContext(options) {
  const context = await browser.newContext({ viewport: { width: 1400, height: 900 }, reducedMotion: 'reduce', ...options })
  context.setDefaultTimeout(20_000)
  return context
}

/**
 * signedIn opens an address, such as key-stores, as the administrator. Without one, it opens a page that reads nothing.
 *
 * @param {string} [address] @param {import('playwright-core').BrowserContextOptions} [options]
 */
export async function signedIn(address = 'nothing', options) {
  const page = await (await newContext(options)).newPage()
  await page.goto(`${start}#/${region}/${address}`)
  await page.getByRole('heading', { name: 'Sign in to keyward' }).waitFor()
  await page.evaluate(async ([scripts, code]) => (await import(scripts + 'session.js')).signInWithCode(code), [scripts, link.split('#signin=')[1]])
  await page.getByRole('navigation', { name: 'Pages' }).and(page.locator(':not([aria-busy])')).waitFor()
  return page
}

/** callsOf lists the operations that a page calls from now on. @param {import('playwright-core').Page} page */
export function callsOf(page) {
  const all = /** @type {string[]} */ ([])
  page.on('request', request => { if (request.method() === 'POST') all.push(request.headers()['x-amz-target'] ?? request.postData()) })
  return all
}

/**
 * callIn performs an operation of any service in a signed-in page.
 *
 * @param {import('playwright-core').Page} page @param {string} service @param {string} name @param {object} input @returns {Promise<any>}
 */
export const callIn = (page, service, name, input) => page.evaluate(async ([scripts, operation, region]) =>
  (await import(scripts + 'session.js')).call(operation, region), /** @type {[string, any, string]} */ ([scripts, { service, name, input }, region]))

/** clientOf returns a client that can still sign after midnight. @param {string} accessKeyId @param {string} secret @param {string} [sessionToken] */
export async function clientOf(accessKeyId, secret, sessionToken) {
  const days = [-1, 0, 1].map(n => dayOf(new Date(Date.now() + n * 86_400_000))) // keyward's time, in whole seconds, can be yesterday
  return new Client({ accessKeyId, sessionToken, days: Object.fromEntries(await Promise.all(days.map(async day => [day, await deriveDayKey(secret, day)]))) }, endpoint)
}

const client = await clientOf(credentials.accessKeyId, credentials.secretAccessKey)

/**
 * aws performs an operation of a service with AWS's JSON protocol.
 *
 * @template {AWS.Service} S @template {AWS.Name<S>} N
 * @param {S} service @param {N} name @param {AWS.Input<S, N>} input @param {string} [where] a Region
 */
export const aws = (service, name, input, where = region) => client.call({ service, name, input }, where)

/** createKey creates a KMS key and returns its id. @param {AWS.Input<'kms', 'CreateKey'>} [input] */
export const createKey = async (input = {}) => (await aws('kms', 'CreateKey', input)).KeyMetadata.KeyId
