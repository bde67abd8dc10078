// The overview of an installation with several accounts and Regions.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { look } from './look.js'
import { callIn, clientOf, createKey, data, newContext, region, signedIn } from './setup.js'

const abroad = 'eu-west-1'
const operator = await signedIn()

/** @param {string} AccountId @param {string} AccountName */
async function createTeam(AccountId, AccountName) {
  const { AccessKeyId, SecretAccessKey } = (await callIn(operator, 'keyward', 'CreateAccount', { AccountId, AccountName })).AccessKey
  const client = await clientOf(AccessKeyId, SecretAccessKey)
  const env = { ...process.env, AWS_ACCESS_KEY_ID: AccessKeyId, AWS_SECRET_ACCESS_KEY: SecretAccessKey }
  return {
    /** @param {any} name @param {any} input @returns {Promise<any>} */
    kms: (name, input, where = region) => client.call({ service: 'kms', name, input }, where),
    keyward: (/** @type {string[]} */ ...args) => execFileSync('keyward', args, { env, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).trim(),
  }
}

const search = await createTeam('444455556666', '<b>Search</b>')
const billing = await createTeam('777788889999', 'Billing')
await createKey()
await billing.kms('CreateKey', {})
await billing.kms('CreateKey', {}, abroad)
search.keyward('admin', 'create-key-store', 'Index', '--to', `${data}/index`)

/** @param {import('playwright-core').Page} page @param {string} name */
const section = (page, name) => page.getByRole('region', { name, exact: true })

/** @param {import('playwright-core').Page} page */
const rowsOf = page => section(page, 'Accounts and Regions').getByRole('row').filter({ hasText: /\d{12}/ })

test("the operator sees another team's outage", async () => {
  const page = await signedIn('')
  await section(page, 'Health').getByRole('heading', { name: 'This account and Region are healthy' }).waitFor()
  assert.equal(await rowsOf(page).count(), 4)
  await look(page, 'overview-scopes')

  const [{ CustomKeyStoreId }] = (await search.kms('DescribeCustomKeyStores', {})).CustomKeyStores
  await assert.rejects(billing.kms('Encrypt', { KeyId: 'alias/gone', Plaintext: new Uint8Array(1) }, abroad))
  await search.kms('DisconnectCustomKeyStore', { CustomKeyStoreId })

  await rowsOf(page).filter({ hasText: '<b>Search</b>' }).getByText('1 unusable key store').waitFor()
  await rowsOf(page).filter({ hasText: abroad }).getByText('1 failed call').waitFor()
  await section(page, 'Health').getByText(`keyward doctor --account 444455556666 --region ${region}`).waitFor()
  await look(page, 'overview-scopes-failing')

  await page.route('**/', (route, request) => (request.headers()['x-amz-target']?.endsWith('.ListScopes')
    ? route.fulfill({ status: 400, json: { __type: 'UnknownOperationException' } }) : route.continue()))
  await page.reload()
  await section(page, 'Health').getByRole('heading', { name: 'This account and Region are healthy' }).waitFor()
  await page.context().close()
})

test('a team sees only its own Regions', async () => {
  const page = await (await newContext()).newPage()
  await page.goto(billing.keyward('console'))
  await section(page, 'Health').getByRole('link', { name: abroad }).waitFor()
  assert.equal(await rowsOf(page).count(), 2)
  assert.doesNotMatch(await page.getByRole('main').innerText(), /444455556666|111122223333|Search|Index/)
  await look(page, 'overview-scopes-team')

  await rowsOf(page).getByRole('link', { name: abroad }).click()
  await rowsOf(page).getByRole('link', { name: region }).waitFor()
  await page.context().close()
})
