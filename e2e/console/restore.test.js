// Lost key material returns with a button, on the page of the key store and on that of the key.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import { keyboardOf } from './keyboard.js'
import { look } from './look.js'
import { restoreMaterial } from './repair.js'
import { aws, callIn, createKey, data, signedIn } from './setup.js'

const [{ CustomKeyStoreId, CloudHsmClusterId }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
const page = await signedIn(`key-stores/${CustomKeyStoreId}`)
const { open, press, dialog } = keyboardOf(page)

/** newKey creates a key in the key store, and encrypts its name with it. @param {string} name */
async function newKey(name) {
  const id = await createKey({ Origin: 'AWS_CLOUDHSM', CustomKeyStoreId })
  await aws('kms', 'CreateAlias', { AliasName: `alias/${name}`, TargetKeyId: id })
  const { CiphertextBlob, KeyId: arn } = await aws('kms', 'Encrypt', { KeyId: id, Plaintext: Buffer.from(name) })
  return { id, arn, decrypt: async () => Buffer.from((await aws('kms', 'Decrypt', { CiphertextBlob })).Plaintext).toString() }
}

/** deleteMaterial deletes the material of keys as AWS's guide describes. @param {{ arn: string }[]} keys */
async function deleteMaterial(keys) {
  await aws('kms', 'DisconnectCustomKeyStore', { CustomKeyStoreId })
  await page.getByRole('main').locator('header').getByText('Disconnected', { exact: true }).waitFor()
  execFileSync('bash', ['-ec', `export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat ExampleKeyStore/admin-password)
    keyward cloudhsm-cli user change-password --username kmsuser --role crypto-user --password password1
    keyward cloudhsm-cli interactive`], {
    cwd: data, stdio: 'pipe', input: ['login --username kmsuser --role crypto-user', 'password1', ...keys.map(key => `key delete --filter attr.label=${key.arn}`), 'logout'].join('\n'),
  })
  await aws('kms', 'UpdateCustomKeyStore', { CustomKeyStoreId, KeyStorePassword: 'password1' })
  await aws('kms', 'ConnectCustomKeyStore', { CustomKeyStoreId })
}

/** onRestore handles the calls of RestoreKeys. @param {(route: import('playwright-core').Route) => Promise<void>} handle */
async function onRestore(handle) {
  await page.unrouteAll({ behavior: 'wait' })
  await page.route('**/', (route, request) => (request.headers()['x-amz-target']?.endsWith('.RestoreKeys') ? handle(route) : route.continue()))
}

const [cards, mail] = [await newKey('cards'), await newKey('mail')]
const orders = /** @type {(typeof cards)[]} */ ([])
while (orders.length < 51) orders.push(await newKey(`orders-${orders.length}`)) // one more than a call restores
await callIn(page, 'keyward', 'BackUpClusters', {})
await deleteMaterial([cards, mail, ...orders])
await page.locator('.finding > p').getByText('The HSMs are missing the key material for 53 KMS keys').waitFor()

test('the page of a key restores only that key, after a wrong password', async () => {
  await open(`keys/${cards.id}`)
  await page.getByRole('button', { name: 'Restore key material' }).waitFor()
  await look(page, 'key-lost')
  await press('Restore key material')
  await dialog().getByLabel('Password').and(page.locator(':focus')).waitFor() // a password in the name's field would reach the audit trail
  await restoreMaterial(page, 'notThePassword')
  await dialog().getByText(`Cannot log in to cluster ${CloudHsmClusterId} as admin: incorrect admin user name or password`).waitFor()
  await assert.rejects(cards.decrypt())
  await restoreMaterial(page)
  await page.getByRole('status').filter({ hasText: 'Key material restored for 1 KMS key' }).getByText('Enabled').waitFor()
  assert.equal(await cards.decrypt(), 'cards')
  await assert.rejects(mail.decrypt())
  await look(page, 'key-restored')
})

test('a lost answer is no success', async () => {
  await onRestore(async route => {
    await route.fetch()
    await route.fulfill({ status: 504, body: '<h1>Gateway Time-out</h1>' })
  })
  await open(`keys/${mail.id}`)
  await page.getByRole('heading', { name: 'alias/mail' }).waitFor()
  await press('Restore key material')
  await restoreMaterial(page)
  await dialog().getByText('The result is unknown').waitFor()
  await dialog().getByText('The HSMs now have key material for this KMS key.').waitFor()
  assert.equal(await page.getByText('Key material restored for').count(), 0)
  assert.equal(await mail.decrypt(), 'mail')
  await press('Cancel', dialog())
})

test('the page of the key store waits for a slow answer, also behind a hidden dialog', async () => {
  const gate = new EventTarget()
  const opened = once(gate, 'open')
  let calls = 0
  await onRestore(async route => {
    const response = await route.fetch({ timeout: 0 })
    if (++calls === 2) await opened
    await route.fulfill({ response })
  })
  await open(`key-stores/${CustomKeyStoreId}`)
  await page.locator('.finding > p').getByText('The HSMs are missing the key material for 51 KMS keys').waitFor()
  await look(page, 'key-store-lost')
  await press('Restore key material')
  await dialog().getByText(/Key material found in backup-/).first().waitFor()
  await look(page, 'key-store-restore')
  await restoreMaterial(page)
  await page.locator('.finding > p').getByText('The HSMs are missing the key material').waitFor({ state: 'detached' })
  await dialog().getByText('Restoring: 50 of 51 done').waitFor()
  await look(page, 'key-store-restoring')
  await press('Hide', dialog())
  await dialog().waitFor({ state: 'detached' })
  gate.dispatchEvent(new Event('open'))
  await page.getByRole('status').filter({ hasText: 'Key material restored for 51 KMS keys' }).getByText(/Restored from backup-/).first().waitFor()
  for (const [n, key] of orders.entries()) assert.equal(await key.decrypt(), `orders-${n}`)
})
