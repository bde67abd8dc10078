// What holds on every page: other tabs, other Regions, lost connections, double clicks.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { permissionsFor } from '../../internal/console/web/pages/access/invitationpolicy.js'
import { places } from '../../internal/console/web/pages/find/actions.js'
import { look } from './look.js'
import { aws, callIn, callsOf, createKey, endpoint, keyward, newContext, region, scripts, signedIn, start } from './setup.js'

const page = await signedIn('key-stores')

/** open opens an address. @param {string} address */
const open = address => page.goto(`${start}#/${region}/${address}`)

test('more tabs than a browser has connections show a change without a click', async () => {
  const tabs = [page]
  while (tabs.length < 7) tabs.push(await page.context().newPage())
  for (const tab of tabs.slice(1)) await tab.goto(`${start}#/${region}/key-stores`)
  const [store] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
  for (const name of ['Renamed', store.CustomKeyStoreName]) {
    await Promise.all(tabs.map(tab => tab.getByRole('link', { name: 'Key store' }).or(tab.getByRole('cell')).first().waitFor()))
    await aws('kms', 'UpdateCustomKeyStore', { CustomKeyStoreId: store.CustomKeyStoreId, NewCustomKeyStoreName: name })
    await Promise.all(tabs.map(tab => tab.getByRole('link', { name, exact: true }).waitFor()))
  }
  await Promise.all(tabs.slice(1).map(tab => tab.close()))
})

test('a list that did not change is not rendered again', async () => {
  const KeyId = await createKey()
  await open('keys')
  const readKeys = () => page.evaluateHandle(async scripts =>
    (await (await import(scripts + 'live.js')).readOnce({ service: 'keyward', name: 'FindKeys', input: { MaxResults: 5000 } })).output, scripts)
  await page.getByRole('cell', { name: 'Enabled' }).first().waitFor()
  const before = await readKeys()
  for (let n = 0; n < 2; n++) { // the second reading begins when the first one is shown
    const read = page.waitForRequest(request => request.headers()['x-amz-target']?.endsWith('FindKeys'))
    await aws('kms', 'EnableKey', { KeyId })
    await read
  }
  assert.ok(await before.evaluate((before, after) => before === after, await readKeys()))
})

test('find while typing', async () => {
  const KeyId = await createKey({ Description: 'for the letters' })
  await aws('kms', 'CreateAlias', { AliasName: 'alias/post/office', TargetKeyId: KeyId })
  await open('clusters')
  await page.getByRole('cell').first().waitFor()
  const field = page.getByRole('combobox', { name: 'ID, ARN, alias or name' })
  const option = (/** @type {string} */ name) => page.getByRole('listbox', { name: 'Results' }).getByRole('option', { name })
  await page.keyboard.press('/')
  await field.fill('alice')
  await page.getByText('Press Enter to search events as well.').waitFor()
  await field.fill(`"${KeyId.slice(0, 12)}`)
  await option('alias/post/office').waitFor()
  await field.fill('letters offi')
  await option('alias/post/office').waitFor()
  await page.keyboard.press('ArrowDown')
  await page.getByRole('option', { selected: true, name: 'for the letters' }).waitFor()
  await page.keyboard.press('Enter')
  await page.waitForURL(new RegExp(`/keys/${KeyId}$`))
  await page.locator(`a[href$="${KeyId}/rotations"]`).first().waitFor() // the page, not only its address
  await page.keyboard.press('/')
  await field.fill('rotate')
  await option('Rotate key material').click()
  await page.waitForURL(new RegExp(`/keys/${KeyId}/rotations$`))

  for (const { at, menu, actions } of places) {
    for (const action of Object.keys(actions).slice(-1)) {
      await page.keyboard.press('/')
      await field.fill(`${menu} ${action}`)
      await option(action).click()
      await page.getByRole('menuitem', { name: action, exact: true }).and(page.locator(':focus')).waitFor()
    }
    assert.ok(page.url().includes(`/${at}`))
    const names = await page.getByRole('menuitem').allInnerTexts()
    assert.deepEqual(names, Object.keys(actions))
    await page.keyboard.press('Escape')
  }
})

