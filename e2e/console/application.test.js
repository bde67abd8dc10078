// "Give an application a key". The AWS CLI is the application, with only the lines that the page shows.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { after, test } from 'node:test'
import { examine } from './examine.js'
import { keyboardOf } from './keyboard.js'
import { look } from './look.js'
import { aws, callIn, createKey, endpoint, signedIn } from './setup.js'

const page = await signedIn()
const { open, press, follow, tick, confirm } = keyboardOf(page)
const folder = mkdtempSync(`${tmpdir()}/keyward-application-`)
after(() => rmSync(folder, { recursive: true }))

/** policyFor returns a key policy that allows everything. @param {string} AWS the principal */
const policyFor = AWS => JSON.stringify({ Version: '2012-10-17', Statement: { Effect: 'Allow', Principal: { AWS }, Action: 'kms:*', Resource: '*' } })
const everybodys = await createKey({ Policy: policyFor('*') })

/** shown returns the lines of the page that contain a text. @param {string} text */
const shown = text => page.locator('pre').filter({ hasText: text }).innerText()

/** samples returns the commands with which the page lets the application try its key. */
const samples = async () => (await page.locator('pre').filter({ hasText: 'aws kms' }).allInnerTexts()).join('\n')

/** run returns what a script prints, with the errors. It has none of the administrator's credentials. @param {string} script @param {string} [config] */
function run(script, config = '') {
  writeFileSync(`${folder}/config`, config)
  const env = { PATH: process.env.PATH, AWS_ENDPOINT_URL: endpoint, AWS_CONFIG_FILE: `${folder}/config`, HOME: folder, AWS_EC2_METADATA_DISABLED: 'true' }
  const { stdout, stderr } = spawnSync('bash', ['-c', script], { encoding: 'utf8', env, cwd: folder })
  return stdout + stderr
}

/** @param {string} key */
const encrypt = key => `aws kms encrypt --key-id ${key} --plaintext c2VjcmV0 --query EncryptionAlgorithm --output text`

test('a new key and a user, although an answer and the page get lost', async () => {
  await follow('Give an application a key')
  await page.getByLabel('Alias').fill('shop')
  await press('Create key')
  await page.getByText('Step 2 of 2').waitFor()
  await page.route('**/', async (route, request) => {
    if (!request.postData()?.startsWith('Action=CreateUser')) return route.continue()
    await route.fetch()
    await route.abort()
  })
  await press('Create user')
  await page.getByText('keyward is not responding.').waitFor()
  await page.unrouteAll({ behavior: 'wait' })
  await page.reload()
  await page.getByText('The user shop was already created for this key').waitFor()
  await page.getByRole('button', { name: 'Continue', description: 'Choose the permissions first.' }).waitFor()
  await tick('encrypt and decrypt', 'radio')
  await press('Continue')
  await page.getByText('shop can use this key').waitFor()
  await look(page, 'application-user')

  const lines = await shown('export')
  assert.equal(run(`${lines}\n${await samples()}`), 'Hello\n')
  assert.match(run(`${lines}\n${encrypt('alias/shop')}\n${encrypt(everybodys)}`), /^SYMMETRIC_DEFAULT\n.*AccessDeniedException.*explicit deny/s)
  assert.match(run(`${lines}\naws kms disable-key --key-id ${page.url().split('/').pop()}`), /AccessDeniedException.*explicit deny/)
  const Statement = { Effect: 'Allow', Action: 'sts:AssumeRole', Principal: { AWS: '*' } }
  const { Role } = await callIn(page, 'iam', 'CreateRole', { RoleName: 'everybodys', AssumeRolePolicyDocument: JSON.stringify({ Version: '2012-10-17', Statement }) })
  assert.match(run(`${lines}\naws sts assume-role --role-arn ${Role.Arn} --role-session-name shop --query AssumedRoleUser.Arn`), /AccessDenied/)
  const profile = await shown('[profile shop]')
  assert.ok(profile.includes(`\nendpoint_url = ${endpoint}\n`))
  assert.equal(run(`${encrypt('alias/shop')} --profile shop`, profile), 'SYMMETRIC_DEFAULT\n')
})

