// The event history, the overview, and Find.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { after, before, describe, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { isAffected } from '../../internal/console/web/affected.js'
import { operation } from '../../internal/console/web/aws/operation.js'
import { aws, callIn, callsOf, region, scripts, signedIn, start } from './setup.js'

const [{ CustomKeyStoreId: store, CloudHsmClusterId: cluster }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
/** @type {import('playwright-core').Page} */
let page
/** @type {AWS.KeyMetadata} */
let key

/** @param {string} address */
const open = address => page.goto(`${start}#/${region}/${address}`)

/** changes returns what the stream counts, without what HSMs do by themselves. */
async function changes() {
  const end = new AbortController()
  const message = await (await fetch(start + 'changes', { signal: end.signal })).body?.getReader().read()
  end.abort()
  const { hsms, clusters, ...counts } = JSON.parse(new TextDecoder().decode(message?.value).slice('data: '.length)).changes
  return counts
}

/** The ids of the events that a list links to. @param {import('playwright-core').Locator} list */
const eventsIn = async list => (await list.getByRole('link').all()).reduce(
  async (ids, link) => [...await ids, (await link.getAttribute('href') ?? '').split('/events/')[1]], Promise.resolve(/** @type {string[]} */ ([])))

/** download returns the text of the file that a menu item saves. @param {string} item */
async function download(item) {
  await page.getByRole('button', { name: 'Download events' }).press('Enter')
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('menuitem', { name: item }).press('Enter')])
  return readFileSync(await file.path(), 'utf8')
}