test('Regions', async () => {
  await open('key-stores')
  await page.getByRole('cell').first().waitFor()
  await page.getByRole('combobox', { name: 'Region' }).selectOption('eu-west-1')
  await page.getByText('A custom key store keeps key material').waitFor()
  assert.ok(page.url().endsWith('#/eu-west-1/key-stores'))
  await page.goBack()
  await page.getByRole('cell').first().waitFor()
})

test('a form asks before it is left, and a double click is one call', async () => {
  await open('key-stores')
  const made = callsOf(page)
  const questions = /** @type {string[]} */ ([])
  page.on('dialog', dialog => {
    questions.push(dialog.message())
    dialog.dismiss()
  })
  await page.getByRole('checkbox', { name: /^Select (?!all)/ }).check()
  await page.getByRole('button', { name: 'Key store actions' }).click()
  await page.getByRole('menuitem', { name: 'Edit' }).click()
  const name = page.getByLabel('Custom key store name')
  const before = await name.inputValue()
  await name.fill('Half')
  await page.keyboard.press('Escape')
  await page.evaluate(() => { location.hash = '#/us-east-1' })
  await page.waitForFunction(() => location.hash.endsWith('/key-stores'))
  assert.equal(questions.length, 2)
  assert.equal(await name.inputValue(), 'Half')
  await name.fill(before + '.')
  await page.getByRole('button', { name: 'Save' }).dblclick()
  await page.getByText('was changed: name.').waitFor()
  assert.equal(made.filter(target => target.endsWith('UpdateCustomKeyStore')).length, 1)
})

