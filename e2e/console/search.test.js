// Searches find what exists, and spreadsheets contain what was typed.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { keyboardOf } from './keyboard.js'
import { look } from './look.js'
import { aws, callIn, clientOf, createKey, keyward, region, scripts, signedIn, start } from './setup.js'
import { cellsOf } from './workbook.js'

const account = '012345678901' // see console_test.go
const page = await signedIn()
const { open, press, choose, tick } = keyboardOf(page)

/** @param {string} name @param {object} input */
const iam = (name, input) => callIn(page, 'iam', name, input)
/** @param {object} statement */
const allow = statement => JSON.stringify({ Version: '2012-10-17', Statement: { Effect: 'Allow', ...statement } })

/** createRole creates a role that may use KMS, and returns its ARN. @param {string} RoleName @returns {Promise<string>} */
async function createRole(RoleName) {
  const AssumeRolePolicyDocument = allow({ Principal: { AWS: account }, Action: 'sts:AssumeRole' })
  const { Role } = await iam('CreateRole', { RoleName, Path: '/team/', AssumeRolePolicyDocument })
  await iam('PutRolePolicy', { RoleName, PolicyName: 'kms', PolicyDocument: allow({ Action: 'kms:*', Resource: '*' }) })
  return Role.Arn
}

/** callAs calls KMS in a new session of a role. @param {string} RoleArn @param {string} RoleSessionName @param {string} name @param {object} input */
async function callAs(RoleArn, RoleSessionName, name, input) {
  const { Credentials } = await callIn(page, 'sts', 'AssumeRole', { RoleArn, RoleSessionName })
  const client = await clientOf(Credentials.AccessKeyId, Credentials.SecretAccessKey, Credentials.SessionToken)
  await client.call(/** @type {any} */ ({ service: 'kms', name, input }), region)
}

const KeyId = await createKey()
await aws('kms', 'CreateAlias', { AliasName: 'alias/orders', TargetKeyId: KeyId })
await iam('CreateUser', { UserName: 'orders' })

const deployer = await createRole('ReleaseDeployer')
await callAs(deployer, 'zoe.schneider@example.com', 'DisableKey', { KeyId })
await callAs(deployer, '007', 'GetKeyRotationStatus', { KeyId })

/** filter adds a filter to an empty search of all calls. @param {string} name @param {string} value */
async function filter(name, value) {
  await open('nothing')
  await page.getByText('There is no such page').waitFor()
  await open('events/where/show%3Dall')
  await page.getByLabel('Lookup attributes').selectOption(name)
  await page.getByRole('combobox', { name, exact: true }).fill(value)
  await page.keyboard.press('Enter')
  await page.getByText(`${name} = ${value}`).first().waitFor()
}

/** @param {string} name */
const event = name => page.getByRole('row').filter({ has: page.getByRole('link', { name, exact: true }) })
/** @param {number} n */
const count = n => page.getByRole('heading', { name: `Event history (${n})` }).waitFor()
const command = () => page.getByText('aws cloudtrail lookup-events').innerText()

/** find presses Enter in the search, and waits for an address. @param {string} text @param {string[]} parts */
async function find(text, ...parts) {
  await open('nothing')
  await page.getByText('There is no such page').waitFor()
  await page.keyboard.press('/')
  await page.getByLabel('ID, ARN, alias or name').fill(text)
  await page.keyboard.press('Enter')
  await page.waitForURL(`${start}#/${region}/${parts.map(encodeURIComponent).join('/')}`)
}

/** save returns the cells of the file that an action downloads. @param {() => Promise<void>} action @param {string} name */
async function save(action, name) {
  const [file] = await Promise.all([page.waitForEvent('download'), action()])
  assert.equal(file.suggestedFilename(), name)
  return cellsOf(page, readFileSync(await file.path()))
}

const { User } = await iam('CreateUser', { UserName: 'doe,jane', Path: '/staff/' })
const { Group } = await iam('CreateGroup', { GroupName: 'backup-administrators' }) // it looks like a backup's ID
const { Policy } = await iam('CreatePolicy', { PolicyName: 'ledger', PolicyDocument: allow({ Action: 'kms:Encrypt', Resource: '*' }) })

test('the search finds users, roles, groups and policies by ARN', async () => {
  await find(User.Arn, 'users', 'doe,jane')
  await find(deployer, 'roles', 'ReleaseDeployer')
  await find(Group.Arn, 'groups', Group.GroupName)
  await find(Policy.Arn, 'policies', Policy.Arn)

  const managed = 'arn:aws:iam::aws:policy/AdministratorAccess'
  await find(managed, 'policies', managed)

  const session = `arn:aws:sts::${account}:assumed-role/ReleaseDeployer/007`
  await find(session, 'events', 'Username', session)
  await count(1)
})

test('the search finds groups and policies by name, also among similar names', async () => {
  for (let n = 0; n < 6; n++) await iam('CreateGroup', { GroupName: `ledger-${n}` })

  await find('Ledger', 'policies', Policy.Arn)
  await find(Group.GroupName, 'groups', Group.GroupName)

  await page.keyboard.press('/')
  await page.getByLabel('ID, ARN, alias or name').fill('ledger')
  await page.getByRole('option', { name: 'ledger-0 User group' }).waitFor()
  await look(page, 'find-entities')
})

