// People and their permissions: invitations, IAM and grants.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { examine } from './examine.js'
import { keyboardOf } from './keyboard.js'
import { aws, callIn, createKey, credentials, keyward, newContext, region, signedIn, start } from './setup.js'

const page = await signedIn()
const { open, press, follow, tab, tick, choose, confirm, section, dialog, write } = keyboardOf(page)
const key = await createKey()
await aws('kms', 'CreateAlias', { AliasName: 'alias/shop', TargetKeyId: key })

test('a new colleague, from nothing to her first Encrypt, and who used the key yesterday', async () => {
  await open('users')
  await press('Invite a colleague')
  await page.getByLabel('User name').fill('alice')
  await tick('Select shop') // no key is allowed by default
  await press('Create invitation')
  await page.getByText('Anyone with this link can sign in as alice').waitFor()
  const link = await section('Link').locator('pre').innerText()

  const alice = await (await newContext()).newPage()
  await alice.goto(link)
  const accept = alice.getByRole('button', { name: 'Accept the invitation' })
  await accept.waitFor()
  assert.ok(!alice.url().includes('invitation'), 'the address keeps the invitation')
  await accept.click()
  await alice.getByRole('heading', { name: 'You are signed in, alice' }).waitFor()
  const lines = await alice.locator('.command pre').innerText()
  const encrypt = `aws kms encrypt --key-id ${key} --plaintext c2VjcmV0 --query KeyId --output text`
  assert.match(execFileSync('bash', ['-ec', `${lines}\n${encrypt}`], { encoding: 'utf8' }), new RegExp(key))
  await alice.getByRole('button', { name: 'Go to the console' }).click()
  await alice.getByRole('button', { name: 'Encrypt' }).click()
  await alice.getByText('The request succeeded').waitFor()

  const pages = alice.getByRole('navigation', { name: 'Pages' }).getByRole('link')
  await pages.first().waitFor()
  assert.deepEqual(await pages.allInnerTexts(), ['Overview', 'Customer managed keys'])
  const Statement = { Effect: 'Allow', Action: 'iam:ListRoles', Resource: 'arn:aws:iam::111122223333:role/*' }
  await callIn(page, 'iam', 'PutUserPolicy', { UserName: 'alice', PolicyName: 'roles', PolicyDocument: JSON.stringify({ Version: '2012-10-17', Statement }) })
  await pages.getByText('Roles').click()
  await alice.getByText('Users and applications assume a role').waitFor()

  const other = await (await newContext()).newPage()
  await other.goto(link)
  await other.getByText('This link has already been used').waitFor()
  await other.context().close()
  await alice.context().close()

  keyward('clock', 'advance', '1d')
  await open(`keys/${key}`)
  await follow('View usage')
  await section('Who can use this key').getByRole('row', { name: 'alice Decrypt, Encrypt' }).getByText('IAM policy invitation').waitFor()
  await press('Yesterday')
  await section('Who used this key').getByRole('row', { name: 'alice Encrypt 2 0' }).waitFor()
})

test('an invitation whose acceptance was interrupted', async () => {
  await open('invite')
  await page.getByLabel('User name').fill('bob')
  await tick('All keys', 'radio')
  await press('Create invitation')
  await page.getByText('Anyone with this link can sign in as bob').waitFor()
  const link = await section('Link').locator('pre').innerText()
  const bob = await (await newContext()).newPage()
  // The answer with bob's own access key is lost, and so is the page.
  await bob.route('**/', async (route, request) => {
    if (!request.postData()?.startsWith('Action=CreateAccessKey')) return route.continue()
    await route.fetch()
    await route.abort()
  })
  await bob.goto(link)
  await bob.getByRole('button', { name: 'Accept the invitation' }).click()
  await bob.getByText('keyward is not responding.').waitFor()
  await bob.unrouteAll()
  await bob.goto('about:blank')
  await bob.goto(link)
  await bob.getByRole('button', { name: 'Accept the invitation' }).click()
  await bob.getByRole('heading', { name: 'You are signed in, bob' }).waitFor()
  const { AccessKeyMetadata } = await callIn(page, 'iam', 'ListAccessKeys', { UserName: 'bob' })
  assert.equal(AccessKeyMetadata.length, 1)
  assert.ok((await bob.locator('.command pre').innerText()).includes(AccessKeyMetadata[0].AccessKeyId))
  await bob.context().close()
})