test('throttling does not show', async () => {
  const [{ CustomKeyStoreId }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
  await open('key-stores')
  const refused = /** @type {Set<string>} */ (new Set())
  await page.route(`${endpoint}/`, async route => {
    const target = route.request().headers()['x-amz-target']
    if (!target || refused.has(target)) return route.continue()
    refused.add(target)
    return route.fulfill({ response: await route.fetch(), status: 400, json: { __type: 'ThrottlingException', message: 'Rate exceeded' } })
  })
  await open(`key-stores/${CustomKeyStoreId}`)
  await page.getByRole('region', { name: 'History' }).getByRole('listitem').first().waitFor()
  assert.equal(await page.getByText('ThrottlingException').count(), 0)
  assert.ok(refused.size > 0)
  await page.unrouteAll({ behavior: 'wait' })
})

test('keyward stops and starts again', async () => {
  const data = await mkdtemp(`${tmpdir()}/keyward-console-`)
  const up = async (/** @type {string} */ listen) => {
    const process = spawn('keyward', ['up', '--data', data, '--empty', '--listen', listen], { stdio: ['ignore', 'pipe', 'ignore'] })
    const [line] = await once(createInterface(process.stdout), 'line')
    return { process, endpoint: /http:\S+/.exec(line)?.[0] ?? '' }
  }
  let { process, endpoint } = await up('127.0.0.1:0')
  const link = keyward('console', '--data', data)
  const context = await newContext()
  const pages = []
  for (let n = 0; n < 5; n++) {
    const page = await context.newPage()
    await page.goto(link)
    await page.getByText('A custom key store keeps key material').waitFor()
    pages.push(page)
  }
  process.kill('SIGTERM')
  const [code] = await once(process, 'exit')
  assert.equal(code, 0)
  await Promise.all(pages.map(page => page.getByText('keyward has not responded since').waitFor()))
  ;({ process } = await up(new URL(endpoint).host))
  await Promise.all(pages.map(page => page.getByText('keyward has not responded since').waitFor({ state: 'detached' })))
  assert.equal(await pages[0].getByLabel('Access key ID').count(), 0)
  await context.close()
  process.kill('SIGTERM')
  await once(process, 'exit')
  await rm(data, { recursive: true })
})

test('a menu has the focus before the next key arrives', async () => {
  await open('key-stores')
  const button = page.getByRole('button', { name: 'Key store actions' })
  const focused = await button.evaluate((/** @type {HTMLElement} */ element) => {
    element.focus()
    element.click()
    return document.activeElement?.getAttribute('role')
  })
  assert.equal(focused, 'menuitem')
  await page.keyboard.press('Escape')
  assert.ok(await button.evaluate(element => element === document.activeElement))
})

test('long and right-to-left texts stay in their place', async () => {
  const page = await signedIn()
  const hebrew = 'מפתח של החנות'
  const [{ CustomKeyStoreId, CustomKeyStoreName }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
  await aws('kms', 'UpdateCustomKeyStore', { CustomKeyStoreId, NewCustomKeyStoreName: `${hebrew}\u202e${'W'.repeat(200)}` })
  const Tags = [{ TagKey: 'מחלקה', TagValue: 'כספים' }, { TagKey: 'K'.repeat(128), TagValue: 'V'.repeat(256) }]
  const KeyId = await createKey({ Description: `\u2069Invoice \u202egnp.exe ${'W'.repeat(8000)}`, Tags })
  await aws('kms', 'CreateAlias', { AliasName: `alias/${'a'.repeat(250)}`, TargetKeyId: KeyId })
  for (const [name, at, text] of [
    ['texts-key-stores', 'key-stores', hebrew], ['texts-key-store', `key-stores/${CustomKeyStoreId}`, '2 active in 2 zones'], ['texts-clusters', 'clusters', hebrew],
    ['texts-overview', '', hebrew], ['texts-key', `keys/${KeyId}/tags`, 'כספים'],
  ]) {
    await page.goto(`${start}#/${region}/${at}`)
    await page.getByText(text).first().waitFor()
    await look(page, name)
  }
  const description = page.getByRole('definition').filter({ hasText: '[U+2069]Invoice [U+202E]gnp.exe' })
  assert.ok((await description.innerText()).length < 400)
  await description.getByRole('button', { name: 'Show all' }).click()
  await description.getByText('W'.repeat(8000)).waitFor()

  await page.goto(`${start}#/${region}/keys`)
  await page.getByRole('button', { name: /^Preferences/ }).click()
  await page.getByRole('checkbox', { name: 'Tags' }).check()
  await page.getByRole('button', { name: 'Confirm' }).click()
  const [key, value] = await Promise.all(['מחלקה', 'כספים'].map(text => page.getByRole('cell').getByText(text).boundingBox()))
  assert.ok(key && value && key.x < value.x, 'the value of a tag is before its key')
  await aws('kms', 'UpdateCustomKeyStore', { CustomKeyStoreId, NewCustomKeyStoreName: CustomKeyStoreName })
  await page.context().close()
})

test('colleagues who may read everything else do not see the keys in HSMs', async () => {
  const [{ ClusterId: cluster }] = (await aws('cloudhsmv2', 'DescribeClusters', {})).Clusters
  await callIn(page, 'iam', 'CreateUser', { UserName: 'reader' })
  for (const { service, name, input } of permissionsFor('reader', 'read', '111122223333')) await callIn(page, service, name, input)
  const { AccessKey } = await callIn(page, 'iam', 'CreateAccessKey', { UserName: 'reader' })
  const reader = await (await newContext()).newPage()
  await reader.goto(`${start}#/${region}/clusters/${cluster}/keys`)
  await reader.getByLabel('Access key ID').waitFor()
  await reader.evaluate(async ([scripts, accessKeyId, secretAccessKey, region]) =>
    (await import(scripts + 'session.js')).signIn({ accessKeyId, secretAccessKey, sessionToken: '', region }), [scripts, AccessKey.AccessKeyId, AccessKey.SecretAccessKey, region])
  await reader.getByText('This needs the permission keyward:InspectHsmKeys.').waitFor()
  const pages = reader.getByRole('navigation', { name: 'Pages' })
  await pages.getByRole('link', { name: 'Backups' }).waitFor()
  assert.equal(await pages.getByRole('link', { name: /Keys in HSMs|Give an application a key/ }).count(), 0)
  await reader.context().close()
})
