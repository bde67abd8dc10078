// The first questions of an incident, asked on the overview by a reader who knows no names. Each counts its clicks.
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { timeText } from '../../internal/console/web/kit/time.js'
import { look } from './look.js'
import { aws, callIn, clientOf, createKey, endpoint, keyward, region, signedIn, start } from './setup.js'

/** @type {import('playwright-core').Page} */
let page
let KeyId = ''
const Plaintext = new Uint8Array(1)
const freeze = { Sid: 'Freeze', Effect: 'Deny', Action: 'kms:Encrypt', Resource: '*' }

/** @param {string} name */
const section = name => page.getByRole('region', { name, exact: true })
const rows = () => section('Event history').getByRole('row').filter({ has: page.getByRole('link') })

/** open loads a page anew, and counts the clicks from then on. @param {string} address */
async function open(address) {
  await page.goto('about:blank')
  await page.goto(`${start}#/${region}/${address}`)
  await page.evaluate(() => {
    document.documentElement.dataset.clicks = '0'
    addEventListener('click', () => { document.documentElement.dataset.clicks = String(Number(document.documentElement.dataset.clicks) + 1) }, true)
  })
}
const clicks = () => page.evaluate(() => Number(document.documentElement.dataset.clicks))

/** permit replaces the policy of a user. @param {string} UserName @param {...object} Statement */
const permit = (UserName, ...Statement) =>
  callIn(page, 'iam', 'PutUserPolicy', { UserName, PolicyName: 'app', PolicyDocument: JSON.stringify({ Version: '2012-10-17', Statement }) })

/** newUser creates a user, and returns a function that encrypts as that user. @param {string} UserName */
async function newUser(UserName) {
  await callIn(page, 'iam', 'CreateUser', { UserName })
  const { AccessKey: { AccessKeyId, SecretAccessKey } } = await callIn(page, 'iam', 'CreateAccessKey', { UserName })
  const client = await clientOf(AccessKeyId, SecretAccessKey)
  return () => client.call({ service: 'kms', name: 'Encrypt', input: { KeyId: 'alias/payroll', Plaintext } }, region)
}

/** openRefusal opens the newest refusal of a user's Encrypt. @param {string} user */
async function openRefusal(user) {
  await open(`events/where/${encodeURIComponent(`show=refused&Username=${user}&EventName=Encrypt`)}`)
  await rows().getByRole('link', { name: 'Encrypt' }).first().click()
}

/** scrollsSideways reports whether a table of the page is cut off on a phone. */
async function scrollsSideways() {
  await page.setViewportSize({ width: 390, height: 844 })
  return page.locator('main .scroll').evaluateAll(tables => tables.some(table => table.scrollWidth > table.clientWidth))
}

