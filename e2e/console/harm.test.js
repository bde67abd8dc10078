// Changes of several steps, changes that meet a colleague's, and invitations.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keyboardOf } from './keyboard.js'
import { look } from './look.js'
import { aws, callIn, clientOf, createKey, endpoint, newContext, region, signedIn } from './setup.js'

const page = await signedIn()
page.on('dialog', dialog => dialog.accept()) // leaves forms that are half filled in
const { open, press, tick, choose, confirm, section, dialog, write } = keyboardOf(page)

const iam = (/** @type {string} */ name, /** @type {object} */ input) => callIn(page, 'iam', name, input)
const account = '111122223333'
const policyOf = (/** @type {object[]} */ ...Statement) => JSON.stringify({ Version: '2012-10-17', Statement })
const allowing = (/** @type {string | string[]} */ Action) => policyOf({ Effect: 'Allow', Action, Resource: '*' })
const exists = (/** @type {string} */ UserName) => iam('GetUser', { UserName }).then(() => true, () => false)
const failure = () => page.getByRole('alert').last()

/** visit opens an address, without the form that an earlier test has left open. @param {string} address */
async function visit(address) {
  await open('nothing')
  await page.getByText('There is no such page').waitFor()
  await open(address)
}

/** failOnce drops the next request for an IAM action, or only its response. @param {string} action @param {boolean} [performed] */
async function failOnce(action, performed) {
  let pending = true
  await page.route('**/', async (route, request) => {
    if (!pending || !request.postData()?.startsWith(`Action=${action}&`)) return route.fallback()
    pending = false
    if (performed) await route.fetch()
    await route.abort()
  })
}

/** unnoticed makes a colleague's change when the open form is submitted, before any of its requests. @param {() => Promise<unknown>} change */
const unnoticed = async change => {
  await page.exposeFunction(`change${++changes}`, change)
  await page.evaluate(name => {
    document.querySelector('form:has(footer)')?.addEventListener('submit', () => {
      const send = window.fetch
      const changed = /** @type {any} */ (window)[name]()
      window.fetch = (...args) => changed.then(() => send(...args))
      changed.then(() => { window.fetch = send })
    }, { capture: true, once: true })
  }, `change${changes}`)
}
let changes = 0

test('a rejected policy text deletes no version', async () => {
  const { Policy: { Arn: PolicyArn } } = await iam('CreatePolicy', { PolicyName: 'full', PolicyDocument: allowing('kms:ListKeys') })
  for (let n = 0; n < 4; n++) await iam('CreatePolicyVersion', { PolicyArn, PolicyDocument: allowing('kms:ListKeys'), SetAsDefault: true })
  const versions = async () => (await iam('ListPolicyVersions', { PolicyArn })).Versions.map((/** @type {any} */ one) => one.VersionId).sort()

  await visit(`policies/${encodeURIComponent(PolicyArn)}`)
  await press('Edit')
  await write(dialog().getByRole('textbox', { name: 'Policy' }), policyOf({ Effect: 'Maybe' }))
  await press('Save changes')
  await failure().getByText('MalformedPolicyDocument').waitFor()
  assert.deepEqual(await versions(), ['v1', 'v2', 'v3', 'v4', 'v5'])

  await write(dialog().getByRole('textbox', { name: 'Policy' }), allowing('kms:ListAliases'))
  await failOnce('CreatePolicyVersion')
  await press('Save changes')
  await dialog().getByRole('list', { name: 'Completed steps' }).getByText('v1').waitFor()
  await look(page, 'incomplete-change')
  await confirm('Save changes')
  assert.deepEqual(await versions(), ['v2', 'v3', 'v4', 'v5', 'v6'])
})

test('nobody deletes their own user, or the group that lets them delete it', async () => {
  await visit('users/admin')
  await press('Delete')
  await dialog().getByText('You are signed in as this user').waitFor()

  await iam('CreateGroup', { GroupName: 'admins' })
  const PolicyArn = 'arn:aws:iam::aws:policy/AdministratorAccess'
  await iam('AttachGroupPolicy', { GroupName: 'admins', PolicyArn })
  await iam('AddUserToGroup', { GroupName: 'admins', UserName: 'admin' })
  await iam('DetachUserPolicy', { UserName: 'admin', PolicyArn })

  await visit('groups/admins')
  await press('Delete')
  await page.getByLabel('Type admins to confirm').fill('admins')
  await press('Delete', dialog())
  await failure().getByText('LockoutException').waitFor()
  assert.equal((await iam('GetGroup', { GroupName: 'admins' })).Users.length, 1)
})

