// What dialogs and the overview state is true when they state it.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { keyboardOf } from './keyboard.js'
import { look } from './look.js'
import { callIn, callsOf, clientOf, data, newContext, region, signedIn } from './setup.js'

/** @typedef {import('playwright-core').Page} Page */

const operator = await signedIn()
const account = '444455556666'
const { AccessKey } = await callIn(operator, 'keyward', 'CreateAccount', { AccountId: account, AccountName: 'Shop' })
const client = await clientOf(AccessKey.AccessKeyId, AccessKey.SecretAccessKey)
const env = { ...process.env, AWS_ACCESS_KEY_ID: AccessKey.AccessKeyId, AWS_SECRET_ACCESS_KEY: AccessKey.SecretAccessKey }

/** of returns a function that calls a service as the team. @param {any} service @returns {(name: any, input?: any) => Promise<any>} */
const of = service => (name, input = {}) => client.call({ service, name, input }, region)
const [kms, cloudhsm] = [of('kms'), of('cloudhsmv2')]

/** @param {string[]} args */
const keyward = (args, options = {}) => execFileSync('keyward', args, { env, encoding: 'utf8', stdio: 'pipe', ...options }).trim()

const page = await (await newContext()).newPage()
await page.goto(keyward(['console']))
await page.getByRole('heading', { name: 'Overview' }).waitFor()
const { open, choose, press, confirm, tick, dialog, section } = keyboardOf(page)
const iam = (/** @type {string} */ name, /** @type {object} */ input) => callIn(page, 'iam', name, input)

/** onCall replaces the handling of an operation's calls. @param {string} name @param {(route: import('playwright-core').Route) => unknown} handle */
const onCall = (name, handle) =>
  page.route('**/', (route, request) => (request.headers()['x-amz-target']?.endsWith(`.${name}`) ? handle(route) : route.continue()))

/** answered waits for a response to an operation. @param {Page} page @param {string} name */
const answered = (page, name) => page.waitForResponse(response => !!response.request().headers()['x-amz-target']?.endsWith(`.${name}`))

/** until repeats a check. @param {() => Promise<unknown>} check */
async function until(check) {
  for (const end = Date.now() + 60_000; !await check(); await new Promise(resolve => setTimeout(resolve, 100))) {
    assert.ok(Date.now() < end, `waited in vain for ${check}`)
  }
}

/** @param {string} name */
async function createStore(name) {
  keyward(['admin', 'create-key-store', name, '--to', `${data}/${name}`])
  const [store] = (await kms('DescribeCustomKeyStores', { CustomKeyStoreName: name })).CustomKeyStores
  return { CustomKeyStoreId: store.CustomKeyStoreId, ClusterId: store.CloudHsmClusterId }
}

/** @param {string} CustomKeyStoreId @param {string} state */
const reached = (CustomKeyStoreId, state) =>
  until(async () => (await kms('DescribeCustomKeyStores', { CustomKeyStoreId })).CustomKeyStores[0].ConnectionState === state)

/** @param {string} CustomKeyStoreId */
async function disconnect(CustomKeyStoreId) {
  await kms('DisconnectCustomKeyStore', { CustomKeyStoreId })
  await reached(CustomKeyStoreId, 'DISCONNECTED')
}

/** @param {string} ClusterId */
async function deleteHsms(ClusterId) {
  const hsms = async () => (await cloudhsm('DescribeClusters', { Filters: { clusterIds: [ClusterId] } })).Clusters[0].Hsms
  for (const { HsmId } of await hsms()) await cloudhsm('DeleteHsm', { ClusterId, HsmId })
  await until(async () => !(await hsms()).length)
}

for (const [action, submit] of [['Disable', 'Disable'], ['Schedule key deletion', 'Schedule deletion']]) {
  test(`${action} knows of a use after the page was loaded, and waits for it`, async t => {
    t.after(() => page.unrouteAll({ behavior: 'ignoreErrors' }))
    const { KeyId } = (await kms('CreateKey')).KeyMetadata
    await Promise.all([answered(page, 'GetKeyLastUsage'), open(`keys/${KeyId}`)])
    await kms('Encrypt', { KeyId, Plaintext: new Uint8Array(1) })

    let release = () => {}
    const released = new Promise(resolve => { release = () => resolve(0) })
    await onCall('GetKeyLastUsage', route => released.then(() => route.continue()))
    await choose(action)
    if (action !== 'Disable') await tick(/^Confirm/)
    await dialog().getByText('Checking key usage').waitFor()
    assert.ok(await dialog().getByRole('button', { name: submit, exact: true }).isDisabled())

    release()
    await dialog().getByText(/Last used .*Encrypt/).waitFor()
    await look(page, `facts-${submit.split(' ')[0].toLowerCase()}`)
    await confirm(submit)
  })
}

