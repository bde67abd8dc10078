// Who has which access, and who gave it.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { examine } from './examine.js'
import { keyboardOf } from './keyboard.js'
import { aws, callIn, createKey, endpoint, region, signedIn } from './setup.js'

const page = await signedIn()
const { open, section } = keyboardOf(page)
const own = 'arn:aws:iam::111122223333:'
const AdministratorAccess = 'arn:aws:iam::aws:policy/AdministratorAccess'

/** @param {string} name @param {object} input */
const iam = (name, input) => callIn(page, 'iam', name, input)
/** @param {...object} Statement */
const policy = (...Statement) => JSON.stringify({ Version: '2012-10-17', Statement })
/** @param {string} Action */
const allow = Action => ({ Effect: 'Allow', Action, Resource: '*' })
/** @param {string} name @param {string} [Effect] */
const trust = (name, Effect = 'Allow') => ({ Effect, Principal: { AWS: own + name }, Action: 'sts:AssumeRole' })

for (const UserName of ['mallory', 'dana', 'gus', 'pia', 'rolf', 'joe', 'oscar']) await iam('CreateUser', { UserName })
await iam('AttachUserPolicy', { UserName: 'mallory', PolicyArn: AdministratorAccess })
await iam('CreateGroup', { GroupName: 'support' })
await iam('AddUserToGroup', { GroupName: 'support', UserName: 'gus' })
const reports = (await iam('CreatePolicy', { PolicyName: 'reports', PolicyDocument: policy(allow('kms:ListKeys')) })).Policy.Arn
await iam('AttachUserPolicy', { UserName: 'pia', PolicyArn: reports })
await iam('CreateRole', { RoleName: 'deploy', AssumeRolePolicyDocument: policy(trust('user/rolf'), trust('user/oscar'), trust('user/oscar', 'Deny')) })
await iam('CreateRole', { RoleName: 'emergency', AssumeRolePolicyDocument: policy(trust('user/admin')) })
await iam('AttachRolePolicy', { RoleName: 'emergency', PolicyArn: AdministratorAccess })
await iam('PutUserPolicy', { UserName: 'joe', PolicyName: 'groups', PolicyDocument: policy(allow('iam:AddUserToGroup')) })

// Mallory makes four administrators, each with one call.
const { AccessKey } = await iam('CreateAccessKey', { UserName: 'mallory' })
const signing = ['--aws-sigv4', `aws:amz:${region}:iam`, '--user', `${AccessKey.AccessKeyId}:${AccessKey.SecretAccessKey}`]
/** @type {[user: string, how: string, call: Record<string, string>][]} */
const promotions = [
  ['dana', 'Through policy AdministratorAccess', { Action: 'AttachUserPolicy', UserName: 'dana', PolicyArn: AdministratorAccess }],
  ['gus', 'Through group support', { Action: 'PutGroupPolicy', GroupName: 'support', PolicyName: 'tickets', PolicyDocument: policy(allow('*')) }],
  ['pia', 'Through policy reports', { Action: 'CreatePolicyVersion', PolicyArn: reports, PolicyDocument: policy(allow('*')), SetAsDefault: 'true' }],
  ['rolf', 'Can assume role deploy', { Action: 'UpdateAssumeRolePolicy', RoleName: 'emergency', PolicyDocument: policy(trust('role/deploy')) }],
]
for (const [, , call] of promotions) execFileSync('curl', ['-fsS', '--noproxy', '*', ...signing, '--data', String(new URLSearchParams({ ...call, Version: '2010-05-08' })), endpoint])

for (const [name, how, { Action }] of promotions) {
  test(`who made ${name} an administrator, in three clicks from the overview`, async () => {
    await open('')
    await page.getByRole('heading', { name: 'Overview' }).waitFor()
    await page.evaluate(() => {
      sessionStorage.clicks = 0
      window.onclick = () => { sessionStorage.clicks++ }
    })
    await page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name: 'Users', exact: true }).click()
    await page.getByRole('row', { name: `Administrator ${how}` }).getByRole('link', { name, exact: true }).click()
    const latest = section('Administrator access').getByText(`Latest change to this access: ${Action} by mallory`)
    await latest.getByRole('link').click()
    await page.getByRole('heading', { name: Action }).waitFor()
    await page.getByRole('definition').getByText('mallory', { exact: true }).waitFor()
    assert.equal(await page.evaluate(() => sessionStorage.clicks), '3')
  })
}

test('later harmless edits do not hide who gave the access', async () => {
  await iam('AttachUserPolicy', { UserName: 'dana', PolicyArn: AdministratorAccess })
  for (const Sid of ['A', 'B', 'C']) await iam('PutGroupPolicy', { GroupName: 'support', PolicyName: 'tickets', PolicyDocument: policy({ Sid, ...allow('*') }) })
  const way = section('Administrator access')
  await open('users/dana')
  await way.getByText('An earlier change may have granted this access.').waitFor()
  await way.getByRole('listitem').getByText('AttachUserPolicy by mallory').waitFor()
  await open('users/gus')
  await way.getByText('Earlier changes (1)').click()
  await way.getByRole('listitem').getByText('PutGroupPolicy by mallory').waitFor()
})

test('a node without the operations leaves the lists readable', async t => {
  await page.route(`${endpoint}/`, (route, request) => (/List(Administrators|TrustedEntities)$/.test(request.headers()['x-amz-target'] ?? '')
    ? route.fulfill({ status: 400, contentType: 'application/x-amz-json-1.1', json: { __type: 'UnknownOperationException', message: 'No such operation.' } })
    : route.fallback()))
  t.after(async () => {
    await page.unroute(`${endpoint}/`)
    await page.reload()
  })
  await open('roles')
  await page.reload()
  await page.getByRole('row', { name: 'emergency Not checked Not checked' }).waitFor()
  await open('users')
  await page.getByRole('row', { name: 'mallory Not checked' }).waitFor()
})