describe('on call', () => {
  before(async () => {
    page = await signedIn()
    KeyId = await createKey()
    await aws('kms', 'CreateAlias', { AliasName: 'alias/payroll', TargetKeyId: KeyId })
    const [shop, intern] = [await newUser('shop'), await newUser('intern')]
    const allow = { Effect: 'Allow', Action: 'kms:Encrypt', Resource: '*' }
    await permit('shop', allow)
    await assert.rejects(intern()) // long before the outage
    for (const calls of [20, 35, 30]) {
      keyward('clock', 'advance', '25m')
      await Promise.all(Array.from({ length: calls }, shop))
    }
    await permit('shop', allow, { ...freeze, Sid: 'Other', Action: 'kms:Sign' }, freeze)
    for (let n = 0; n < 3; n++) {
      keyward('clock', 'advance', '1m')
      await assert.rejects(shop())
    }
    await permit('shop', allow)
    await Promise.all(Array.from({ length: 60 }, shop)) // more than a page
  })
  after(() => page.context().close())

  test('when did the failures begin?', async () => {
    const LookupAttributes = [{ AttributeKey: /** @type {const} */ ('Username'), AttributeValue: 'shop' }]
    const { Events } = await aws('keyward', 'FindEvents', { LookupAttributes, OnlyRefused: true })
    await page.setViewportSize({ width: 390, height: 664 })
    await open('')
    const sentence = section('Health').getByRole('listitem').filter({ hasText: `The latest failures began at ${timeText(Events[2].EventTime)}` })
    await sentence.getByText('3 cryptographic calls failed').waitFor()
    const box = await sentence.boundingBox()
    assert.ok(box && box.y + box.height < 664, 'the answer is below the first screen')
    assert.equal(await clicks(), 0)
    await section('Health').getByRole('heading', { name: 'Some calls failed, but no ongoing problem was found' }).waitFor() // they have ended
    const bars = page.getByRole('img', { name: /^Failed calls by minute/ }).locator('rect')
    await bars.first().waitFor()
    assert.equal(await bars.count(), 4)
    await look(page, 'overview-failures')

    await sentence.getByRole('link', { name: 'Show the errors' }).click()
    await page.getByRole('heading', { name: 'Event history (3)' }).waitFor()
    await look(page, 'events-since')
  })

  test('why was this call refused?', async () => {
    await open('')
    await page.getByRole('link', { name: 'Failed calls' }).first().click()
    await rows().first().getByRole('link', { name: 'alias/payroll' }).waitFor()
    await rows().first().getByRole('link', { name: 'Encrypt' }).click()
    const why = section('Why it was denied')
    await why.getByText('Statement 3 of the identity policy app denied kms:Encrypt').waitFor()
    assert.deepEqual(JSON.parse(await why.locator('pre').first().innerText()), freeze) // although the policy no longer has it
    assert.equal(await clicks(), 2)
    assert.ok(!await scrollsSideways())
    await look(page, 'event-denied')

    await openRefusal('intern')
    await why.getByText('No identity policy allowed kms:Encrypt for this call. The caller had no policies of this type.').waitFor()
    await look(page, 'event-not-allowed')
  })

  test('filters add up, and stay in the address', async () => {
    const add = async (/** @type {string} */ name, /** @type {string} */ value) => {
      await page.getByLabel('Lookup attributes').selectOption(name)
      await page.getByRole('combobox', { name, exact: true }).fill(value)
      await page.getByRole('button', { name: 'Add filter' }).click()
    }
    const count = (/** @type {number} */ n) => page.getByRole('heading', { name: `Event history (${n})` }).waitFor()
    await open('events')
    await page.getByLabel('Show', { exact: true }).selectOption('Failed calls')
    await add('Resource name', 'alias/payroll')
    await count(4)
    await add('User name', 'shop')
    await count(3)
    assert.ok(!await scrollsSideways())
    await look(page, 'events-filters')
    await rows().first().getByRole('link', { name: 'Encrypt' }).click()
    await section('Why it was denied').waitFor()
    await page.goBack()
    await count(3)
    await page.getByRole('button', { name: 'Remove the filter User name = shop' }).click()
    await count(4)
    await open('events/Username/intern')
    await count(1)
  })

  test('a search that stops early says how far it came', async () => {
    await page.route(`${endpoint}/`, async route => { // a real one takes 200,000 events
      if (route.request().headers()['x-amz-target'] !== 'Keyward.FindEvents') return route.continue()
      const page = Number(route.request().postDataJSON().NextToken ?? 0) + 1
      await route.fulfill({ headers: { date: new Date().toUTCString() }, json: { Events: [], ...(page < 3 && { NextToken: `${page}`, ReachedTime: 3600 / page }) } })
    })
    await open('events')
    await page.getByText('The search went back to 1970-01-01 00:30:00 UTC.').waitFor()
    await page.getByText('No match so far.').waitFor()
    await look(page, 'events-stopped')
    await page.getByRole('button', { name: 'Search older events' }).click()
    await page.getByText('No matching events.').waitFor()
    await page.unrouteAll({ behavior: 'wait' })
  })

  test('refusals whose evaluation is unknown or hidden', async () => {
    const flood = await newUser('flood')
    await permit('flood', freeze)
    while (await flood().then(() => assert.fail('allowed'), error => error.message.includes('authorization id')));
    await openRefusal('flood')
    await page.getByText('No policy evaluation was saved for this call.').waitFor()
    await page.getByText(/current policies, kms:Encrypt is denied .* statement 1 \(Freeze\)/).waitFor()
    await look(page, 'event-not-kept')

    await permit('admin', { Effect: 'Deny', Action: 'iam:GetRequestAuthorizationPolicy', Resource: '*' })
    await openRefusal('shop')
    await page.getByText('Cannot show the policy evaluation. This needs the permission iam:GetRequestAuthorizationPolicy.').waitFor()
  })

  test('a history shows whole lines', async () => {
    for (let n = 0; n < 12; n++) await aws('kms', n % 2 ? 'EnableKey' : 'DisableKey', { KeyId })
    await open(`keys/${KeyId}`)
    const lines = section('History').getByRole('listitem')
    await lines.nth(12).waitFor()
    const places = () => lines.evaluateAll(all => all.map(line => {
      const [own, list] = [line, line.parentElement ?? line].map(element => element.getBoundingClientRect())
      return own.left >= list.right ? 'hidden' : own.bottom <= list.bottom && own.right <= list.right ? 'whole' : 'cut'
    }))
    for (const width of [390, 1400]) {
      await page.setViewportSize({ width, height: 900 })
      assert.deepEqual([...new Set(await places())], ['whole', 'hidden'])
    }
    await look(page, 'key-history')
    await page.getByRole('button', { name: 'Show older changes' }).click()
    await page.getByRole('button', { name: 'Show older changes' }).waitFor({ state: 'detached' })
    assert.deepEqual([...new Set(await places())], ['whole'])
  })

  test('one bad ciphertext is no problem, but one call of a disabled key is', async () => {
    keyward('clock', 'advance', '20m')
    await assert.rejects(aws('kms', 'Decrypt', { CiphertextBlob: new Uint8Array(20) }))
    await open('')
    await section('Calls by minute').getByText('A cryptographic call failed at').waitFor()
    await section('Health').getByText('Everything is healthy').waitFor()

    await aws('kms', 'DisableKey', { KeyId })
    keyward('clock', 'advance', '20m')
    await assert.rejects(aws('kms', 'Encrypt', { KeyId, Plaintext }))
    const finding = section('Health').getByRole('listitem').filter({ hasText: 'Clients are still trying to use it.' })
    await finding.getByText('admin disabled the key on').waitFor({ timeout: 90_000 }) // calls are no changes: the open page asks every 30 seconds
    await section('Health').getByRole('heading', { name: 'Needs attention' }).waitFor()
    await section('Health').getByText('A cryptographic call failed at').waitFor()
    await look(page, 'overview-disabled-key')
    await finding.getByRole('link', { name: 'Clients of alias/payroll' }).click()
    await page.getByRole('heading', { name: 'alias/payroll' }).waitFor()
  })
})