test('the application wizard keeps the policy of a user with two access keys', async () => {
  const key = await createKey()
  const start = async () => {
    await visit(`application/${key}`)
    await page.getByLabel('Application name').fill('shop')
  }
  await start()
  await press('Create user')
  await page.getByText('AWS_SECRET_ACCESS_KEY').first().waitFor()
  await iam('CreateAccessKey', { UserName: 'shop' })
  const stored = async () => (await iam('GetUserPolicy', { UserName: 'shop', PolicyName: 'one-key' })).PolicyDocument
  const before = await stored()

  await start()
  await page.getByText('was already created for this key').waitFor()
  await page.getByRole('group', { name: 'The application may' }).getByRole('radio').last().check()
  await press('Continue')
  await failure().getByText('AccessKeysPerUser').waitFor()
  assert.equal(await stored(), before)
})

test('no key is disabled if one of the selected keys cannot be', async () => {
  const root = { Effect: 'Allow', Principal: { AWS: account }, Action: 'kms:*', Resource: '*' }
  const ids = [
    await createKey({ Description: 'pair' }),
    await createKey({ Description: 'pair', Policy: policyOf(root, { ...root, Effect: 'Deny', Action: 'kms:DisableKey' }) }),
  ]
  for (const [n, TargetKeyId] of ids.entries()) await aws('kms', 'CreateAlias', { AliasName: `alias/pair-${n}`, TargetKeyId })

  await visit('keys')
  for (const n of ids.keys()) await tick(`Select pair-${n}`)
  await choose('Disable')
  await press('Disable', dialog())
  await failure().getByText('kms:DisableKey').waitFor()
  assert.equal((await aws('kms', 'DescribeKey', { KeyId: ids[0] })).KeyMetadata.KeyState, 'Enabled')
})

test('the last administrator of a key that is pending deletion', async () => {
  const { User } = await iam('CreateUser', { UserName: 'keeper' })
  const { AccessKey } = await iam('CreateAccessKey', { UserName: 'keeper' })
  const Policy = policyOf({ Effect: 'Allow', Principal: { AWS: User.Arn }, Action: 'kms:*', Resource: '*' })
  const KeyId = await createKey({ Policy, BypassPolicyLockoutSafetyCheck: true })
  const keeper = await clientOf(AccessKey.AccessKeyId, AccessKey.SecretAccessKey)
  await keeper.call({ service: 'kms', name: 'ScheduleKeyDeletion', input: { KeyId } }, region)

  await visit('users/keeper')
  await press('Delete')
  await dialog().getByRole('link', { name: KeyId }).waitFor()
})

test('a new inline policy replaces no other', async () => {
  const policyNamed = (/** @type {string} */ PolicyName) => ({ UserName: 'app', PolicyName, PolicyDocument: allowing('kms:ListKeys') })
  await iam('CreateUser', { UserName: 'app' })
  await iam('PutUserPolicy', policyNamed('narrow'))

  const colleague = await signedIn()
  await visit('users/app')
  await choose('Create inline policy', 'Add permissions')
  await page.getByLabel('Policy name').fill('NARROW')
  await dialog().getByText('already has an inline policy').waitFor()

  await page.getByLabel('Policy name').fill('late')
  await unnoticed(() => callIn(colleague, 'iam', 'PutUserPolicy', policyNamed('late')))
  await press('Create policy')
  await dialog().getByText('already has an inline policy').waitFor()
  await failure().waitFor()
  assert.match((await iam('GetUserPolicy', { UserName: 'app', PolicyName: 'late' })).PolicyDocument, /ListKeys/)
  await colleague.context().close()
})

test('a key policy that a colleague has just saved is not replaced', async () => {
  const KeyId = await createKey()
  const withSid = (/** @type {string} */ Sid) => policyOf({ Sid, Effect: 'Allow', Principal: { AWS: account }, Action: 'kms:*', Resource: '*' })

  await visit(`keys/${KeyId}/policy`)
  await press('Edit', section('Key policy'))
  await write(page.getByRole('textbox', { name: 'Policy' }), withSid('Mine'))
  await unnoticed(() => aws('kms', 'PutKeyPolicy', { KeyId, Policy: withSid('Theirs') }))
  await press('Save changes')
  await page.getByRole('button', { name: 'Keep my version' }).waitFor()
  assert.match((await aws('kms', 'GetKeyPolicy', { KeyId })).Policy, /Theirs/)
})

test("the tag editor keeps a colleague's tags", async () => {
  const KeyId = await createKey({ Tags: [{ TagKey: 'team', TagValue: 'a' }] })
  const tag = (/** @type {string} */ TagKey, /** @type {string} */ TagValue) => aws('kms', 'TagResource', { KeyId, Tags: [{ TagKey, TagValue }] })

  await visit(`keys/${KeyId}/tags`)
  await press('Edit', section('Tags'))
  await page.getByLabel('Tag value').fill('mine')
  await tag('cost', '7')
  await page.locator('table').getByText('cost').waitFor()

  await unnoticed(() => tag('team', 'theirs'))
  await press('Save changes')
  await dialog().getByText('team = theirs').waitFor()
  await look(page, 'overwritten-tag')
  await confirm('Save changes')
  assert.deepEqual((await aws('kms', 'ListResourceTags', { KeyId })).Tags, [{ TagKey: 'cost', TagValue: '7' }, { TagKey: 'team', TagValue: 'mine' }])
})

