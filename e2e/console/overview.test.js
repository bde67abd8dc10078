// The overview and the page of seals, also for users who may not see everything. events.test.js tests that it follows changes.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { after, before, describe, test } from 'node:test'
import { callAll } from '../../internal/console/web/aws/pages.js'
import { operation } from '../../internal/console/web/aws/operation.js'
import { look } from './look.js'
import { aws, callIn, callsOf, createKey, data, keyward, newContext, region, scripts, signedIn, start } from './setup.js'

test('keys that the reader may not see, on a later page', async () => {
  const pages = [{ Keys: [1], Hidden: false, NextToken: 'a' }, { Keys: [], Hidden: true, NextToken: 'b' }, { Keys: [2], Hidden: false }]
  const { Keys, Hidden } = await callAll(async () => pages.shift(), operation('keyward', 'ListEndingKeys'))
  assert.deepEqual([Keys, Hidden], [[1, 2], true])
})

/** @type {import('playwright-core').Page} */
let page

/** @param {string} name */
const section = (name, of = page) => of.getByRole('region', { name, exact: true })

/** openAs signs in with an access key, and shows the overview. @param {{ AccessKeyId: string, SecretAccessKey: string }} key */
async function openAs({ AccessKeyId, SecretAccessKey }) {
  const env = { ...process.env, AWS_ACCESS_KEY_ID: AccessKeyId, AWS_SECRET_ACCESS_KEY: SecretAccessKey }
  const reader = await (await newContext()).newPage()
  await reader.goto(execFileSync('keyward', ['console'], { env, encoding: 'utf8' }).trim())
  return reader
}

/** totals returns the sums of the table of calls and refusals, because a test may run at midnight. @param {import('playwright-core').Page} of */
async function totals(of) {
  await of.getByText('Show the numbers').click()
  const cells = await section('Key activity', of).getByRole('cell').allInnerTexts()
  return [1, 2].map(column => cells.reduce((sum, text, n) => sum + (n % 3 === column ? Number(text) : 0), 0))
}

/** exposureChanges returns the number of changes to the exposure that the page knows of. */
const exposureChanges = () => page.evaluate(async scripts =>
  (await import(scripts + 'changes.js')).state.message?.changes.exposure ?? 0, scripts)

