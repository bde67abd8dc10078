// An external key store from its creation to its deletion. console_test.go has started its proxy.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { look } from './look.js'
import { aws, keyward, region, signedIn, start } from './setup.js'

const folder = String(process.env.KEYWARD_PROXY)
const proxy = (/** @type {string[]} */ ...args) => keyward('xks-proxy', ...args, '--data', folder)
const credential = () => JSON.parse(readFileSync(`${folder}/key-store.json`, 'utf8')).XksProxyAuthenticationCredential

const page = await signedIn('key-stores/create')
const main = page.getByRole('main')
const see = (/** @type {string} */ text) => main.getByText(text).first().waitFor()
const open = (/** @type {string} */ address) => page.goto(`${start}#/${region}/${address}`)
const press = (/** @type {string} */ name) => main.getByRole('button', { name, exact: true }).click()
const confirm = (/** @type {string} */ name) => page.getByRole('dialog').getByRole('button', { name, exact: true }).click()

/** @param {string} action */
async function choose(action) {
  await press('Key store actions')
  await page.getByRole('menuitem', { name: action, exact: true }).click()
}

/** hidesSecret fails if the page shows the proxy's newest secret, or the browser keeps it. */
async function hidesSecret() {
  const kept = await page.evaluate(() => JSON.stringify([document.documentElement.outerHTML, location.href, history.state, { ...sessionStorage }, { ...localStorage }]))
  assert.ok(!kept.includes(credential().RawSecretAccessKey))
}

let store = ''

test('create a store from the proxy\'s file, and connect it', async () => {
  await page.getByRole('link', { name: 'External', exact: true }).click()
  const file = page.getByLabel('Proxy configuration file')
  await file.setInputFiles({ name: 'other.json', mimeType: 'application/json', buffer: Buffer.from('null') })
  await see('This is not a proxy configuration file')
  await file.setInputFiles(`${folder}/key-store.json`)
  await main.getByText('Show the command').click()
  await see(credential().AccessKeyId)
  await page.getByLabel('Custom key store name').fill('Payroll')
  await hidesSecret()
  await look(page, 'external-create')
  await press('Create')
  await see('Payroll was created.')
  store = (await aws('kms', 'DescribeCustomKeyStores', { CustomKeyStoreName: 'Payroll' })).CustomKeyStores[0].CustomKeyStoreId
  await press('Connect')
  await see('https://xks.test is responding')
  await open(`key-stores/${store}/settings`)
  await see(credential().AccessKeyId)
  await hidesSecret()
  await look(page, 'external-store')
})

test('change the credential while the store is connected', async () => {
  proxy('credential', 'add')
  await main.getByText('Connected', { exact: true }).first().waitFor() // the dialog keeps the state that it opens with
  await choose('Edit')
  const file = page.getByLabel('Proxy configuration file')
  const fileWith = (/** @type {object} */ members) => ({
    name: 'other.json', mimeType: 'application/json', buffer: Buffer.from(JSON.stringify({ XksProxyAuthenticationCredential: credential(), ...members })),
  })
  await file.setInputFiles(fileWith({ XksProxyUriEndpoint: 'https://other.test', XksProxyUriPath: '/kms/xks/v1' }))
  await see('This file specifies a different endpoint')
  assert.equal(await page.getByLabel('Proxy URI endpoint').inputValue(), 'https://xks.test')
  const path = await page.getByLabel('Proxy URI path').inputValue()
  await file.setInputFiles(fileWith({ XksProxyUriPath: '/other/kms/xks/v1' }))
  await see('must serve the same keys')
  await look(page, 'external-move')
  await page.getByLabel('Proxy URI path').fill(path)
  await file.setInputFiles(`${folder}/credential.json`)
  await page.getByText('must serve the same keys').waitFor({ state: 'detached' })
  await page.getByLabel('access key ID').first().fill(credential().AccessKeyId)
  await page.getByLabel('secret access key').fill(credential().RawSecretAccessKey)
  assert.equal(await page.getByText('This is not a proxy configuration file').count(), 0)
  await hidesSecret()
  await look(page, 'external-edit')
  await confirm('Save')
  await see('Payroll was changed.')
  await see(credential().AccessKeyId)
})

test('both types are listed', async () => {
  await open('key-stores')
  await see('https://xks.test')
  await look(page, 'external-list')
  await open('')
  await main.getByRole('group', { name: 'External key stores' }).getByText('Healthy').nth(3).waitFor()
  const places = await main.getByRole('columnheader', { name: /^(Key store|KMS keys)$/ }).evaluateAll(all => all.map(one => Math.round(one.getBoundingClientRect().x)))
  assert.deepEqual(places.slice(2), places.slice(0, 2), 'the columns of the two tables are not aligned')
  await look(page, 'external-overview')
})

test('a failed connection leads to its repair', async () => {
  await open(`key-stores/${store}/commands`)
  await see('Everything is healthy')
  proxy('disable')
  await press('Check the proxy again')
  await see('The proxy is disabled')
  await choose('Disconnect')
  await see('Disconnecting does not fix proxy problems')
  await look(page, 'external-disconnect')
  await confirm('Disconnect')
  await press('Connect')
  await see('The proxy is unreachable')
  await see('XKS_PROXY_NOT_REACHABLE')
  await look(page, 'external-failed')
  await press('Disconnect')
  proxy('enable')
  await press('Connect')
  await see('Everything is healthy')
})

test('create a key, which prevents the deletion of the store', async () => {
  await open(`key-stores/${store}/keys`)
  await press('Create a KMS key in this key store')
  await press('Next')
  await page.getByLabel('External key ID').fill('payroll')
  await main.getByRole('radio').first().waitFor()
  assert.equal(await main.getByRole('radio').count(), 1) // not the store with a cluster
  await look(page, 'external-key-wizard')
  await press('Next')
  await page.getByLabel('Alias', { exact: true }).fill('payroll')
  for (let step = 0; step < 4; step++) await press('Next')
  await press('Finish')
  await see('payroll was created.')
  const { KeyMetadata: key } = await aws('kms', 'DescribeKey', { KeyId: 'alias/payroll' })
  assert.equal(key.XksKeyConfiguration.Id, 'payroll')
  await open(`keys/${key.KeyId}/cryptography`)
  await see('External key ID')
  await see('Connected')
  await look(page, 'external-key')

  await open(`key-stores/${store}`)
  await choose('Disconnect')
  await confirm('Disconnect')
  await see('The key store was disconnected')
  await choose('Delete')
  await see('Key stores with KMS keys cannot be deleted')
  await aws('kms', 'ScheduleKeyDeletion', { KeyId: key.KeyId, PendingWindowInDays: 7 })
  keyward('clock', 'advance', '8d')
  await page.getByText('Key stores with KMS keys cannot be deleted').waitFor({ state: 'detached' })
  await see('The proxy and the external keys are not deleted, but the external keys alone cannot decrypt')
  await page.getByLabel('Type Payroll to confirm').fill('Payroll')
  await confirm('Delete')
  await see('Payroll was deleted.')
})
