// Custom key stores: their page shows faults at their place, and leads to the repair. `keyward drill` causes the faults.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { after, before, describe, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { look } from './look.js'
import { followRepair, leave } from './repair.js'
import { aws, data, endpoint, keyward, signedIn } from './setup.js'

const [{ CustomKeyStoreId: store }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
/** @type {import('playwright-core').Page} */
let page

/** The link of the picture with a title. @param {string} title */
const link = title => page.getByRole('region', { name: 'Request path' }).getByRole('listitem').filter({ has: page.getByRole('heading', { name: title, exact: true }) })

/** connection waits for the connection state beside the title. @param {string} state */
const connection = state => page.getByRole('main').getByText(state, { exact: true }).first().waitFor()

const clusterOfStore = async () => (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores[0].CloudHsmClusterId

/** choose selects a key store action. @param {string} action */
async function choose(action) {
  await page.getByRole('button', { name: 'Key store actions' }).click()
  await page.getByRole('menuitem', { name: action, exact: true }).click()
}

/** press presses the button of the open dialog. @param {string} name */
const press = name => page.getByRole('dialog').getByRole('button', { name, exact: true }).click()

describe('custom key stores', () => {
  before(async () => { page = await signedIn(`key-stores/${store}`) })
  after(() => page.context().close())

  test('a healthy store', async () => {
    await connection('Connected')
    for (const title of ['Key store', 'Cluster', 'Network', 'HSMs', 'kmsuser', 'KMS keys']) await link(title).getByText('Healthy', { exact: true }).waitFor()
    await link('HSMs').getByText('2 active in 2 zones').waitFor()
    const began = performance.now()
    await page.getByRole('button', { name: 'Generate random bytes in the HSMs' }).click()
    const [, duration] = /, in (\d+) ms/.exec(await page.getByRole('status').filter({ hasText: 'The HSMs responded' }).innerText()) ?? []
    assert.ok(Number(duration) <= performance.now() - began, `${duration} ms`)
  })

  test('what is known shows while the store is examined', async () => {
    let finish = () => {}
    const examined = new Promise(resolve => { finish = () => resolve(undefined) })
    await page.route(`${endpoint}/`, async route => {
      if (route.request().headers()['x-amz-target']?.endsWith('DiagnoseKeyStore')) await examined
      await route.continue()
    })
    await page.reload()
    await page.getByText('Checking the key store').waitFor()
    await connection('Connected')
    await page.getByText('This key store has no KMS keys yet.').waitFor()
    finish()
    await link('HSMs').getByText('Healthy', { exact: true }).waitFor()
    await page.unroute(`${endpoint}/`)
  })

  test('nothing stays healthy once the server stops responding', async () => {
    await page.route(`${endpoint}/`, route => {
      const fails = /GenerateRandom|DiagnoseKeyStore/.test(route.request().headers()['x-amz-target'] ?? '')
      return fails ? route.fulfill({ status: 500, json: { __type: 'InternalFailure', message: 'down' } }) : route.continue()
    })
    await page.getByRole('button', { name: 'Generate random bytes in the HSMs' }).click()
    await link('HSMs').getByText('Not checked', { exact: true }).waitFor()
    assert.equal(await page.getByText('healthy').count(), 0)

    await page.unroute(`${endpoint}/`)
    await page.reload()
    await link('HSMs').getByText('Healthy', { exact: true }).waitFor()
  })

  test('FAILED with INVALID_CREDENTIALS, repaired by following the page', async () => {
    keyward('drill', 'start', 'invalid-credentials')
    await connection('Failed')
    await connection('INVALID_CREDENTIALS')
    await link('kmsuser').getByText('Broken', { exact: true }).waitFor()
    for (const title of ['Cluster', 'Network', 'HSMs']) await link(title).getByText('Healthy', { exact: true }).waitFor()
    await link('KMS keys').getByText('Unavailable', { exact: true }).waitFor()
    await look(page, 'key-store-failed')

    await page.getByRole('button', { name: 'Key store actions' }).press('Enter')
    const connect = page.getByRole('menuitem', { name: 'Connect', exact: true, description: 'Disconnect it first.' })
    assert.ok(await connect.evaluate(item => item === document.activeElement))
    await page.keyboard.press('Enter')
    assert.equal(await page.getByRole('dialog').count(), 0)
    await page.keyboard.press('Escape')

    await followRepair(page, leave)
    assert.match(keyward('drill', 'check'), /Everything works again/) // it decrypts what was encrypted before
  })

  test('FAILED after its cause is gone, the page shows one command', async () => {
    keyward('drill', 'start', 'user-logged-in')
    process.kill(parseInt(readFileSync(`${data}/drill/shell.pid`, 'utf8')))
    try {
      await connection('Failed')
      await page.locator('.repair').getByText(`key-store connect ${store}`).waitFor()
      await look(page, 'key-store-reconnect')
    } finally {
      await followRepair(page)
      assert.match(keyward('drill', 'check'), /Everything works again/)
    }
  })

  test('CONNECTED, but the network is cut', async () => {
    keyward('drill', 'start', 'network-cut')
    await link('Network').getByText('Broken', { exact: true }).waitFor()
    await connection('Connected')
    await link('Key store').getByText('Broken', { exact: true }).waitFor()
    await link('HSMs').getByText('Unavailable', { exact: true }).waitFor()
    await look(page, 'key-store-network-cut')
    await followRepair(page)
    assert.match(keyward('drill', 'check'), /Everything works again/)
  })

  test('a lost HSM appears by itself, and is replaced', async () => {
    keyward('drill', 'start', 'hsm-lost')
    await link('HSMs').getByText('At risk', { exact: true }).waitFor()
    await followRepair(page)
    assert.match(keyward('drill', 'check'), /Everything works again/)
  })

  test('sessions were exhausted a moment ago', async () => {
    keyward('drill', 'start', 'sessions-exhausted')
    try {
      await link('kmsuser').getByText('At risk', { exact: true }).waitFor()
      await page.getByRole('listitem').getByText('reduce concurrent requests').waitFor()
      await look(page, 'key-store-sessions')
    } finally {
      keyward('drill', 'stop') // its clients would outlive the test
    }
    keyward('clock', 'advance', '15m')
    await link('kmsuser').getByText('Healthy', { exact: true }).waitFor()
  })

  test('the cluster that the store has left', async () => {
    const old = await clusterOfStore()
    keyward('drill', 'start', 'subnet-not-found')
    await link('Network').getByText('Broken', { exact: true }).waitFor()
    await followRepair(page)
    await page.locator('.tidy').getByRole('link', { name: old }).click()
    await page.getByRole('button', { name: 'Use in ExampleKeyStore' }).waitFor()
    await page.getByText(`keyward key-store move ${store} --cluster ${old}`).waitFor()
    assert.equal(await page.getByText('Create the crypto user').count(), 0)
    await look(page, 'cluster-left')

    await page.goBack()
    const tidy = page.getByRole('button', { name: 'Delete HSMs' })
    await tidy.waitFor()
    await look(page, 'key-store-tidy')
    await tidy.click()
    await press('Delete HSMs')
    await page.getByRole('heading', { name: 'Clean up' }).waitFor({ state: 'detached' })
    while ((await aws('cloudhsmv2', 'DescribeClusters', { Filters: { clusterIds: [old] } })).Clusters[0].Hsms.length) await pause(100)
    await aws('cloudhsmv2', 'DeleteCluster', { ClusterId: old })
    assert.match(keyward('drill', 'check'), /Everything works again/)
  })

  test('recover from a backup', async () => {
    keyward('drill', 'start', 'cluster-deleted')
    await link('Cluster').getByText('Broken', { exact: true }).waitFor()
    const clusters = async () => (await aws('cloudhsmv2', 'DescribeClusters', {})).Clusters.filter(({ State }) => !State.startsWith('DELETE')).length
    const before = await clusters()
    await followRepair(page, leave)
    assert.equal(await clusters(), before + 1)
    assert.match(keyward('cloudhsm-cli', 'user', 'list', '--cluster-id', await clusterOfStore()), /kmsuser/)
    assert.match(keyward('drill', 'check'), /Everything works again/)
  })

  test('disconnect and connect, with the keyboard alone', async () => {
    await page.getByRole('button', { name: 'Key store actions' }).focus()
    for (const key of ['Enter', 'ArrowDown', 'Enter']) await page.keyboard.press(key)
    const dialog = page.getByRole('dialog', { name: 'Disconnect ExampleKeyStore?' })
    await dialog.getByText('1 KMS key becomes unavailable until you reconnect the key store.').waitFor()
    const command = dialog.getByText(`aws kms disconnect-custom-key-store --custom-key-store-id ${store}`)
    assert.ok(await command.isHidden(), 'the command is not folded away')
    await dialog.getByText('Show the command').press('Enter')
    await command.waitFor()
    await dialog.getByRole('button', { name: 'Disconnect', exact: true, disabled: false }).waitFor()
    await dialog.getByRole('button', { name: 'Cancel' }).focus()
    await page.keyboard.press('Tab')
    await page.keyboard.press('Enter')
    await connection('Disconnected')
    await link('Key store').getByText('Disconnected', { exact: true }).waitFor()
    assert.ok(await page.getByRole('button', { name: 'Key store actions' }).evaluate(button => button === document.activeElement))
    await page.getByRole('cell', { name: 'Unavailable' }).waitFor()

    await page.keyboard.press('Enter')
    // The picture may show the new state before the menu knows it.
    await page.getByRole('menuitem', { name: 'Connect', exact: true }).and(page.locator(':focus:not([aria-disabled])')).waitFor()
    await page.keyboard.press('Enter')
    await page.getByRole('dialog', { name: 'Connect ExampleKeyStore?' }).getByRole('button', { name: 'Connect', exact: true }).press('Enter')
    await connection('Connected')
    await page.getByRole('cell', { name: 'Enabled' }).waitFor()
  })

  test('edit', async () => {
    const name = '<img src=x onerror="document.title=1"> & \'Co\''
    await choose('Edit')
    const dialog = page.getByRole('dialog')
    for (const label of ['CloudHSM cluster ID', 'kmsuser password']) {
      assert.equal(await dialog.getByLabel(label).isEditable().catch(() => false), false)
    }
    assert.equal(await dialog.getByText('Disconnect the key store to change this.').count(), 2)
    await dialog.getByLabel('Custom key store name').fill(name)
    await press('Save')
    await page.getByRole('heading', { name, exact: true }).waitFor()
    const notice = page.getByText('was changed: name.')
    await notice.waitFor()
    assert.equal(await page.locator('img').count(), 0)
    await page.getByRole('link', { name: 'Settings' }).click()
    await page.getByText('BEGIN CERTIFICATE').waitFor()
    await notice.waitFor()
    await page.getByRole('link', { name: 'Clusters' }).click()
    await notice.waitFor({ state: 'detached' })
    for (const title of ['Settings', 'KMS keys']) {
      await page.goBack()
      await page.locator('[aria-current=page]', { hasText: title }).waitFor()
    }
    await choose('Edit')
    await dialog.getByLabel('Custom key store name').fill('ExampleKeyStore\u00a0')
    await press('Save')
    await page.getByRole('heading', { name: 'ExampleKeyStore', exact: true }).waitFor()
  })

  test('delete, and create again', async () => {
    await choose('Disconnect')
    await press('Disconnect')
    await connection('Disconnected')
    await choose('Delete')
    await page.getByText('Key stores with KMS keys cannot be deleted.').waitFor()
    await page.keyboard.press('Escape')

    const { Keys } = await aws('kms', 'ListKeys', {})
    for (const { KeyId } of Keys) await aws('kms', 'ScheduleKeyDeletion', { KeyId, PendingWindowInDays: 7 })
    await page.getByRole('cell', { name: 'Pending deletion' }).waitFor()
    keyward('clock', 'advance', '8d')
    await page.getByText('This key store has no KMS keys yet.').waitFor()
    await page.getByRole('region', { name: 'History' }).getByText('8 days ago').first().waitFor()

    await choose('Delete')
    await page.getByLabel('Type ExampleKeyStore to confirm').fill('ExampleKeyStore')
    await press('Delete')
    await page.getByText('ExampleKeyStore was deleted.').waitFor()
    const { Clusters: [{ ClusterId, State }] } = await aws('cloudhsmv2', 'DescribeClusters', {})
    assert.equal(State, 'ACTIVE')

    await page.getByRole('link', { name: 'Create key store' }).first().click()
    await page.getByLabel('Custom key store name').fill('Second store')
    await page.getByLabel('CloudHSM cluster').locator('option:checked', { hasText: ClusterId }).waitFor({ state: 'attached' })
    await page.getByLabel('kmsuser password').fill('verySecret1')
    const stranger = `${data}/stranger.crt`
    execFileSync('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-subj', '/CN=x', '-keyout', '/dev/null', '-out', stranger], { stdio: 'ignore' })
    await page.getByLabel('Trust anchor certificate').setInputFiles(stranger)
    await page.getByRole('button', { name: 'Create', exact: true }).click()
    await page.getByText('IncorrectTrustAnchorException').waitFor()
    assert.equal(await page.getByLabel('Trust anchor certificate').getAttribute('aria-invalid'), 'true')
    assert.equal(await page.getByLabel('Custom key store name').inputValue(), 'Second store')
    assert.match(await page.locator('pre').textContent() ?? '', /--trust-anchor-certificate file:\/\/stranger.crt --key-store-password="\$SECRET"$/)

    const saved = Buffer.from('\ufeff' + readFileSync(`${data}/ExampleKeyStore/customerCA.crt`, 'utf8'), 'utf16le') // by Windows' Notepad
    await page.getByLabel('Trust anchor certificate').setInputFiles({ name: 'customerCA.crt', mimeType: '', buffer: saved })
    await page.getByRole('button', { name: 'Create', exact: true }).click()
    await page.getByText('Second store was created.').waitFor()
    await connection('Disconnected')
    await page.locator('.repair').getByRole('button', { name: 'Connect' }).waitFor()
  })
})
