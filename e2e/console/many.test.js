// Large and busy installations: lists with several pages, and changes of others.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { keyboardOf } from './keyboard.js'
import { look } from './look.js'
import { aws, callsOf, createKey, keyward, region, scripts, signedIn, start } from './setup.js'

const [{ CustomKeyStoreId: store }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
const keys = /** @type {string[]} */ ([])
for (const name of ['a', 'b', 'c', 'other']) {
  const TargetKeyId = await createKey(name === 'other' ? {} : { Origin: 'AWS_CLOUDHSM', CustomKeyStoreId: store })
  await aws('kms', 'CreateAlias', { AliasName: `alias/app/${name}`, TargetKeyId })
  keys.push(TargetKeyId)
}
const [first, , third, other] = keys

const page = await signedIn()
const { open, press, section, tick } = keyboardOf(page)
// With two keys or events on a page, a few are many.
await page.evaluate(async scripts => {
  const { Client: { prototype } } = await import(scripts + 'aws/client.js')
  const { call } = prototype
  prototype.call = function (/** @type {AWS.AnyOperation} */ operation, /** @type {string} */ region) {
    const short = /^(FindKeys|ListInstallationKeys|GetHistory|LookupEvents)$/.test(operation.name)
    return call.call(this, short ? { ...operation, input: { ...operation.input, MaxResults: 2 } } : operation, region)
  }
}, scripts)

test('a long list is read once, and again for another order', async () => {
  const orders = new Set()
  page.on('request', request => { if (request.headers()['x-amz-target']?.endsWith('FindKeys')) orders.add(request.postDataJSON().SortBy) })
  await open('keys')
  await page.getByText('2 of 4 keys are shown').waitFor()
  await page.getByRole('row', { name: first }).waitFor()
  await press('Aliases')
  await page.getByRole('row', { name: other }).waitFor()
  await press('Aliases')
  await page.getByRole('row', { name: first }).waitFor()
  assert.deepEqual([...orders], [undefined, '-Alias'])
})

test('an invitation for a key beyond the first page', async () => {
  await open('keys')
  const filter = page.getByPlaceholder(/^Filter/)
  await filter.fill('no such key')
  await page.getByText('2 of 4 keys are shown').waitFor({ state: 'detached' })
  await page.getByRole('heading', { name: 'Customer managed keys (0)' }).waitFor()
  await filter.fill('app/c')
  await page.getByRole('row', { name: third }).waitFor()

  await open('invite')
  await page.getByText('2 of 4 keys are shown').waitFor()
  await page.getByLabel('User name').fill('alice')
  for (const name of ['app/other', 'app/c']) {
    await filter.fill(name)
    await tick(`Select ${name}`)
  }
  await press('Create invitation')
  await page.getByText('Anyone with this link can sign in as alice').waitFor()
  for (const [id, count] of /** @type {const} */ ([[first, 0], [third, 1], [other, 1]])) {
    const { Principals } = await aws('keyward', 'ListKeyAccess', { KeyId: id })
    assert.equal(Principals.filter(one => JSON.stringify(one).includes('user/alice')).length, count)
  }
})

test('the inventory is the same file as that of the command, and says if it is incomplete', async () => {
  const save = async () => (await Promise.all([page.waitForEvent('download'), press('Download')]))[0]
  const Statement = { Effect: 'Allow', Principal: { AWS: '111122223333' }, NotAction: 'kms:DescribeKey', Resource: '*' }
  const hidden = await aws('kms', 'CreateKey', { Policy: JSON.stringify({ Version: '2012-10-17', Statement }) }, 'eu-west-1')

  await open('keys')
  await press('Download inventory')
  await tick('CSV', 'radio')
  const partial = await save()
  await page.getByText('The downloaded file is incomplete').waitFor()
  await look(page, 'keys-inventory-incomplete')
  assert.equal(partial.suggestedFilename(), 'keys-incomplete.csv')

  await tick('Include all accounts')
  await tick('Include who can use and manage each key')
  const csv = readFileSync(await (await save()).path(), 'utf8')
  assert.ok(csv.includes(hidden.KeyMetadata.Arn))
  assert.equal(csv.trim(), keyward('admin', 'key', 'list', '--all', '--access', '--csv'))
})

test('a key store lists all its keys', async () => {
  await open(`key-stores/${store}`)
  await section('KMS keys').getByRole('heading', { name: 'KMS keys (3)' }).waitFor()
})

test('the id in the HSMs of a key that was created together with others', async () => {
  const id = await createKey({ Origin: 'AWS_CLOUDHSM', CustomKeyStoreId: store })
  await Promise.all([createKey(), createKey()])
  await open(`keys/${id}/cryptography`)
  await page.getByText(/^[\da-f]{64}$/).waitFor()
})

test('pages make less than a call a second while another key changes twice a second', async () => {
  const context = (await signedIn()).context()
  await context.clock.install()
  const tabs = []
  for (const [at, text] of [[`keys/${first}`, 'CreateAlias'], ['', 'This account and Region are healthy'], ['keys', 'app/other'], [`key-stores/${store}`, 'app/a']]) {
    const tab = await context.newPage()
    await tab.goto(`${start}#/${region}/${at}`)
    await tab.getByText(text).first().waitFor()
    tabs.push({ at, tab, calls: callsOf(tab) })
  }
  const [{ tab }] = tabs
  const stream = await tab.evaluateHandle(scripts => import(scripts + 'changes.js'), scripts)
  const change = async () => {
    const before = await stream.evaluate(({ state }) => state.message?.changes.keys ?? 0)
    await aws('kms', 'UpdateKeyDescription', { KeyId: other, Description: String(before) })
    await stream.evaluate((changes, before) => changes.state.message?.changes.keys > before || new Promise(changes.onState), before)
    await context.clock.runFor(400)
  }
  const seconds = () => tab.evaluate(() => performance.now() / 1000)
  for (let n = 0; n < 15; n++) await change() // pages follow the first changes at once
  for (const { calls } of tabs) calls.length = 0
  const began = await seconds()
  while (await seconds() < began + 30) await change()
  const time = await seconds() - began
  for (const { at, calls } of tabs) assert.ok(calls.length > 0 && calls.length < time, `${at}: ${calls.length} calls in ${time} s: ${[...new Set(calls)]}`)

  await aws('kms', 'UpdateKeyDescription', { KeyId: first, Description: 'Its own change' })
  await context.clock.runFor(10_000)
  await tab.getByText('Its own change').waitFor()
  await context.close()
})

/**
 * withSlowCall opens the page of the key store. The first call of an operation takes some time by the browser's clock, and then gets answer.
 *
 * @param {string} name @param {(route: import('playwright-core').Route) => Promise<void>} answer @param {number} [time] in milliseconds
 */
async function withSlowCall(name, answer, time = 60_000) {
  const tab = await signedIn()
  await tab.clock.install()
  let calls = 0
  await tab.route('**/', async (route, request) => {
    if (!request.headers()['x-amz-target']?.endsWith(`.${name}`) || ++calls > 1) return route.continue()
    await tab.clock.fastForward(time)
    await answer(route)
  })
  await tab.goto(`${start}#/${region}/key-stores/${store}`)
  return tab
}

test('a list that was slow follows changes again after 20 seconds', async () => {
  const tab = await withSlowCall('FindKeys', route => route.continue())
  await tab.getByText('app/a').first().waitFor()
  await aws('kms', 'CreateAlias', { AliasName: 'alias/app/0', TargetKeyId: first })
  await tab.clock.fastForward(20_000)
  await tab.getByText('app/0').first().waitFor()
  await tab.context().close()
})

test('a diagnosis that timed out is repeated without a change', async () => {
  const tab = await withSlowCall('DiagnoseKeyStore', async route => {
    const json = await (await route.fetch()).json()
    json.KeyStores[0].Unknown = [{ Link: 'cluster', Why: 'cloudhsm:DescribeClusters did not answer within 15s' }]
    await route.fulfill({ json })
  })
  await tab.getByText('did not answer within 15s').waitFor()
  await tab.clock.fastForward(5000)
  await tab.getByText('did not answer within 15s').waitFor({ state: 'detached' })
  await tab.context().close()
})

test('a diagnosis whose calls were throttled is repeated without a change', async () => {
  const tab = await withSlowCall('DiagnoseKeyStore', async route => {
    const json = await (await route.fetch()).json()
    json.KeyStores[0].Unknown = [{ Link: 'key store', Code: 'throttled', Why: 'kms:GenerateRandom: ThrottlingException: the call was throttled, because too many calls arrive' }]
    await route.fulfill({ json })
  }, 0)
  await tab.getByText('the call was throttled').waitFor()
  await tab.clock.fastForward(5000)
  await tab.getByText('the call was throttled').waitFor({ state: 'detached' })
  await tab.context().close()
})

test('a diagnosis that failed is repeated without a change', async () => {
  const tab = await withSlowCall('DiagnoseKeyStore', route => route.fulfill({ status: 500, json: { __type: 'InternalFailure' } }), 0)
  await tab.getByText('InternalFailure').waitFor()
  await tab.clock.fastForward(5000)
  await tab.getByText('Everything is healthy').waitFor()
  await tab.context().close()
})

test('a key store whose last admin is locked is not called healthy', async () => {
  const tab = await withSlowCall('DiagnoseKeyStore', async route => {
    const Clusters = [{ Name: 'admins', State: 'at risk', Text: 'Wrong passwords have locked every admin.', Repair: [{ Purpose: 'Stop the client.' }] }]
    await route.fulfill({ json: { ...await (await route.fetch()).json(), Clusters } })
  }, 0)
  await tab.getByRole('heading', { name: 'HSM users need attention' }).waitFor()
  await tab.getByText('Stop the client.').waitFor()
  await tab.context().close()
})

test('calls go on after an error page without a date, as HAProxy sends', async t => {
  t.mock.method(globalThis, 'fetch', async () => new Response('<h1>504 Gateway Time-out</h1>', { status: 504 }), { times: 1 })
  await assert.rejects(aws('kms', 'ListKeys', {}))
  await aws('kms', 'ListKeys', {})
})

test('a new key is no change of its key store, which pages would follow at once', async () => {
  const counts = () => page.evaluate(() => new Promise(resolve => {
    const stream = new EventSource('changes')
    stream.onmessage = ({ data }) => {
      stream.close()
      resolve(JSON.parse(data).changes)
    }
  }))
  const before = await counts()
  await createKey({ Origin: 'AWS_CLOUDHSM', CustomKeyStoreId: store })
  const after = await counts()
  assert.deepEqual([after.keys > before.keys, after.keyStores], [true, before.keyStores])
})

test('the state of an unavailable key, from an event beyond the first page', async () => {
  await aws('kms', 'DisableKey', { KeyId: first })
  for (const Description of ['one', 'two', 'three']) await aws('kms', 'UpdateKeyDescription', { KeyId: first, Description })
  await aws('kms', 'DisconnectCustomKeyStore', { CustomKeyStoreId: store })
  await open(`keys/${first}`)
  await page.getByText('The key will then be Disabled.').waitFor()
})