test('a user, with an access key and policies', async () => {
  await open('users')
  await press('Create user')
  await page.getByLabel('User name').fill('true') // which the answers of IAM do not distinguish from a boolean
  await confirm('Create user')
  await page.getByRole('heading', { name: 'true' }).waitFor()
  await choose('Attach policies', 'Add permissions')
  await tick('Select ReadOnlyAccess')
  await confirm('Add permissions')
  await choose('Create inline policy', 'Add permissions')
  await dialog().getByLabel('Policy name').fill('decrypt')
  await confirm('Create policy')
  await section('Permissions policies').getByRole('row', { name: 'decrypt Customer inline Inline' }).waitFor()
  await tick('Select ReadOnlyAccess')
  await press('Remove')
  await confirm('Remove')
  await section('Permissions policies').getByText('(1)').waitFor()

  await tab('Security credentials')
  await press('Create access key')
  await press('Create access key', dialog())
  await page.getByRole('heading', { name: 'Retrieve access keys' }).waitFor()
  const [, id] = /AWS_ACCESS_KEY_ID=(\w+)/.exec(await dialog().locator('pre').innerText()) ?? []
  await press('Done')
  for (const [action, then] of [['Deactivate', 'Inactive'], ['Delete', 'No access keys.']]) {
    await tick(`Select ${id}`)
    await choose(action, 'Actions')
    await confirm(action)
    await section('Access keys').getByText(then).waitFor()
  }
  await press('Delete')
  await dialog().getByLabel('Type true to confirm').fill('true')
  await press('Delete', dialog())
  await page.getByText('true was deleted.').waitFor()
})

test('a role, with a policy that changes', async () => {
  await open('policies')
  await press('Create policy')
  await dialog().getByLabel('Policy name').fill('signing')
  await confirm('Create policy')
  await press('Edit')
  const policy = dialog().getByRole('textbox', { name: 'Policy', exact: true })
  await policy.and(page.locator(':focus')).waitFor()
  await write(policy, (await policy.innerText()).replace('kms:Encrypt', 'kms:Sign'))
  await confirm('Save changes')
  await page.getByText('kms:Sign').waitFor()
  await tab('Policy versions')
  await tick('Select v1')
  await press('Set as default')
  await confirm('Set as default')
  await page.getByText('v1 (Default)').waitFor()

  await open('roles')
  await press('Create role')
  await dialog().getByLabel('Role name').fill('signer')
  await tick('Select signing')
  await confirm('Create role')
  await section('Permissions policies').getByRole('row', { name: 'signing Customer managed Directly' }).waitFor()
  await tab('Trust relationships')
  await press('Edit trust policy')
  const trust = dialog().getByRole('textbox', { name: 'Trust policy' })
  await write(trust, (await trust.innerText()).replace(':root', ':user/admin'))
  await confirm('Update policy')
  await page.getByText(':user/admin').first().waitFor()
  await follow('Roles')
  await page.getByRole('row', { name: /signer arn:aws:iam::111122223333:user\/admin/ }).waitFor()
})

test('a group makes its users administrators', async () => {
  await open('groups')
  await press('Create group')
  await dialog().getByLabel('Group name').fill('security')
  await tick('Select ReadOnlyAccess')
  await confirm('Create group')
  await press('Add users')
  for (const name of ['alice', 'bob']) await tick(`Select ${name}`)
  await confirm('Add users')
  await section('Users in this group').getByRole('row', { name: 'bob No administrator access found security' }).waitFor()
  await tick('Select alice')
  await press('Remove')
  await confirm('Remove')
  await section('Users in this group').getByText('(1)').waitFor()
  await tab('Permissions')
  await choose('Attach policies', 'Add permissions')
  await tick('Select IAMFullAccess')
  await confirm('Add permissions')
  await tick('Select ReadOnlyAccess')
  await press('Remove')
  await confirm('Remove')
  await section('Permissions policies').getByText('(1)').waitFor()

  await callIn(page, 'iam', 'CreateUser', { UserName: 'carol' })
  await open('users')
  for (const name of [/^alice No administrator access found - (just now|\d+ minutes? ago)/, /^bob Administrator Through group security/, /^carol No administrator access found - None/]) await page.getByRole('row', { name }).waitFor()
  await open('groups')
  await page.getByRole('row', { name: /^security 1 / }).waitFor()
})