describe('events', () => {
  before(async () => {
    page = await signedIn()
    key = (await aws('kms', 'CreateKey', { Description: 'Short-lived' })).KeyMetadata
    await aws('kms', 'CreateAlias', { AliasName: 'alias/short/lived', TargetKeyId: key.KeyId })
    await aws('kms', 'Encrypt', { KeyId: key.KeyId, Plaintext: new Uint8Array(1) })
  })
  after(async () => {
    await aws('kms', 'DeleteAlias', { AliasName: 'alias/short/lived' })
    await page.context().close()
  })

  test('comparing events', async () => {
    await open('events')
    const compare = page.getByRole('button', { name: 'Compare event details' })
    // Newer events may still move the rows, so the ticks are chosen by their events.
    const { Events } = await aws('cloudtrail', 'LookupEvents', { LookupAttributes: [{ AttributeKey: 'ReadOnly', AttributeValue: 'false' }], MaxResults: 6 })
    const ticks = Events.map(({ EventId }) => page.getByRole('checkbox', { name: `Select ${EventId}` }))
    for (const tick of ticks) await tick.press('Space')
    await compare.press('Enter')
    await page.getByText('Only 5 events can be compared.').waitFor()
    assert.equal(await page.getByRole('dialog').count(), 0)
    await ticks[5].press('Space')
    await compare.press('Enter')
    assert.equal(await page.getByRole('dialog').getByRole('columnheader').count(), 6)
    await page.getByRole('dialog').getByRole('row', { name: 'eventID' }).waitFor()
    await page.keyboard.press('Escape')
    assert.ok(await compare.evaluate(button => button === document.activeElement))
  })

  test('Event history', async () => {
    const formula = `=1+${process.pid}` // a name that IAM allows, and a formula
    await callIn(page, 'iam', 'CreateUser', { UserName: formula })
    const { AccessKey } = await callIn(page, 'iam', 'CreateAccessKey', { UserName: formula })
    const env = { ...process.env, AWS_ACCESS_KEY_ID: AccessKey.AccessKeyId, AWS_SECRET_ACCESS_KEY: AccessKey.SecretAccessKey }
    for (let n = 0; n < 2; n++) spawnSync('keyward', ['clock', 'show'], { env }) // it is refused, which leaves an event as well

    await open('events')
    const rows = page.getByRole('row')
    await rows.filter({ hasText: 'CreateAlias' }).first().waitFor()
    await page.setViewportSize({ width: 1280, height: 900 })
    assert.ok(await page.getByRole('group', { name: 'Event history' }).evaluate(table => table.scrollWidth <= table.clientWidth), 'the table is cut off')
    await page.setViewportSize({ width: 1400, height: 900 })
    assert.equal(await rows.filter({ hasText: /LookupEvents|Encrypt/ }).count(), 0)
    await page.getByLabel('Show', { exact: true }).selectOption('Read-only calls')
    await rows.filter({ hasText: 'Encrypt' }).first().waitFor()
    assert.equal(await rows.filter({ hasText: 'CreateAlias' }).count(), 0)

    await page.getByLabel('Lookup attributes').selectOption('User name')
    await page.getByRole('combobox', { name: 'User name' }).fill(`"${formula}",`)
    await page.keyboard.press('Enter')
    await page.getByRole('heading', { name: 'Event history (2)' }).waitFor()
    const csv = await download('CSV')
    assert.deepEqual([csv.split('\r\n').length, csv.split(`,"'${formula}",`).length], [4, 3])
    assert.deepEqual(JSON.parse(await download('JSON')).Records.map((/** @type {any} */ one) => one.userIdentity.userName), [formula, formula])

    await page.getByLabel('Time range').selectOption('Custom')
    await page.getByLabel('To (UTC)').fill('2020-01-01T00:00')
    await page.getByText('No matching events.').or(page.getByText('InvalidTimeRangeException')).first().waitFor()
    await page.getByLabel('Time range').selectOption('Entire history')
    await page.getByRole('heading', { name: 'Event history (2)' }).waitFor()
  })

  test('Find', async () => {
    const { Clusters: [{ Hsms: [hsm], SubnetMapping }] } = await aws('cloudhsmv2', 'DescribeClusters', { Filters: { clusterIds: [cluster] } })
    const subnet = Object.values(SubnetMapping)[0]
    const { Backups: [{ BackupId }] } = await aws('cloudhsmv2', 'DescribeBackups', {})
    const { Events: [{ EventId }] } = await aws('cloudtrail', 'LookupEvents', {})
    const accessKey = process.env.AWS_ACCESS_KEY_ID ?? ''
    const places = {
      [key.KeyId]: `keys/${key.KeyId}`, [key.Arn]: `keys/${key.KeyId}`, 'alias/short/lived': `keys/${key.KeyId}`, 'short/lived': `keys/${key.KeyId}`,
      [key.Arn.replace(/key\/.*/, 'alias/short/lived')]: `keys/${key.KeyId}`,
      [store]: `key-stores/${store}`, ExampleKeyStore: `key-stores/${store}`,
      [cluster]: `clusters/${cluster}`, [hsm.HsmId]: `clusters/${cluster}/hsms`, [hsm.EniIp]: `clusters/${cluster}/hsms`, [subnet]: `network/${subnet}`,
      [`\ufeff"${key.Arn}",\u00a0`]: `keys/${key.KeyId}`, [`  "HsmId": "${hsm.HsmId}",`]: `clusters/${cluster}/hsms`, [`Did ${store} fail?`]: `key-stores/${store}`,
      [BackupId]: `backups/${BackupId}`, [EventId]: `events/${EventId}`, [accessKey]: `events/AccessKeyId/${accessKey}`,
    }
    const search = async (/** @type {string} */ text) => {
      await page.keyboard.press('ControlOrMeta+K')
      await page.getByLabel('ID, ARN, alias or name').fill(text)
      await page.keyboard.press('Enter')
    }
    for (const [text, address] of Object.entries(places)) {
      await open('nowhere')
      await page.getByText('There is no such page').waitFor()
      await search(text)
      await page.waitForURL(`${start}#/${region}/${address}`)
    }
    await page.getByRole('heading', { name: 'Event history' }).waitFor()
    await search(key.KeyId.replaceAll(/\w/g, '0'))
    await page.getByText('Looked in: KMS keys, events, request IDs, custom key stores, aliases, users in events.').waitFor()
    await page.getByLabel('ID, ARN, alias or name').fill('arn:aws:kms:eu-west-1:999988887777:alias/a')
    await page.getByText('This belongs to account 999988887777.').waitFor()
    await page.goBack()
    await page.getByRole('dialog').waitFor({ state: 'detached' })

    const { KeyMetadata: far } = await callInRegion('eu-west-1', 'CreateKey')
    await search(far.KeyId)
    await page.getByRole('button', { name: 'Search the other Regions' }).press('Enter')
    await page.waitForURL(`${start}#/eu-west-1/keys/${far.KeyId}`)
  })

  test('pages open with a few calls, and others open sessions without waking them', async () => {
    for (const [at, text] of Object.entries({ '': 'Latest changes', [`keys/${key.KeyId}`]: 'CreateKey', [`key-stores/${store}`]: 'CreateCustomKeyStore' })) {
      await open('nowhere')
      await page.getByRole('heading', { name: 'There is no such page' }).waitFor()
      await callIn(page, 'sts', 'GetCallerIdentity', {}) // calls that the previous page was still signing leave before this one returns
      const calls = callsOf(page)
      await open(at)
      await page.getByText(text).first().waitFor()
      assert.ok(calls.length < 10, `${at}: ${calls}`)
    }
    const before = await changes()
    await callIn(page, 'sts', 'GetSessionToken', {})
    assert.deepEqual(await changes(), before)
    await callIn(page, 'iam', 'CreateGroup', { GroupName: 'changes' })
    const after = await changes()
    assert.notDeepEqual(after, before)
    const diagnosis = operation('keyward', 'DiagnoseKeyStore')
    assert.ok(!isAffected({ operation: diagnosis, answer: {} }, before, after))
    assert.ok(isAffected({ operation: diagnosis, answer: { error: new Error('denied') } }, before, after))
  })

  test('the overview shows a key that will be deleted', async () => {
    await open('')
    await page.getByRole('row', { name: 'ExampleKeyStore' }).getByText('Healthy').nth(5).waitFor()
    await aws('kms', 'ScheduleKeyDeletion', { KeyId: key.KeyId, PendingWindowInDays: 7 })
    const item = page.getByRole('listitem').filter({ hasText: 'Short-lived' })
    await item.getByText(/will be deleted in [67] days .* Last use: .*, Encrypt\./).waitFor()
    await aws('kms', 'CancelKeyDeletion', { KeyId: key.KeyId })
    await item.waitFor({ state: 'detached' })
  })

  test('the history of a key store has the changes of its cluster and network, and nothing of another cluster', async () => {
    const { Clusters: [{ SubnetMapping, SecurityGroup: GroupId }] } = await aws('cloudhsmv2', 'DescribeClusters', { Filters: { clusterIds: [cluster] } })
    const SubnetIds = Object.values(SubnetMapping)
    const { Cluster } = await callIn(page, 'cloudhsmv2', 'CreateCluster', { HsmType: 'hsm2m.medium', Mode: 'FIPS', SubnetIds })
    const stateOf = async () => (await aws('cloudhsmv2', 'DescribeClusters', { Filters: { clusterIds: [Cluster.ClusterId] } })).Clusters[0].State
    while (await stateOf() === 'CREATE_IN_PROGRESS') await pause(10)
    await aws('cloudhsmv2', 'DeleteCluster', { ClusterId: Cluster.ClusterId })
    const { Events } = await aws('cloudtrail', 'LookupEvents', { LookupAttributes: [{ AttributeKey: 'EventName', AttributeValue: 'CreateCluster' }] })
    const foreign = Events.find(event => event.CloudTrailEvent.includes(Cluster.ClusterId))
    assert.ok(SubnetIds.every(subnet => foreign?.CloudTrailEvent.includes(subnet)))

    await open(`key-stores/${store}`)
    await aws('kms', 'DisconnectCustomKeyStore', { CustomKeyStoreId: store })
    await page.getByRole('main').getByText('Disconnected', { exact: true }).first().waitFor()
    const { NetworkAcls: [{ NetworkAclId }] } = await callIn(page, 'ec2', 'DescribeNetworkAcls', {})
    await callIn(page, 'ec2', 'DeleteNetworkAclEntry', { NetworkAclId, RuleNumber: 100, Egress: false })
    await callIn(page, 'ec2', 'RevokeSecurityGroupIngress', { GroupId, IpPermissions: [{ IpProtocol: 'tcp', FromPort: 2223, ToPort: 2225, UserIdGroupPairs: [{ GroupId }] }] })
    await callIn(page, 'ec2', 'DeleteSubnet', { SubnetId: SubnetMapping[`${region}c`] })
    const history = page.getByRole('region', { name: 'History' })
    for (const name of ['DeleteSubnet', 'RevokeSecurityGroupIngress', 'DeleteNetworkAclEntry', 'CreateHsm']) await history.getByRole('link', { name }).first().waitFor()
    assert.ok(!(await eventsIn(history)).includes(foreign?.EventId ?? ''))
  })
})

/** callInRegion creates a key in another Region. @param {string} region @param {string} name @returns {Promise<any>} */
const callInRegion = (region, name) => page.evaluate(async ([scripts, name, region]) =>
  (await import(scripts + 'session.js')).call({ service: 'kms', name, input: {} }, region), [scripts, name, region])
