// Weeks later: what a deleted key left in the HSMs, and time ranges. These tests move the clock of the installation.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { after, before, describe, test } from 'node:test'
import { fromNow } from '../../internal/console/web/kit/time.js'
import { look } from './look.js'
import { aws, keyward, region, scripts, signedIn, start } from './setup.js'

/** @type {import('playwright-core').Page} */
let page

/** @param {string} address */
const open = address => page.goto(`${start}#/${region}/${address}`)

describe('weeks later', () => {
  before(async () => { page = await signedIn() })
  after(() => page.context().close())

  test('key material that a deleted key left in the HSMs', async () => {
    const [{ CustomKeyStoreId }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
    const { KeyMetadata: { KeyId, Arn } } = await aws('kms', 'CreateKey', { Origin: 'AWS_CLOUDHSM', CustomKeyStoreId })
    await aws('kms', 'ScheduleKeyDeletion', { KeyId, PendingWindowInDays: 7 })
    await aws('kms', 'DisconnectCustomKeyStore', { CustomKeyStoreId })
    await open(`key-stores/${CustomKeyStoreId}`)
    await page.getByRole('main').getByText('Disconnected', { exact: true }).first().waitFor()
    keyward('clock', 'advance', '8d')

    await open('events/EventName/DeleteKey')
    await page.getByRole('link', { name: 'DeleteKey', exact: true }).press('Enter')
    await page.getByText('The key material was not deleted from the HSMs').waitFor()
    await page.getByText('It may have been deleted since').waitFor()
    await page.getByRole('button', { name: 'Check the HSMs' }).click()
    await page.getByText('It is still in the HSMs').waitFor()
    const command = await page.locator('pre', { hasText: 'key-store' }).innerText()
    assert.equal(command, `keyward key-store delete-orphans ${CustomKeyStoreId} --key ${Arn}`)
    await look(page, 'event-orphan')

    await aws('kms', 'ConnectCustomKeyStore', { CustomKeyStoreId })
    await page.getByRole('button', { name: 'Check the HSMs' }).waitFor({ state: 'detached' })
    await page.getByText('It is still in the HSMs').waitFor()
    execFileSync('bash', ['-ec', `${command} --yes`])
    await page.getByText('The key material is no longer in').waitFor()
    assert.equal(await page.locator('pre', { hasText: 'key-store' }).count(), 0)
    await look(page, 'event-orphan-gone')

    await open(`key-stores/${CustomKeyStoreId}`)
    await page.getByText('Everything is healthy').waitFor()
  })

  test('times count by the clock of the installation', async () => {
    const { KeyMetadata: { KeyId: before } } = await aws('kms', 'CreateKey', { Description: 'Ends' })
    await aws('kms', 'ScheduleKeyDeletion', { KeyId: before, PendingWindowInDays: 30 })
    await open('events')
    const rows = page.getByRole('row')
    await page.getByLabel('Time range').selectOption('1 hour')
    await rows.filter({ hasText: before }).first().waitFor()
    keyward('clock', 'advance', '17d')
    await rows.filter({ hasText: before }).first().waitFor({ state: 'detached' })
    const { KeyMetadata: { KeyId } } = await aws('kms', 'CreateKey', {})
    await rows.filter({ hasText: KeyId }).waitFor()

    await open('')
    await page.getByRole('region', { name: 'Latest changes' }).getByText('17 days ago').first().waitFor()
    await page.getByRole('listitem').filter({ hasText: 'Ends' }).getByText(/will be deleted in 1[23] days/).waitFor()
  })

  test('the list of end dates, and its warnings on the overview', async () => {
    await open('')
    await page.getByRole('link', { name: 'All expirations' }).click()
    const rows = page.getByRole('region', { name: 'Expirations' }).getByRole('row')
    await rows.nth(1).filter({ hasText: /waiting period for KMS key .*Note.*in 1[23] days.*cancel-key-deletion/ }).getByRole('link').waitFor()
    await rows.filter({ hasText: /The certificate of cluster-.*OK.*in \d+ years/ }).getByRole('link').waitFor()

    // The machine's clock ends most kinds, so the test changes the answers.
    const end = (/** @type {number} */ days) => ({ End: Date.now() / 1000 + days * 86_400, RemainingSeconds: days * 86_400, State: 'at risk' })
    const added = [
      { ...end(-2), Kind: 'database-password', What: 'The password of the database', Node: 'b', Fails: 'New connections fail.', Advice: 'Give it a later date.' },
      { ...end(5), Kind: 'mtls-anchor', What: 'The mTLS trust anchor', Fails: 'The HSMs refuse clients.', Advice: 'Register a new CA.' },
      { ...end(5), Kind: 'enclave-root', What: 'An unrelated certificate', Fails: 'Requests fail.', Advice: 'Trust a new one.' },
    ]
    await page.route('**/', async (route, request) => {
      const name = request.headers()['x-amz-target']?.split('.').at(-1)
      if (name !== 'ListEndings' && name !== 'DiagnoseKeyStore') return route.continue()
      const json = await (await route.fetch()).json()
      json.Endings?.unshift(...added)
      json.ReportedEndings = [{ Kind: added[1].Kind, End: added[1].End }]
      await route.fulfill({ json: { ...json, Warnings: [`The mTLS trust anchor ends on ${new Date(added[1].End * 1000).toISOString().slice(0, 10)}.`] } })
    })
    await page.reload()
    await rows.nth(1).filter({ hasText: /Node b.*Expired.*2 days ago.*Give it a later date/ }).waitFor()
    await look(page, 'end-dates')
    await open('')
    const health = page.getByRole('region', { name: 'Health' }).getByRole('listitem')
    await health.filter({ hasText: /The password of the database Expired 2 days ago/ }).waitFor()
    await health.filter({ hasText: 'The mTLS trust anchor ends on' }).waitFor()
    await health.filter({ hasText: 'An unrelated certificate' }).waitFor() // it expires on the same day
    assert.equal(await health.filter({ hasText: /mTLS trust anchor|KMS key/ }).count(), 2, 'the anchor or the key is named twice')
    await look(page, 'overview-end-dates')
    await page.unrouteAll({ behavior: 'ignoreErrors' })
  })

  test('the use of access keys counts by the clock of the machine', async () => {
    await open('users/admin/security-credentials')
    await page.getByRole('cell', { name: /^(just now|in a moment|\d+ minutes? ago), / }).first().waitFor()
  })

  test('the material of a key that exists stays', async () => {
    const { KeyMetadata: { Arn: ARN } } = await aws('kms', 'CreateKey', {})
    await page.evaluate(async ([scripts, ARN]) => {
      const { html, render } = await import(scripts + 'vendor/preact.js')
      const { LeftMaterial } = await import(scripts + 'pages/events/leftmaterial.js')
      const additionalEventData = { clusterId: 'cluster-1', customKeyStoreId: 'cks-1', backingKeysDeletionStatus: '[{"backingKeyId":"1","deletionStatus":"FAILURE"}]' }
      const main = document.createElement('main')
      document.body.replaceChildren(main)
      render(html`<${LeftMaterial} record=${{ eventName: 'DeleteKey', additionalEventData, resources: [{ ARN }] }} />`, main)
    }, [scripts, ARN])
    await page.getByText('The KMS key exists again. Do not delete its key material.').waitFor()
    assert.equal(await page.locator('pre').count(), 0)
  })
})

test('distances of time name no day of the calendar, which they do not know', () => {
  const now = new Date('2026-03-10T01:00Z')
  const distances = ['2026-03-08T20:00Z', '2026-03-10T00:59:50Z', '2026-03-10T01:00:20Z', '2026-04-20T00:00Z'].map(at => fromNow(new Date(at), now))
  assert.deepEqual(distances, ['1 day ago', 'just now', 'in a moment', 'in 1 month'])
})