describe('overview', () => {
  before(async () => { page = await signedIn() })
  after(() => page.context().close())

  test('keys, their use, and the names of what changed', async () => {
    const [KeyId, disabled] = [await createKey(), await createKey({ Description: 'Old invoices, '.repeat(20) })]
    await aws('kms', 'CreateAlias', { AliasName: 'alias/payroll', TargetKeyId: KeyId })
    await aws('kms', 'EnableKeyRotation', { KeyId })
    await aws('kms', 'DisableKey', { KeyId: disabled })
    await assert.rejects(aws('kms', 'DisconnectCustomKeyStore', { CustomKeyStoreId: 'cks-1234567890abcdef0' }))
    await Promise.all([ // the navigation follows this last change, which is not the overview's work
      page.waitForRequest(request => request.headers()['x-amz-target'] === 'Keyward.GetCallerPermissions'),
      callIn(page, 'iam', 'CreateUser', { UserName: 'carol' }),
    ])
    const Plaintext = new Uint8Array(1)
    for (let n = 0; n < 3; n++) await aws('kms', 'Encrypt', { KeyId, Plaintext })
    await assert.rejects(aws('kms', 'Encrypt', { KeyId: disabled, Plaintext }))

    const before = await exposureChanges()
    const calls = callsOf(page)
    await page.goto(`${start}#/${region}/`)
    await section('Customer managed keys').getByRole('link', { name: '2 keys' }).waitFor()
    await section('HSM hosts').getByText('Single host').waitFor()
    await page.getByRole('img', { name: /^Failed calls by day since .*: at most 1, on / }).waitFor()
    assert.deepEqual(await totals(page), [3, 1])
    const change = (/** @type {string} */ name) => section('Latest changes').getByRole('listitem').filter({ has: page.getByRole('link', { name, exact: true }) }).first()
    const subjects = { EnableKeyRotation: 'alias/payroll', DisableKey: 'Old invoices', CreateUser: 'carol', CreateKey: 'and 1 other', DisconnectCustomKeyStore: 'Failed' }
    for (const [name, subject] of Object.entries(subjects)) await change(name).getByText(subject).waitFor()
    await change('CreateUser').getByText('CreateUser by admin').waitFor()

    // The server stores the exposure in the background. Each such change may reload the tiles once.
    const made = [...calls]
    const reloads = made.filter(call => call === 'Keyward.DescribeInstallation').length - 1
    assert.ok(reloads <= await exposureChanges() - before, String(made))
    assert.ok(made.length - reloads < 10, String(made))

    await page.setViewportSize({ width: 320, height: 900 })
    const [long, short] = await Promise.all(['DisconnectCustomKeyStore', 'DisableKey'].map(name => change(name).getByRole('link').boundingBox()))
    assert.equal(long?.height, short?.height, 'a name is broken')
    await look(page, 'overview-numbers')

    await section('Last installation backup').getByText('None yet').waitFor()
    await section('Changes not backed up').getByText('2 keys', { exact: true }).waitFor()
    await callIn(page, 'keyward', 'BeginBackup', { FileId: 'A'.repeat(26) })
    await callIn(page, 'keyward', 'EndBackup', {})
    await section('Changes not backed up').getByText('None').waitFor()
    await section('Last installation backup').getByText('just now').waitFor()

    await aws('kms', 'EnableKey', { KeyId: disabled })
    await section('Changes not backed up').getByText('Some changes').waitFor()
    await look(page, 'overview-unsaved')
  })

  test('refused calls in the event history', async () => {
    await page.goto(`${start}#/${region}/events/EventName/Encrypt`)
    await page.getByRole('row').filter({ hasText: 'Failed DisabledException' }).waitFor()
    assert.equal(await page.getByRole('row').filter({ hasText: 'Encrypt', hasNotText: 'Failed' }).count(), 3)
    await look(page, 'events-refused')

    keyward('clock', 'advance', '11m') // the refusal no longer needs attention
    await page.goto(`${start}#/${region}/`)
    await section('Calls by minute').getByText('A cryptographic call failed at').waitFor()
    await section('Health').getByText('Everything is healthy').waitFor()
  })

  test('seals follow the commands that the page shows', async () => {
    await page.goto(`${start}#/${region}/seals`)
    await page.getByRole('row', { name: '1 Key file Used to start the server During installation' }).waitFor()
    await page.getByText('The root key has never been rotated.').waitFor()
    const run = async (/** @type {string} */ text) => {
      const command = await page.locator('pre').filter({ hasText: text }).innerText()
      execFileSync('bash', ['-ec', command], { cwd: data, stdio: 'ignore' })
    }
    await run('--new-seal-key')
    const added = page.getByRole('row', { name: /^2 Key file \d{4}-/ })
    await added.waitFor()
    await run('rotate-root-key')
    await section('Root key rotation').getByText(/Rotated to secret 3 \d{4}-/).waitFor()
    await look(page, 'seals-rotated')
    await run('remove')
    await added.waitFor({ state: 'detached' })
  })

  test('the administrator of another account sees only its own numbers', async () => {
    const stranger = await openAs((await callIn(page, 'keyward', 'CreateAccount', { AccountId: '444455556666' })).AccessKey)
    await stranger.getByRole('link', { name: '0 keys' }).waitFor()
    await stranger.getByText('Everything is healthy').waitFor()
    assert.deepEqual(await totals(stranger), [0, 0])
    assert.doesNotMatch(await stranger.getByRole('main').innerText(), /backup|HSM hosts|permission|Denied|payroll/)
    await stranger.getByText('Show the numbers').click()
    await look(stranger, 'overview-other-account')
    await stranger.getByRole('navigation').getByRole('link', { name: 'Event history' }).waitFor()
    assert.equal(await stranger.getByRole('link', { name: 'Seals' }).count(), 0)
    await stranger.goto(`${start}#/${region}/seals`)
    await stranger.getByText('Only installation administrators can view seals.').waitFor()
    assert.equal(await stranger.getByRole('table').count(), 0)
    await stranger.context().close()
  })

  test('a key that was rotated and will be deleted, more than a page of the event history ago', async () => {
    const schedule = (/** @type {string} */ KeyId) => aws('kms', 'ScheduleKeyDeletion', { KeyId, PendingWindowInDays: 7 })
    const cancel = (/** @type {string} */ KeyId) => aws('kms', 'CancelKeyDeletion', { KeyId })
    const [key, other] = [await createKey({ Description: 'Forgotten' }), await createKey()]
    await aws('kms', 'RotateKeyOnDemand', { KeyId: key })
    await schedule(key)
    for (let n = 0; n <= 50; n++) await schedule(other).then(() => cancel(other)) // a page has 50 events
    await page.goto(`${start}#/${region}/`)
    const item = page.getByRole('region', { name: 'Health' }).getByRole('listitem').filter({ hasText: 'Forgotten' })
    await item.getByText(/will be deleted in [67] days .* It has not been used since/).waitFor()
    await page.getByRole('link', { name: 'Forgotten' }).press('Enter')
    await page.getByRole('region', { name: 'History' }).getByRole('link', { name: 'RotateKeyOnDemand' }).waitFor()
    await page.goBack()
    await item.waitFor()
    await cancel(key)
    await item.waitFor({ state: 'detached' })
    await page.getByText('No KMS keys are pending deletion.').waitFor()
  })

  test('many keys that will be deleted', async () => {
    const soon = await Promise.all(Array.from({ length: 20 }, () => createKey()))
    const last = await createKey({ Description: 'Invoice \u202Egnp.exe' }) // reverses what follows
    for (const KeyId of soon) await aws('kms', 'ScheduleKeyDeletion', { KeyId, PendingWindowInDays: 7 })
    await aws('kms', 'ScheduleKeyDeletion', { KeyId: last, PendingWindowInDays: 8 })
    await page.goto(`${start}#/${region}/`)
    await page.getByText('and 1 more').click()
    const item = page.getByRole('listitem').filter({ has: page.getByRole('link', { name: 'Invoice' }) }).last()
    const [name, date] = await Promise.all([item.getByRole('link'), item.getByRole('time')].map(part => part.boundingBox()))
    assert.ok(name && date && name.x + name.width <= date.x, 'the date is not after the name')
    for (const KeyId of [...soon, last]) await aws('kms', 'CancelKeyDeletion', { KeyId })
  })

  test('users who may not see the keys that will be deleted', async () => {
    const KeyId = await createKey()
    await aws('kms', 'ScheduleKeyDeletion', { KeyId })
    const user = { UserName: 'reader' }
    await callIn(page, 'iam', 'CreateUser', user)
    const { AccessKey } = await callIn(page, 'iam', 'CreateAccessKey', user)
    const permit = (/** @type {object[]} */ ...Statement) =>
      callIn(page, 'iam', 'PutUserPolicy', { ...user, PolicyName: 'most', PolicyDocument: JSON.stringify({ Version: '2012-10-17', Statement }) })
    const deny = (/** @type {string} */ Action) => permit({ Effect: 'Allow', Action: '*', Resource: '*' }, { Effect: 'Deny', Action, Resource: '*' })
    await deny('kms:ListKeys')
    const reader = await openAs(AccessKey)
    await reader.getByText(/Cannot list keys that are pending deletion: .* kms:ListKeys/).waitFor()
    assert.equal(await reader.getByText(/No KMS keys .*are pending deletion/).count(), 0)
    await deny('kms:DescribeKey')
    await reader.getByText('To see them, you need the permission kms:DescribeKey.').waitFor()
    assert.equal(await reader.getByText(/No KMS keys .*are pending deletion/).count(), 0)

    // Users of keys may not examine key stores.
    await deny('kms:DescribeCustomKeyStores')
    await reader.reload()
    await reader.getByText('This needs the permission kms:DescribeCustomKeyStores.').waitFor()
    await reader.getByText(/The KMS key will be deleted in/).waitFor()
    await permit({ Effect: 'Allow', Action: ['kms:ListKeys', 'kms:DescribeKey'], Resource: '*' })
    await reader.reload()
    await reader.getByText('This needs the permission keyward:DiagnoseKeyStore.').click()
    await reader.getByText(/the keyward:DiagnoseKeyStore action\. .+: \w+\. Ask an administrator to allow keyward:DiagnoseKeyStore\./).waitFor()
    await reader.getByText(/The KMS key will be deleted in/).waitFor()
    await aws('kms', 'CancelKeyDeletion', { KeyId })
    await reader.getByText(/No KMS keys .*are pending deletion/).waitFor()
    assert.equal(await reader.getByText('Everything is healthy').count(), 0)
    assert.doesNotMatch(await reader.getByRole('main').innerText(), /Key activity|LookupEvents|AccessDenied/)
    await look(reader, 'overview-user')
    await reader.context().close()
  })
})