test('a group is deleted with its users and policies', async () => {
  await callIn(page, 'iam', 'CreateGroup', { GroupName: 'former' })
  await callIn(page, 'iam', 'AddUserToGroup', { GroupName: 'former', UserName: 'carol' })
  await callIn(page, 'iam', 'AttachGroupPolicy', { GroupName: 'former', PolicyArn: 'arn:aws:iam::aws:policy/ReadOnlyAccess' })
  await open('users/carol')
  await follow('former')
  await page.getByRole('heading', { name: 'former' }).waitFor()
  await press('Delete')
  await dialog().getByLabel('Type former to confirm').fill('former')
  await press('Delete', dialog())
  await page.getByText('former was deleted.').waitFor()
  assert.deepEqual((await callIn(page, 'iam', 'ListGroups', {})).Groups.map((/** @type {AWS.Group} */ group) => group.GroupName), ['security'])
})

test('the last administrator of a key is not deleted without a warning', async t => {
  const { Arn } = (await callIn(page, 'iam', 'CreateUser', { UserName: 'owner' })).User
  const trust = { Effect: 'Allow', Principal: { AWS: Arn }, Action: 'sts:AssumeRole' }
  const { Role } = await callIn(page, 'iam', 'CreateRole', { RoleName: 'platform', AssumeRolePolicyDocument: JSON.stringify({ Statement: trust }) })

  const views = []
  for (const [kind, name, AWS] of [['user', 'owner', Arn], ['role', 'platform', Role.Arn]]) {
    const Policy = JSON.stringify({ Statement: { Effect: 'Allow', Principal: { AWS }, Action: 'kms:*', Resource: '*' } })
    const id = await createKey({ Policy, BypassPolicyLockoutSafetyCheck: true })

    const open = async (/** @type {typeof page} */ shown) => {
      await keyboardOf(shown).press('Delete')
      await shown.getByRole('dialog').getByRole('link', { name: id }).waitFor()
    }
    views.push({ name: `last-administrator-${kind}`, address: `${kind}s/${name}`, text: 'Summary', open })
  }
  await examine(t, views)
})

test('another account is shown as an account, and as conditional if only its roles have access', async () => {
  keyward('admin', 'create-account', '--account', '777788889999')
  const allow = (/** @type {string} */ AWS, /** @type {string} */ Action) => ({ Effect: 'Allow', Principal: { AWS }, Action, Resource: '*' })
  const onlyRoles = { ...allow('777788889999', 'kms:Decrypt'), Condition: { StringEquals: { 'aws:PrincipalType': 'AssumedRole' } } }
  const shared = await createKey({ Policy: JSON.stringify({ Version: '2012-10-17', Statement: [allow('111122223333', 'kms:*'), onlyRoles] }) })

  await open(`keys/${shared}/access`)
  await section('Who can use this key').getByRole('row', { name: /Account 777788889999 .* Decrypt Conditional/ }).waitFor()
})

test('a grant', async () => {
  await open(`keys/${key}/access`)
  await press('Create grant')
  await dialog().getByLabel('Grantee principal').fill('arn:aws:iam::111122223333:role/signer')
  await tick('ReEncryptFrom')
  await dialog().getByLabel('Required encryption context').fill('{"app": "shop"}')
  await confirm('Create grant')
  await section('Who can use this key').getByRole('row', { name: /signer ReEncryptFrom Conditional Grant/ }).waitFor()
  await tick('Select signer')
  await press('Revoke')
  await confirm('Revoke')
  await section('Grants').getByText('A grant lets one principal use this key').waitFor()
})

