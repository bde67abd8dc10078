// Routine tasks that must work without a terminal: rotating an application's key, tracing a client's
// error, and updating the kmsuser password.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { keyboardOf } from './keyboard.js'
import { look } from './look.js'
import { aws, callIn, clientOf, createKey, data, endpoint, keyward, region, signedIn } from './setup.js'

const page = await signedIn()
page.on('dialog', dialog => dialog.accept()) // leaves forms that are half filled in
const { dialog, follow, open, press, section, tick } = keyboardOf(page)

const Plaintext = new Uint8Array(1)
const denied = { code: 'AccessDeniedException' }

/** With this key policy, only an application's own policy restricts it. */
const Policy = JSON.stringify({
  Version: '2012-10-17',
  Statement: { Effect: 'Allow', Principal: { AWS: '*' }, Action: 'kms:*', Resource: '*' },
})

/** @param {string} text */
const see = text => page.getByText(text).first().waitFor()

/** @param {string} address */
async function reopen(address) {
  await open('nothing')
  await see('There is no such page')
  await open(address)
}

/** @param {string} key @param {string} name */
async function openWizard(key, name) {
  await reopen(`application/${key}`)
  await page.getByLabel('Application name').fill(name)
}

/** @param {string} text */
async function search(text) {
  await reopen('nothing')
  await page.keyboard.press('ControlOrMeta+K')
  await page.getByLabel('ID, ARN, alias or name').fill(text)
  await page.keyboard.press('Enter')
}

/** kmsAs returns functions that use a key as a user. @param {string} UserName */
async function kmsAs(UserName) {
  const { AccessKey } = await callIn(page, 'iam', 'CreateAccessKey', { UserName })
  const client = await clientOf(AccessKey.AccessKeyId, AccessKey.SecretAccessKey)
  return {
    /** @param {string} KeyId */
    encrypt: KeyId => client.call({ service: 'kms', name: 'Encrypt', input: { KeyId, Plaintext } }, region),
    /** @param {string} KeyId */
    async decrypt(KeyId) {
      const { CiphertextBlob } = await aws('kms', 'Encrypt', { KeyId, Plaintext })
      return client.call({ service: 'kms', name: 'Decrypt', input: { CiphertextBlob } }, region)
    },
  }
}

test('the navigation shows the version', async () => {
  const version = keyward('version').split(' (')[0]
  await page.getByRole('navigation').getByText(version, { exact: true }).waitFor()
})

test("a client's error leads to its event", async () => {
  await callIn(page, 'iam', 'CreateUser', { UserName: 'reports' })
  const KeyId = await createKey()
  const message = await (await kmsAs('reports')).encrypt(KeyId).then(() => assert.fail('allowed'), error => error.message)
  await assert.rejects(aws('kms', 'Decrypt', { CiphertextBlob: new Uint8Array(20) }))
  await assert.rejects(aws('kms', 'DescribeKey', { KeyId: 'alias/missing' }))

  for (const text of [message, message.split(' ').at(-1)]) {
    await search(text)
    await section('Why it was denied').getByText('kms:Encrypt').waitFor()
  }
  await look(page, 'event-by-authorization-id')

  const response = page.waitForResponse(one => one.request().headers()['x-amz-target'] === 'TrentService.EnableKey')
  await callIn(page, 'kms', 'EnableKey', { KeyId })
  await search((await response).headers()['x-amzn-requestid'])
  await page.getByRole('heading', { name: 'EnableKey' }).waitFor()
})

test('the chart links to the failures that it counts, and a filter selects denials', async () => {
  await open('')
  await section('Calls by minute').getByRole('link', { name: 'Failed calls' }).click()
  await page.getByRole('heading', { name: 'Event history (2)' }).waitFor()
  await look(page, 'events-failed')

  await page.getByLabel('Show', { exact: true }).selectOption('Denied calls')
  await page.getByRole('heading', { name: 'Event history (1)' }).waitFor()
  await page.getByRole('row', { name: 'reports' }).waitFor()
})

test('an unfinished search for an ID can be continued', async () => {
  await page.route(`${endpoint}/`, (route, request) => { // a real one takes 200,000 events
    if (request.headers()['x-amz-target'] !== 'Keyward.FindEvents') return route.continue()
    return route.fulfill({ json: { Events: [], NextToken: '1', ReachedTime: 3600 } })
  })
  const id = 'a'.repeat(26)
  await search(id)
  await see('Only recent events')
  await page.unrouteAll({ behavior: 'wait' })

  await follow('Search older events')
  await see(`Authorization ID = ${id}`)
})