test('a name finds the events of its alias and of its user', async () => {
  await filter('Resource name', 'orders')
  await page.getByRole('heading', { name: 'Closest AWS CLI command' }).waitFor()
  for (const name of ['GetKeyRotationStatus', 'DisableKey', 'CreateUser']) await event(name).waitFor()

  await filter('Resource name', 'user/orders') // as the table shows it
  await count(1)
})

test('event names ignore case, except in LookupEvents', async () => {
  for (const name of ['DisableKey', 'GetKeyRotationStatus']) {
    await filter('Event name', name.toLowerCase())
    await count(1)
    assert.ok((await command()).includes(name))
  }

  const LookupAttributes = [{ AttributeKey: /** @type {const} */ ('EventName'), AttributeValue: 'disablekey' }]
  assert.deepEqual((await aws('cloudtrail', 'LookupEvents', { LookupAttributes })).Events, [])
})

test("a role's name finds the events of its sessions, also after it is deleted", async () => {
  for (const [text, events] of Object.entries({ releasedeployer: 2, [deployer]: 2, 'ReleaseDeployer/007': 1 })) {
    await filter('User name', text)
    await count(events)
    assert.ok(!(await command()).includes('Username'))
  }

  await callAs(await createRole('former'), 'job', 'ListKeys', {})
  await iam('DeleteRolePolicy', { RoleName: 'former', PolicyName: 'kms' })
  await iam('DeleteRole', { RoleName: 'former' })
  await find('former', 'events', 'Username', 'former')
  await event('ListKeys').waitFor()
})

test("events show a session's role", async () => {
  await open(`keys/${KeyId}`)
  await page.getByText('DisableKey by ReleaseDeployer/zoe.schneider@example.com').waitFor()

  await open('events')
  await event('DisableKey').getByText('ReleaseDeployer/zoe.schneider@example.com').waitFor()
  await look(page, 'events-role')

  await event('DisableKey').getByRole('link', { name: 'DisableKey' }).click()
  await page.getByRole('definition').getByText('ReleaseDeployer/zoe.schneider@example.com').waitFor()
  await look(page, 'event-role')
})

test('a time range includes its last minute', async () => {
  const LookupAttributes = [{ AttributeKey: /** @type {const} */ ('EventName'), AttributeValue: 'DisableKey' }]
  const { Events: [{ EventTime }] } = await aws('cloudtrail', 'LookupEvents', { LookupAttributes })
  const minute = EventTime.toISOString().slice(0, 16)

  await filter('Event name', 'DisableKey')
  await page.getByLabel('Time range').selectOption('Custom')
  await page.getByLabel('From (UTC)').fill(minute)
  await page.getByLabel('To (UTC)').fill(minute)
  await page.getByText(`${minute}:59`).waitFor() // in the command
  await count(1)
})

test('no time range is longer than the retention', async () => {
  keyward('admin', 'trail', 'retention', '--days', '2', '--yes')
  await open('events')
  await page.getByText('Event history goes back to').waitFor()
  assert.doesNotMatch(await page.getByLabel('Time range').innerText(), /days/)
})

test('the inventory is a spreadsheet with the text that was typed', async () => {
  const typed = ['007', '1E5', '=1+1', 'Zoë', '1/2', ' two  spaces', 'two\nlines', '<a>&amp;', '__proto__', 'constructor']
  for (const Description of [...typed, 'escape\x1b \u202eflipped']) await createKey({ Description })

  await open('keys')
  await press('Download inventory')
  await tick('Include who can use and manage each key')
  await look(page, 'keys-inventory')
  assert.ok(!await page.evaluate(() => performance.getEntriesByType('resource').some(({ name }) => name.endsWith('xlsx.js'))))

  const [names, ...rows] = await save(() => press('Download'), 'keys.xlsx')
  const column = (/** @type {string} */ name) => new Set(rows.map(row => row[names.indexOf(name)]))
  assert.deepEqual(names, keyward('admin', 'key', 'list', '--access', '--csv').split('\n')[0].split(','))
  assert.deepEqual(column('Description'), new Set(['', ...typed, 'escape\\u001b \\u202eflipped']))
  assert.deepEqual(column('Account'), new Set([account]))
})

test('events are a spreadsheet, too', async () => {
  await open('events/Username/007')
  await count(1)

  const [names, row] = await save(() => choose('Download as spreadsheet (XLSX)', 'Download events'), 'event_history.xlsx')
  assert.deepEqual(['User name', 'Role name'].map(name => row[names.indexOf(name)]), ['007', 'ReleaseDeployer'])
})

test('a large spreadsheet is complete, and a long text continues in the next column', async () => {
  const long = '🔑'.repeat(20_000)
  const rows = Array.from({ length: 5000 }, (_, n) => [`text ${n}`, `${n}`])
  const write = () => page.evaluate(async ({ scripts, table }) => {
    const { spreadsheetOf } = await import(scripts + 'kit/spreadsheet.js')
    const { download } = await import(scripts + 'kit/download.js')
    download('large.xlsx', await spreadsheetOf('Large', table))
  }, { scripts, table: [['Text', 'Number'], [long, 'first'], ...rows] })

  const [names, [first, second, number], ...others] = await save(write, 'large.xlsx')
  assert.deepEqual(names, ['Text', 'Text (part 2)', 'Number'])
  assert.ok(first.length <= 32_767 && first + second === long && number === 'first')
  assert.deepEqual(others, rows.map(([text, n]) => [text, '', n]))
})