test('nobody may do everything with a key whose policy only allows its administration', async () => {
  const Action = ['kms:DescribeKey', 'kms:GetKeyPolicy', 'kms:PutKeyPolicy', 'kms:ListGrants', 'kms:EnableKey', 'kms:DisableKey']
  const Statement = { Effect: 'Allow', Principal: { AWS: 'arn:aws:iam::111122223333:root' }, Action, Resource: '*' }
  await open(`keys/${await createKey({ Policy: JSON.stringify({ Version: '2012-10-17', Statement }) })}/access`)
  const row = await section('Who can use this key').getByRole('row', { name: /^admin/ }).innerText()
  assert.match(row, /PutKeyPolicy, DescribeKey, DisableKey, EnableKey and 2 more/)
})

test('the overview and the role warn of a trust policy that admits strangers', async () => {
  const host = 'token.actions.githubusercontent.com'
  await callIn(page, 'iam', 'CreateOpenIDConnectProvider', { Url: `https://${host}`, ClientIDList: ['sts.amazonaws.com'] })
  const Statement = {
    Effect: 'Allow', Action: 'sts:AssumeRoleWithWebIdentity', Principal: { Federated: `arn:aws:iam::111122223333:oidc-provider/${host}` },
    Condition: { StringLike: { [`${host}:sub`]: 'repo:*' } },
  }
  await callIn(page, 'iam', 'CreateRole', { RoleName: 'builds', AssumeRolePolicyDocument: JSON.stringify({ Version: '2012-10-17', Statement }) })
  await open('')
  await section('Health').getByText('the trust policy of builds').waitFor()
  await open('roles/builds')
  await page.getByText(`Statement 1: other customers of ${host} can assume the role`).waitFor()
})

/** pressing presses a button, and fills in a field. @param {string} name @param {string} [label] @param {string} [value] */
const pressing = (name, label, value = 'new') => async (/** @type {import('playwright-core').Page} */ page) => {
  await page.getByRole('button', { name, exact: true }).click()
  if (label) await page.getByRole('dialog').getByLabel(label).fill(value)
}

test('pages', t => examine(t, [
  { name: 'user', address: 'users/alice', text: 'Customer inline', open: pressing('invitation') },
  { name: 'user-credentials', address: 'users/alice/security-credentials', text: 'Active' },
  { name: 'users', address: 'users', text: 'No administrator access found' },
  { name: 'groups', address: 'groups', text: 'security' },
  { name: 'groups-create', address: 'groups', text: 'security', open: pressing('Create group', 'Group name') },
  { name: 'group-permissions', address: 'groups/security/permissions', text: 'IAMFullAccess' },
  { name: 'group', address: 'groups/security', text: 'Administrator' },
  { name: 'group-add', address: 'groups/security', text: 'Administrator', open: pressing('Add users') },
  { name: 'roles', address: 'roles', text: 'signer', open: pressing('Create role', 'Role name') },
  { name: 'policy', address: `policies/${encodeURIComponent('arn:aws:iam::111122223333:policy/signing')}`, text: 'kms:Encrypt', open: pressing('Edit') },
  { name: 'invite', address: 'invite', text: 'keyward URL', open: page => page.getByLabel('User name').fill('new') },
  { name: 'key-access', address: `keys/${key}/access`, text: 'IAM policy invitation' },
  { name: 'key-grant', address: `keys/${key}/access`, text: 'IAM policy invitation', open: pressing('Create grant', 'Grantee principal', 'arn:aws:iam::111122223333:user/alice') },
], page))

test('deactivating the access key of this page warns', async () => {
  const own = await (await newContext()).newPage()
  await own.goto(`${start}#/${region}/users/admin`)
  await own.getByLabel('Access key ID').fill(credentials.accessKeyId)
  await own.getByLabel('Secret access key').fill(credentials.secretAccessKey)
  await own.getByRole('button', { name: 'Sign in', exact: true }).click()
  const keyboard = keyboardOf(own)
  await keyboard.tab('Security credentials')
  await keyboard.tick(`Select ${credentials.accessKeyId}`)
  await keyboard.choose('Deactivate', 'Actions')
  await keyboard.dialog().getByText('You are signed in with this access key').waitFor()
  await own.context().close()
})