test('an application gets more keys, each with its own actions', async () => {
  const [first, second, third, other] = await Promise.all([1, 2, 3, 4].map(() => createKey({ Policy })))
  await aws('kms', 'CreateAlias', { AliasName: 'alias/invoices', TargetKeyId: first })
  await openWizard(first, 'billing')
  await tick('encrypt only', 'radio')
  await press('Create user')
  await see('Configure billing')

  await openWizard(second, 'Billing')
  await page.getByRole('status').getByRole('link', { name: 'alias/invoices' }).waitFor()
  await look(page, 'application-existing')
  await press('Add key to existing user')
  await see('billing can only encrypt with this key')
  await look(page, 'application-key-added')

  await openWizard(third, 'billing')
  await tick('decrypt only', 'radio')
  await press('Add key to existing user')
  await see('billing can only decrypt with this key')

  const { AccessKeyMetadata } = await callIn(page, 'iam', 'ListAccessKeys', { UserName: 'billing' })
  assert.equal(AccessKeyMetadata.length, 1)

  const { encrypt, decrypt } = await kmsAs('billing')
  await Promise.all([encrypt(first), encrypt(second), decrypt(third)])
  for (const key of [third, other]) await assert.rejects(encrypt(key), denied)
  for (const key of [first, second, other]) await assert.rejects(decrypt(key), denied)

  await openWizard(other, 'billing')
  await page.getByRole('button', { name: 'Add key', description: 'Choose the permissions first.' }).waitFor()
})

test('the wizard does not change other users or edited policies', async () => {
  const inline = { UserName: 'billing', PolicyName: 'one-key' }
  const policy = JSON.parse((await callIn(page, 'iam', 'GetUserPolicy', inline)).PolicyDocument)
  policy.Statement[0].Condition = { IpAddress: { 'aws:SourceIp': '192.0.2.0/24' } }
  await callIn(page, 'iam', 'PutUserPolicy', { ...inline, PolicyDocument: JSON.stringify(policy) })

  for (const [name, text] of [['reports', 'Another user has this name.'], ['billing', 'changed outside this wizard']]) {
    await openWizard(await createKey(), name)
    await see(text)
    await page.getByRole('button', { name: 'Create user', description: 'Choose another name first.' }).waitFor()
  }
})

test('the overview puts the deletion of a recently used key first', async () => {
  const [idle, KeyId] = [await createKey(), await createKey()]
  await aws('kms', 'CreateAlias', { AliasName: 'alias/payroll', TargetKeyId: KeyId })
  await aws('kms', 'Encrypt', { KeyId, Plaintext })
  await aws('kms', 'ScheduleKeyDeletion', { KeyId })
  await aws('kms', 'ScheduleKeyDeletion', { KeyId: idle, PendingWindowInDays: 7 })

  await reopen('')
  const items = section('Health').getByRole('listitem').filter({ hasText: 'The KMS key will be deleted' })
  await items.nth(1).waitFor()
  assert.match(await items.first().innerText(), /alias\/payroll.*was used recently/s)
  assert.doesNotMatch(await items.last().innerText(), /was used recently/)
  await look(page, 'overview-risky-deletion')
})

test('a known kmsuser password repairs the key store', async () => {
  const [{ CustomKeyStoreId }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
  const state = (/** @type {string} */ name) => page.locator('header.title').getByText(name, { exact: true }).waitFor()
  const password = 'changedByHand1'
  const admin = readFileSync(`${data}/ExampleKeyStore/admin-password`, 'utf8').trim()

  await open(`key-stores/${CustomKeyStoreId}`)
  await aws('kms', 'DisconnectCustomKeyStore', { CustomKeyStoreId })
  await state('Disconnected')
  const change = `cloudhsm-cli user change-password --username kmsuser --role crypto-user --password ${password}`
  execFileSync('keyward', change.split(' '), { env: { ...process.env, CLOUDHSM_ROLE: 'admin', CLOUDHSM_PIN: `admin:${admin}` } })
  await aws('kms', 'ConnectCustomKeyStore', { CustomKeyStoreId })
  await state('Failed')

  await see('Enter the password')
  const text = await page.locator('.repair').innerText()
  assert.match(text, /Enter the password.*key-store reset-password.*doctor --fix/s)
  assert.doesNotMatch(text, /change-password/)
  await look(page, 'key-store-password')

  await press('Enter the password')
  await dialog().getByText(`keyward key-store connect ${CustomKeyStoreId} --ask-password`).waitFor()
  await press('Disconnect', dialog())
  await dialog().getByLabel('kmsuser password', { exact: true }).fill(password)
  await look(page, 'key-store-password-dialog')
  await press('Save and connect', dialog())
  await state('Connected')
})