test('a role, for a signing key whose policy does not delegate to IAM', async () => {
  const role = `releases-${Date.now()}` // the AWS CLI keeps sessions by the role's ARN, also those of earlier installations
  const key = await createKey({ KeyUsage: 'SIGN_VERIFY', KeySpec: 'ECC_NIST_P256', Policy: policyFor('arn:aws:iam::111122223333:user/admin') })
  await callIn(page, 'iam', 'CreateUser', { UserName: 'server' })
  const { AccessKey } = await callIn(page, 'iam', 'CreateAccessKey', { UserName: 'server' })
  await open('application')
  await follow(key)
  await page.getByText('Sign, Verify, GetPublicKey, DescribeKey').waitFor()
  await page.getByLabel('Application name').fill('Server') // which the wizard did not create
  await page.getByText('Another user has this name.').waitFor()
  await page.getByLabel('Application name').fill(role)
  await tick('a role', 'radio')
  await page.getByLabel('Who may assume the role').selectOption({ label: 'user/server' })
  await press('Create role')
  await page.getByText(`The key policy does not let ${role} use the key`).waitFor()
  await look(page, 'application-role')

  const config = `[default]\naws_access_key_id = ${AccessKey.AccessKeyId}\naws_secret_access_key = ${AccessKey.SecretAccessKey}\n${await shown(`[profile ${role}]`)}`
  const sign = `${await shown('export')}\naws kms sign --key-id ${key} --message c2VjcmV0 --signing-algorithm ECDSA_SHA_256 --query SigningAlgorithm --output text`
  assert.match(run(sign, config), /AccessDeniedException.*assumed-role\/releases/)
  await press('Create grant')
  await confirm('Create grant')
  await page.getByText(`${role} can use this key`).waitFor()
  assert.match(run(`${sign}\n${encrypt(everybodys)}`, config), /^ECDSA_SHA_256\n.*AccessDeniedException/s)
  assert.equal((await aws('kms', 'ListGrants', { KeyId: key })).Grants.length, 1)
})

/** give creates a user with a use of a key, and returns the lines and the samples that the page shows. @param {string} key @param {string} name @param {string} use */
async function give(key, name, use) {
  await open('nothing')
  await page.getByText('There is no such page').waitFor()
  await open(`application/${key}`)
  await page.getByLabel('Application name').fill(name)
  await tick(use, 'radio')
  await press('Create user')
  await page.getByText(new RegExp(`^${name} can .+ this key$`)).waitFor()
  return { lines: await shown('export'), samples: await samples() }
}

/** A kind of key, a use that makes something, a use that reads it, and what the latter prints. @type {[AWS.Input<'kms', 'CreateKey'>, string, string, string][]} */
const halves = [
  [{ KeySpec: 'SYMMETRIC_DEFAULT' }, 'encrypt only', 'decrypt only', 'Hello\n'],
  [{ KeySpec: 'RSA_2048', KeyUsage: 'ENCRYPT_DECRYPT' }, 'encrypt only', 'decrypt only', 'Hello\n'],
  [{ KeySpec: 'ECC_NIST_P256', KeyUsage: 'SIGN_VERIFY' }, 'sign only', 'verify only', 'True\n'],
  [{ KeySpec: 'HMAC_256', KeyUsage: 'GENERATE_VERIFY_MAC' }, 'generate and verify MACs', 'verify MACs only', 'True\n'],
]

for (const [kind, making, reading, result] of halves) {
  test(`${kind.KeySpec}: "${making}" and "${reading}", although the key policy allows everything`, async () => {
    const key = await createKey({ ...kind, Policy: policyFor('*') })
    const writer = await give(key, `writer-${kind.KeySpec}`, making)
    const reader = await give(key, `reader-${kind.KeySpec}`, reading)
    if (kind.KeySpec === 'SYMMETRIC_DEFAULT') await look(page, 'application-decrypt-only')
    const denied = /^\s*An error occurred \(AccessDeniedException\).*explicit deny/
    assert.equal(run(`${writer.lines}\n${writer.samples}`), making.endsWith('only') ? '' : result)
    assert.equal(run(`${reader.lines}\n${reader.samples}`), result)
    if (making.endsWith('only')) assert.match(run(`${writer.lines}\n${reader.samples}`), denied)
    assert.match(run(`${reader.lines}\n${writer.samples.split(' | ')[0]}`), denied)
    if (kind.KeySpec !== 'SYMMETRIC_DEFAULT') return
    const dataKey = `aws kms generate-data-key --key-id ${key} --key-spec AES_256 --query KeyId --output text`
    assert.match(run(`${writer.lines}\n${dataKey}`), /^arn:/)
    assert.match(run(`${reader.lines}\n${dataKey}`), denied)
  })
}

test('pages', async t => {
  const { KeyId } = (await aws('kms', 'DescribeKey', { KeyId: 'alias/shop' })).KeyMetadata
  await examine(t, [
    { name: 'application-key', address: 'application', text: everybodys },
    { name: 'application-again', address: `application/${KeyId}`, text: 'already created', open: page => page.getByText('Show the commands').click() },
    {
      name: 'application-identity', address: `application/${everybodys}`, text: 'Allowed actions',
      open: async page => {
        await page.getByLabel('Application name').fill('billing')
        for (const name of ['encrypt only', 'a role']) await page.getByRole('radio', { name }).check()
        await page.getByLabel('Who may assume the role').selectOption({ label: 'user/server' })
      },
    },
  ], page)
})