test('a dialog does not replace a failed read with an older answer', async t => {
  t.after(() => page.unrouteAll({ behavior: 'ignoreErrors' }))
  const { KeyId } = (await kms('CreateKey')).KeyMetadata
  await Promise.all([answered(page, 'GetKeyLastUsage'), open(`keys/${KeyId}`)])

  await onCall('GetKeyLastUsage', route => route.abort())
  await choose('Disable')
  await dialog().getByText('Key usage could not be checked').waitFor()
  await confirm('Disable')
})

test('an error disappears when keyward responds again', async () => {
  await onCall('ListEndings', route => route.abort())
  await open('end-dates')
  await page.reload()
  const error = page.getByText('keyward is not responding.')
  await error.waitFor()

  await page.unrouteAll({ behavior: 'wait' })
  await error.waitFor({ state: 'detached' })
})

test('a page that was opened during an outage appears after it', async () => {
  await page.route('**/{changes,roles.js}', route => route.abort())
  await page.reload()
  await page.getByText('keyward has not responded since').waitFor()
  await open('roles')
  await page.getByText('could not be loaded').waitFor()

  await page.unrouteAll({ behavior: 'wait' })
  await page.getByRole('heading', { name: /^Roles/ }).waitFor()
})

test("a team's overview makes no denied call", async () => {
  await open('')
  const calls = callsOf(page)
  await page.reload()
  await section('Customer managed keys').waitFor()
  await section('Health').and(page.locator(':not([aria-busy])')).waitFor()
  assert.deepEqual(calls.filter(name => /DescribeInstallation|OpenAccountSession/.test(name)), [])
})

test('an open page repeats a denied call only after it was allowed', async () => {
  await iam('CreateUser', { UserName: 'clerk' })
  const key = (await iam('CreateAccessKey', { UserName: 'clerk' })).AccessKey
  const link = keyward(['console'], { env: { ...env, AWS_ACCESS_KEY_ID: key.AccessKeyId, AWS_SECRET_ACCESS_KEY: key.SecretAccessKey } })
  const clerk = await (await newContext()).newPage()
  await clerk.goto(link)
  await clerk.getByRole('heading', { name: 'Overview' }).waitFor()
  await keyboardOf(clerk).open('backups')
  const denial = clerk.getByText('This needs the permission cloudhsm:DescribeBackups')
  await denial.waitFor()

  /** @param {string} Action */
  const allow = Action => iam('PutUserPolicy', {
    UserName: 'clerk', PolicyName: Action.replace(':', '-'),
    PolicyDocument: JSON.stringify({ Version: '2012-10-17', Statement: { Effect: 'Allow', Action, Resource: '*' } }),
  })
  const calls = callsOf(clerk)
  for (const [action, name] of [['iam:ListRoles', 'Roles'], ['iam:ListUsers', 'Users']]) {
    await allow(action)
    await clerk.getByRole('link', { name, exact: true }).waitFor()
  }
  await allow('cloudhsm:DescribeBackups')
  await denial.waitFor({ state: 'detached' })

  assert.equal(calls.filter(name => name.endsWith('.DescribeBackups')).length, 1)
  await clerk.context().close()
})

test('Create key store selects the cluster that the reader came from', async () => {
  const clusters = []
  for (const name of ['First', 'Second']) {
    const { CustomKeyStoreId, ClusterId } = await createStore(name)
    await disconnect(CustomKeyStoreId)
    await kms('DeleteCustomKeyStore', { CustomKeyStoreId })
    clusters.push(ClusterId)
  }

  const field = page.getByLabel('CloudHSM cluster')
  for (const id of clusters) {
    await open(`clusters/${id}`)
    await page.getByRole('link', { name: 'Create key store' }).click()
    await field.getByRole('option', { name: id }).waitFor({ state: 'attached' })
    assert.equal(await field.inputValue(), id)
  }

  await open('key-stores/create')
  await field.getByRole('option', { name: 'Choose a cluster', selected: true }).waitFor({ state: 'attached' })
  await page.getByLabel('Custom key store name').fill('Third')
  await look(page, 'facts-create-key-store')
  for (const id of clusters) await deleteHsms(id)
})

