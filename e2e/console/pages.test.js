// Every page and dialog: its look, its commands, and that it makes no calls at rest.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { examine } from './examine.js'
import { look } from './look.js'
import { aws, callIn, callsOf, link, newContext, region, scripts, signedIn, start } from './setup.js'

const [{ CustomKeyStoreId: store, CloudHsmClusterId: cluster }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores

/**
 * Add pages here: the text appears when the page is complete, and open opens a dialog.
 *
 * @type {import('./examine.js').View[]}
 */
const pages = [
  { name: 'key-stores', address: 'key-stores', text: 'ExampleKeyStore' },
  {
    name: 'key-stores-preferences', address: 'key-stores', text: 'ExampleKeyStore',
    open: page => page.getByRole('button', { name: /^Preferences/ }).click(),
  },
  {
    name: 'key-stores-create', address: 'key-stores/create', text: 'customerCA.crt',
    open: page => page.getByLabel('Custom key store name').fill('Second'),
  },
  { name: 'key-store', address: `key-stores/${store}`, text: 'Everything is healthy' },
  { name: 'key-store-menu', address: `key-stores/${store}`, text: 'Everything is healthy', open: page => page.getByRole('button', { name: 'Key store actions' }).click() },
  { name: 'key-store-settings', address: `key-stores/${store}/settings`, text: 'BEGIN CERTIFICATE' },
  { name: 'key-store-commands', address: `key-stores/${store}/commands`, text: 'keyward doctor' },
  {
    name: 'key-store-edit', address: `key-stores/${store}`, text: 'Everything is healthy',
    open: async page => {
      await page.getByRole('button', { name: 'Key store actions' }).click()
      await page.getByRole('menuitem', { name: 'Edit' }).click()
    },
  },
  { name: 'clusters', address: 'clusters', text: 'ExampleKeyStore', open: page => page.getByRole('button', { name: 'Actions' }).click() },
  { name: 'cluster', address: `clusters/${cluster}`, text: 'CreateCluster' },
  { name: 'hsm-keys-empty', address: 'hsm-keys', text: 'The cluster has no keys.' },
  { name: 'cluster-commands', address: `clusters/${cluster}/commands`, text: 'aws cloudhsmv2' },
  {
    name: 'cluster-tags', address: `clusters/${cluster}/tags`, text: 'keyward:example',
    open: page => page.getByRole('button', { name: 'Edit Tag' }).click(),
  },
  {
    name: 'cluster-delete-hsm', address: `clusters/${cluster}`, text: 'us-east-1a',
    open: async page => {
      await page.getByRole('checkbox', { name: /^Select hsm-/ }).first().check()
      await page.getByRole('button', { name: 'Delete HSM' }).click()
    },
  },
  { name: 'cluster-create-hsm', address: `clusters/${cluster}`, text: 'us-east-1a', open: page => page.getByRole('button', { name: 'Create HSM' }).click() },
  { name: 'cluster-backups', address: `clusters/${cluster}/backups`, text: 'Retained as latest backup' },
  {
    name: 'cluster-retention', address: `clusters/${cluster}`, text: 'CreateCluster',
    open: async page => {
      await page.getByRole('button', { name: 'Actions' }).click()
      await page.getByRole('menuitem', { name: 'Change backup retention period' }).click()
      await page.getByLabel('Backup retention period (in days)').fill('30')
    },
  },
  { name: 'overview', address: '', text: 'Everything is healthy' },
  { name: 'seals', address: 'seals', text: 'During installation' },
  { name: 'events', address: 'events', text: 'CreateCluster' },
  { name: 'event', address: 'events/EventName/CreateHsm', text: 'CreateHsm', open: page => page.getByRole('link', { name: 'CreateHsm' }).first().click() },
  {
    name: 'events-compare', address: 'events/EventName/CreateHsm', text: 'CreateHsm',
    open: async page => {
      for (const n of [0, 1]) await page.getByRole('checkbox', { name: /^Select (?!all)/ }).nth(n).check()
      await page.getByRole('button', { name: 'Compare event details' }).click()
    },
  },
  {
    name: 'find-typing', address: 'events', text: 'CreateCluster',
    open: async page => {
      await page.keyboard.press('/')
      await page.getByLabel('ID, ARN, alias or name').fill('example')
      await page.getByRole('option', { name: 'ExampleKeyStore' }).waitFor()
      await page.keyboard.press('ArrowDown')
    },
  },
  {
    name: 'find', address: 'events', text: 'CreateCluster',
    open: async page => {
      await page.keyboard.press('/')
      await page.getByLabel('ID, ARN, alias or name').fill('nothing')
      await page.keyboard.press('Enter')
      await page.getByText('Looked in').waitFor()
    },
  },
  ...['Cluster configuration', 'Backup retention', 'Tags', 'Review'].map((title, step) => ({
    name: `clusters-create-${step + 1}`, address: 'clusters/create', text: 'Availability Zone(s)',
    open: async (/** @type {import('playwright-core').Page} */ page) => {
      for (let n = 0; n < step; n++) await page.getByRole('button', { name: 'Next' }).click()
      await page.getByRole('heading', { name: title }).waitFor()
    },
  })),
  {
    name: 'backups', address: 'backups', text: 'Retained as latest backup',
    open: async page => {
      await page.getByRole('checkbox', { name: /^Select backup-/ }).first().check()
      await page.getByRole('button', { name: 'Actions' }).click()
    },
  },
  {
    name: 'backups-delete', address: 'backups', text: 'Retained as latest backup',
    open: async page => {
      await page.getByRole('checkbox', { name: /^Select backup-/ }).first().check()
      await page.getByRole('button', { name: 'Actions' }).click()
      await page.getByRole('menuitem', { name: 'Delete' }).click()
    },
  },
  {
    name: 'backups-copy', address: 'backups', text: 'Retained as latest backup',
    open: async page => {
      await page.getByRole('checkbox', { name: /^Select backup-/ }).first().check()
      await page.getByRole('button', { name: 'Actions' }).click()
      await page.getByRole('menuitem', { name: 'Copy backup to another region' }).click()
    },
  },
]

test('the sign-in page', async () => {
  const page = await (await newContext()).newPage()
  await page.goto(start)
  await page.getByText('Sign in with a link').waitFor()
  await look(page, 'sign-in')
  await page.context().close()
})

test('pages', t => examine(t, pages))

/**
 * watchReads returns a function that lets the reads finish which a page has already planned. Lists of
 * keys are read again up to 20 seconds after a change. The clock does not jump during calls, because a
 * slow diagnosis would be repeated.
 *
 * @param {import('playwright-core').Page} page
 */
function watchReads(page) {
  const responses = /** @type {Promise<unknown>[]} */ ([])
  page.on('request', request => {
    if (request.method() === 'POST') responses.push(request.response().then(response => response?.finished()))
  })

  return async () => {
    for (let second = 0; second <= 20; second++) {
      await page.clock.runFor(1000)
      await callIn(page, 'sts', 'GetCallerIdentity', {})
      await Promise.all(responses)
    }
  }
}

test('a page at rest makes no calls, and its times age', async () => {
  const page = await (await newContext()).newPage()
  await page.clock.install()
  await page.goto(link)
  await page.getByText('Everything is healthy').waitFor()
  const calls = callsOf(page)
  const finishReads = watchReads(page)
  await page.goto(`${start}#/${region}/key-stores/${store}`)
  await page.getByText('This key store has no KMS keys yet.').waitFor()
  await page.locator('.repair').getByRole('heading', { name: 'Everything is healthy' }).waitFor()
  // The history shows backups before it has asked for its events.
  await page.getByRole('region', { name: 'History' }).getByRole('link', { name: 'ConnectCustomKeyStore' }).waitFor()
  assert.ok(calls.length <= 12, String(calls))
  await finishReads()
  calls.length = 0
  // keyward sends a message every 15 seconds, even if nothing has changed. This is how another tab passes it on.
  const stream = await page.evaluateHandle(scripts => import(scripts + 'changes.js'), scripts)
  await page.waitForFunction(({ state: { message } }) => {
    new BroadcastChannel('keyward changes').postMessage({ message: { ...message, now: Date.now() + 5 * 3_600_000 } })
    return document.querySelector('.history')?.textContent?.includes('5 hours ago')
  }, stream, { polling: 100 })
  await page.clock.runFor(60_000)
  await callIn(page, 'sts', 'GetCallerIdentity', {}) // calls that a timer had made would be sent before this one
  assert.equal(calls.length, 1, String(calls))
  await page.context().close()
})