test('a description keeps its lines', async () => {
  const KeyId = await createKey({ Description: 'first\nsecond' })

  await visit(`keys/${KeyId}`)
  await press('Edit', section('General configuration'))
  await dialog().getByLabel('Description').press('ControlOrMeta+End')
  await page.keyboard.type('!')
  await aws('kms', 'UpdateKeyDescription', { KeyId, Description: 'theirs' })
  await dialog().getByText('theirs').waitFor()
  await confirm('Save')
  assert.equal((await aws('kms', 'DescribeKey', { KeyId })).KeyMetadata.Description, 'first\nsecond!')
})

/** invite fills in the form for the keys whose alias contains a text. @param {string} name @param {string} text @param {number} count */
async function invite(name, text, count) {
  await visit('invite')
  await page.getByLabel('User name').fill(name)
  await page.getByPlaceholder(/^Filter/).fill(text)
  await page.getByRole('heading', { name: new RegExp(`^KMS keys \\(${count}\\b`) }).waitFor()
  await tick('Select all on this page')
}

/** namedKey creates a key with an alias. @param {string} alias @param {AWS.Input<'kms', 'CreateKey'>} [input] */
async function namedKey(alias, input) {
  const TargetKeyId = await createKey(input)
  await aws('kms', 'CreateAlias', { AliasName: `alias/${alias}`, TargetKeyId })
  return TargetKeyId
}

test('an invitation to 21 keys continues after a lost response', async () => {
  const ids = await Promise.all(Array.from({ length: 21 }, (_, n) => namedKey(`many-${n}`)))
  await invite('carol', 'many-', 21)
  await press('Next page')
  await tick('Select all on this page')

  await failOnce('CreateUser', true)
  await press('Create invitation')
  await failure().waitFor()
  await press('Create invitation')
  await section('Link').waitFor()

  for (const KeyId of ids) {
    const asked = { PrincipalArn: `arn:aws:iam::${account}:user/carol`, ActionName: 'kms:Encrypt', KeyId }
    assert.ok((await aws('keyward', 'ExplainPermission', asked)).Allowed)
  }
})

test('a repeated invitation does not keep the access level of the first attempt', async () => {
  await visit('invite')
  await page.getByLabel('User name').fill('frank')
  await tick('Administrator', 'radio')
  await failOnce('CreateAccessKey')
  await press('Create invitation')
  await page.getByRole('list', { name: 'Completed steps' }).waitFor()

  await tick('Read-only', 'radio')
  await press('Create invitation')
  await failure().getByText('AdministratorAccess').waitFor()
  assert.deepEqual((await iam('ListAccessKeys', { UserName: 'frank' })).AccessKeyMetadata, [])
})

test('no invitation to a key whose policy ignores IAM policies', async () => {
  const only = { Effect: 'Allow', Principal: { AWS: `arn:aws:iam::${account}:user/admin` }, Action: 'kms:*', Resource: '*' }
  const describe = { ...only, Principal: { AWS: account }, Action: 'kms:DescribeKey' }
  await namedKey('private', { Policy: policyOf(only, describe) })

  await invite('dave', 'private', 1)
  await press('Create invitation')
  await page.getByRole('alert').getByText('alias/private').waitFor()
  await look(page, 'invite-unusable-key')
  assert.equal(await exists('dave'), false)
})

test("an invitation's link works, and shows only its key", async () => {
  const id = await namedKey('payroll')
  await invite('erin', 'payroll', 1)
  await page.getByLabel('keyward URL').fill(`${endpoint}/console/#/${region}/keys`)
  await press('Create invitation')
  const link = await section('Link').locator('pre').innerText()
  assert.equal(new URL(link).pathname, '/console/')

  const erin = await (await newContext()).newPage()
  await erin.goto(link)
  await erin.getByRole('button', { name: 'Accept the invitation' }).click()
  await erin.getByRole('button', { name: 'Go to the console' }).click()
  await erin.getByRole('link', { name: 'Customer managed keys' }).first().click()
  await erin.getByRole('row', { name: id }).waitFor()
  await look(erin, 'keys-of-invited')

  await callIn(erin, 'kms', 'Encrypt', { KeyId: 'alias/payroll', Plaintext: 'eA==' })
  for (const name of ['ListAliases', 'ListKeys']) await assert.rejects(callIn(erin, 'kms', name, {}), /not authorized/)
  await erin.context().close()
})