test('lost key material', async t => {
  const { CustomKeyStoreId, ClusterId } = await createStore('Orders')
  const create = async (/** @type {string} */ name) => {
    const { KeyId, Arn } = (await kms('CreateKey', { Origin: 'AWS_CLOUDHSM', CustomKeyStoreId })).KeyMetadata
    await kms('CreateAlias', { AliasName: `alias/${name}`, TargetKeyId: KeyId })
    return Arn
  }
  const cards = await create('cards')
  await create('mail')
  await callIn(operator, 'keyward', 'BackUpClusters', {})

  const row = operator.getByRole('region', { name: 'Accounts and Regions' }).getByRole('row').filter({ hasText: account })
  const doctor = () => JSON.parse(spawnSync('keyward', ['doctor', '--all', '--json'], { encoding: 'utf8' }).stdout)
    .scopes.find((/** @type {any} */ scope) => scope.account === account).status

  await t.test("the operator's overview agrees with the doctor before", async () => {
    await keyboardOf(operator).open('')
    assert.equal(doctor(), 'well')
    await row.getByText('Healthy').waitFor()
  })

  await t.test('Disconnect follows the state of the key store', async () => {
    await open(`key-stores/${CustomKeyStoreId}`)
    await choose('Disconnect', 'Key store actions')
    await dialog().getByText('2 KMS keys become unavailable').waitFor()
    await disconnect(CustomKeyStoreId)
    await dialog().getByText('no further downtime').waitFor()
    await press('Cancel', dialog())
  })

  const CLOUDHSM_PIN = `admin:${readFileSync(`${data}/Orders/admin-password`, 'utf8').trim()}`
  const cli = ['cloudhsm-cli', '--cluster-id', ClusterId]
  keyward([...cli, 'user', 'change-password', '--username', 'kmsuser', '--role', 'crypto-user', '--password', 'password1'],
    { env: { ...env, CLOUDHSM_ROLE: 'admin', CLOUDHSM_PIN } })
  keyward([...cli, 'key', 'delete', '--filter', `attr.label=${cards}`],
    { env: { ...env, CLOUDHSM_ROLE: 'crypto-user', CLOUDHSM_PIN: 'kmsuser:password1' } })
  await kms('UpdateCustomKeyStore', { CustomKeyStoreId, KeyStorePassword: 'password1' })
  await kms('ConnectCustomKeyStore', { CustomKeyStoreId })
  await reached(CustomKeyStoreId, 'CONNECTED')

  await t.test("the operator's overview agrees with the doctor afterwards", async () => {
    await until(async () => doctor() === 'broken')
    await operator.reload()
    await row.getByText('Broken').waitFor()
    await operator.getByRole('region', { name: 'Health' }).getByText('missing the key material').waitFor()
    await look(operator, 'facts-overview')
  })

  const backups = async () => (await cloudhsm('DescribeBackups', { Filters: { clusterIds: [ClusterId] } })).Backups

  /** deleteAll opens the dialog that deletes all backups of the cluster. */
  async function deleteAll() {
    await until(async () => (await backups()).every((/** @type {AWS.Backup} */ one) => one.BackupState === 'READY'))
    await open('backups')
    await page.reload()
    for (const { BackupId } of await backups()) await tick(`Select ${BackupId}`)
    await choose('Delete', 'Actions')
  }

  await t.test('Delete backups names only the keys that the HSMs lack', async () => {
    await deleteAll()
    await dialog().getByRole('link', { name: 'alias/cards' }).waitFor()
    assert.equal(await dialog().getByRole('link').count(), 1)
    await press('Cancel', dialog())
  })

  await t.test('Delete HSM names the keys that become unavailable', async () => {
    const [first, last] = (await cloudhsm('DescribeClusters', { Filters: { clusterIds: [ClusterId] } })).Clusters[0].Hsms
    await open(`clusters/${ClusterId}`)
    await cloudhsm('DeleteHsm', { ClusterId, HsmId: first.HsmId })
    await page.getByRole('checkbox', { name: `Select ${first.HsmId}` }).waitFor({ state: 'detached' })
    await tick(`Select ${last.HsmId}`)
    await press('Delete HSM')
    await dialog().getByRole('link', { name: 'alias/mail' }).waitFor()
    await look(page, 'facts-delete-hsm')
    await confirm('Delete')
    await page.getByText('This cluster has no HSMs').waitFor()
  })

  await t.test('Delete backups names all keys of a cluster without HSMs', async () => {
    await deleteAll()
    for (const name of ['alias/cards', 'alias/mail']) await dialog().getByRole('link', { name }).waitFor()
    await look(page, 'facts-delete-backups')
    await confirm('Delete')
  })

  await t.test('Delete cluster does not promise backups that are pending deletion', async () => {
    await open(`clusters/${ClusterId}`)
    await choose('Delete cluster', 'Actions')
    await dialog().getByText('All backups of this cluster are pending deletion').waitFor()
    await dialog().getByRole('link', { name: 'alias/mail' }).waitFor()
    assert.doesNotMatch(await dialog().innerText(), /kept/)
    await look(page, 'facts-delete-cluster')

    const [newest] = await backups()
    await cloudhsm('RestoreBackup', { BackupId: newest.BackupId })
    await dialog().getByText('1 backup is kept').waitFor()
    await dialog().getByRole('link', { name: 'alias/mail' }).waitFor({ state: 'detached' })
  })
})