test('the list of users claims only what was found', async () => {
  await open('users')
  for (const name of ['joe Can become administrator Can join group support', 'oscar No administrator access found']) await page.getByRole('row', { name }).waitFor()
  await page.getByText('The check is not exhaustive').waitFor()
})

test('the removal of a boundary is shown as a later change', async () => {
  await iam('CreateUser', { UserName: 'bea', PermissionsBoundary: 'arn:aws:iam::aws:policy/ReadOnlyAccess' })
  await iam('AttachUserPolicy', { UserName: 'bea', PolicyArn: AdministratorAccess })
  await open('policies')
  await page.getByRole('row', { name: 'ReadOnlyAccess AWS managed Permissions boundary (1)' }).waitFor()
  await open(`policies/${encodeURIComponent('arn:aws:iam::aws:policy/ReadOnlyAccess')}/entities`)
  await page.getByRole('row', { name: 'bea User Permissions boundary' }).waitFor()
  await iam('DeleteUserPermissionsBoundary', { UserName: 'bea' })
  await open('users/bea')
  await section('Administrator access').getByRole('listitem').filter({ hasText: 'Later changes' }).getByRole('link', { name: 'DeleteUserPermissionsBoundary' }).waitFor()
})

test('users, groups and roles have a history', async () => {
  for (const [address, name] of [['users/mallory', 'CreateAccessKey'], ['groups/support', 'PutGroupPolicy'], ['roles/emergency', 'AttachRolePolicy']]) {
    await open(address)
    await section('History').getByRole('link', { name }).first().waitFor()
  }
})

test('a role does not trust whom it denies', async () => {
  await open('roles')
  await page.getByRole('row', { name: `deploy ${own}user/rolf Denied: ${own}user/oscar Administrator Can assume role emergency` }).waitFor()
})

test('trusted entities come in pages', async () => {
  const first = await callIn(page, 'keyward', 'ListTrustedEntities', { MaxResults: 1 })
  const second = await callIn(page, 'keyward', 'ListTrustedEntities', { MaxResults: 1, NextToken: first.NextToken })
  assert.deepEqual([first.Entities.length, first.NextToken, second.Entities[0].RoleName, second.NextToken], [2, 'deploy', 'emergency', undefined])
})

const account = { Sid: 'Enable IAM User Permissions', ...allow('kms:*'), Principal: { AWS: `${own}root` } }
const administrators = { Sid: 'Allow access for Key Administrators', ...allow('kms:Describe*'), Principal: { AWS: [`${own}user/dana`, `${own}user/joe`] } }
const users = { Sid: 'Allow use of the key', ...allow('kms:Decrypt'), Principal: { AWS: [`${own}user/oscar`, `${own}user/rolf`] } }
const key = await createKey({ Policy: policy(account, administrators, users, { ...allow('kms:*'), Effect: 'Deny', Principal: { AWS: `${own}user/oscar` } }) })

test('the default view of a key policy shows what all policies leave', async () => {
  await open(`keys/${key}/policy`)
  for (const name of ['oscar None', 'rolf Decrypt']) await section('Key users').getByRole('row', { name }).waitFor()
  await page.getByText('does not let them delete this key. With all policies evaluated, dana can delete it.').waitFor()

  const KeyId = await createKey()
  const changes = { Deny: { ...users, Effect: 'Deny' }, NotAction: { ...users, Action: undefined, NotAction: 'kms:Decrypt' }, 'kms:Sched*': { ...administrators, Action: 'kms:Sched*' } }
  for (const [mark, changed] of Object.entries(changes)) {
    await aws('kms', 'PutKeyPolicy', { KeyId, Policy: policy(account, changed) })
    await open(`keys/${KeyId}/policy`)
    await section('Key policy').getByText(`"${mark}"`).waitFor()
    await page.getByRole('button', { name: 'Switch to default view', disabled: true }).waitFor()
  }
})

test('"Your permissions" names what a Deny limits', async () => {
  const deny = { ...allow('kms:Decrypt'), Effect: 'Deny', Principal: '*', Condition: { IpAddress: { 'aws:SourceIp': '192.0.2.0/24' } } }
  await open(`keys/${await createKey({ Policy: policy(account, deny) })}`)
  await page.getByText('All actions. Subject to conditions: Decrypt', { exact: true }).waitFor()
})

test('pages', t => examine(t, [
  { name: 'users-administrators', address: 'users', text: 'No administrator access found' },
  { name: 'user-through-roles', address: 'users/rolf', text: 'Latest change to this access' },
  { name: 'user-edited', address: 'users/gus', text: 'Earlier changes (1)' },
  { name: 'roles-trusted', address: 'roles', text: 'Can assume role' },
  { name: 'role-trust', address: 'roles/deploy/trust-relationships', text: 'Latest change to this access' },
  {
    name: 'user-delete', address: 'users/joe', text: 'Latest change to this access',
    open: async page => {
      await page.getByRole('button', { name: 'Delete', exact: true }).click()
      await page.getByRole('dialog').getByText('delete-user-policy').waitFor({ state: 'attached' })
    },
  },
  { name: 'key-policy-denied', address: `keys/${key}/policy`, text: 'dana can delete it' },
  { name: 'key-access-denied', address: `keys/${key}/access`, text: 'This list reflects explicit denies' },
], page))
