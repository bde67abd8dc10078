// What pages claim after old events have left the database.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { examine } from './examine.js'
import { keyboardOf } from './keyboard.js'
import { aws, createKey, keyward, signedIn } from './setup.js'

const key = await createKey()
await aws('kms', 'GenerateDataKey', { KeyId: key, KeySpec: 'AES_256' })
keyward('admin', 'trail', 'deliver')
keyward('admin', 'trail', 'retention', '--days', '2', '--yes')
keyward('clock', 'advance', '5d')
while (!JSON.parse(keyward('admin', 'trail', 'verify', '--json')).expiredBefore) await pause(200)

const page = await signedIn()
const { open, press, section } = keyboardOf(page)

test('a key is not called unused for a time that is out of sight', async () => {
  await open(`keys/${key}/access`)
  await press('Yesterday')
  await section('Who used this key').getByText('This key was not used yesterday').waitFor()
  assert.equal(await page.getByText('The counts are complete only since').count(), 0)

  await press('Last 30 days')
  await page.getByText('The counts are complete only since').waitFor()
  assert.equal(await page.getByText('This key was not used').count(), 0)
})

test('the event history says when it begins', async () => {
  await open('events')
  const shown = await page.getByText('Event history goes back to').locator('time').getAttribute('datetime')
  const { expiredBefore } = JSON.parse(keyward('admin', 'trail', 'verify', '--json'))
  assert.ok(Number(new Date(shown ?? '')) > Date.parse(expiredBefore) - 2 * 3_600_000, `${shown} is long before ${expiredBefore}`)
})

test('the pages are accessible', t => examine(t, [
  { name: 'short-events', address: 'events', text: 'Event history goes back to' },
  { name: 'short-usage', address: `keys/${key}/access`, text: 'Who used this key', open: page => page.getByRole('button', { name: 'Last 30 days' }).click() },
], page))
