// Signing in and out.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { afterEach, test } from 'node:test'
import { browser, callIn, credentials, endpoint, keyward, link, newContext, region, scripts, signedIn, start } from './setup.js'

const { accessKeyId, secretAccessKey } = credentials

/** The administrator, who calls IAM for the tests. */
const admin = await signedIn()
afterEach(() => Promise.all(browser.contexts().filter(context => context !== admin.context()).map(context => context.close())))

/** signInPage opens the sign-in page in a browser of its own. @param {string} [address] of the page that follows it */
async function signInPage(address = '') {
  const page = await (await newContext()).newPage()
  await page.goto(`${start}#/${region}/${address}`)
  return page
}

/** @param {import('playwright-core').Page} page */
const heading = page => page.getByRole('heading', { name: 'Overview' }).first()

/** @param {import('playwright-core').Page} page @param {{ accessKeyId: string, secretAccessKey: string, sessionToken?: string }} key */
async function typeKey(page, { accessKeyId, secretAccessKey, sessionToken = '' }) {
  await page.getByLabel('Access key ID').fill(accessKeyId)
  await page.getByLabel('Secret access key').fill(secretAccessKey)
  await page.getByLabel('Session token').fill(sessionToken)
  await page.getByRole('button', { name: 'Sign in', exact: true }).click()
}

/** @param {import('playwright-core').Page} page */
async function signOut(page) {
  await page.getByRole('button', { name: 'admin' }).click()
  await page.getByRole('menuitem', { name: 'Sign out' }).click()
}

test('an access key that is typed in', async () => {
  const page = await (await newContext()).newPage()
  const requests = /** @type {string[]} */ ([])
  const failed = /** @type {string[]} */ ([])
  page.on('request', request => requests.push(request.url()))
  page.on('response', response => { if (!response.ok()) failed.push(response.url()) })
  await page.goto(start)
  await page.getByLabel('Access key ID').waitFor()
  assert.deepEqual([requests.filter(url => !url.startsWith(endpoint)), failed], [[], []])

  await typeKey(page, { accessKeyId, secretAccessKey: 'wrong' })
  await page.getByRole('alert').getByText('SignatureDoesNotMatch').waitFor()
  await page.getByText('The request signature we calculated does not match the signature you provided.').waitFor()
  assert.equal(await page.getByLabel('Access key ID').inputValue(), accessKeyId)
  assert.equal(await page.evaluate(async scripts => (await import(scripts + 'kept.js')).read('session'), scripts), undefined)

  await typeKey(page, { accessKeyId: `"${accessKeyId}",`, secretAccessKey: `\u00a0${secretAccessKey} ` })
  await heading(page).waitFor()
  await page.getByRole('button', { name: 'admin 111122223333' }).waitFor()
})

test('credentials that are pasted', async () => {
  const context = await newContext({ permissions: ['clipboard-read', 'clipboard-write'] })
  const page = await context.newPage()
  await page.goto(start)
  const texts = [
    `export AWS_ENDPOINT_URL='x'\nexport AWS_ACCESS_KEY_ID='${accessKeyId}'\nexport AWS_SECRET_ACCESS_KEY='${secretAccessKey}'\nexport AWS_REGION='eu-west-1'\n`,
    `[default]\naws_access_key_id = ${accessKeyId}\naws_secret_access_key = ${secretAccessKey}\nregion=eu-west-1\n`,
    JSON.stringify({ Credentials: { AccessKeyId: accessKeyId, SecretAccessKey: secretAccessKey, SessionToken: 'token' } }, null, 2),
    `$env:AWS_ACCESS_KEY_ID = “${accessKeyId}”\r\n$env:AWS_SECRET_ACCESS_KEY = “${secretAccessKey}”\r\n`,
  ]
  assert.equal(await page.getByLabel('Region').inputValue(), 'us-east-1')
  for (const text of texts) {
    for (const label of ['Access key ID', 'Secret access key', 'Region']) await page.getByLabel(label).fill('')
    await page.evaluate(text => navigator.clipboard.writeText(text), text)
    await page.getByLabel('Region').focus()
    await page.keyboard.press('ControlOrMeta+V')
    assert.equal(await page.getByLabel('Access key ID').inputValue(), accessKeyId)
    assert.equal(await page.getByLabel('Secret access key').inputValue(), secretAccessKey)
    assert.equal(await page.getByLabel('Region').inputValue(), text.includes('eu-west-1') ? 'eu-west-1' : '')
  }
  assert.equal(await page.getByLabel('Session token').inputValue(), 'token')
})

test('the link of keyward console, and what the browser keeps', async () => {
  const page = await (await newContext()).newPage()
  await page.goto(link)
  await heading(page).waitFor()
  assert.equal(page.url(), `${start}#/${region}`)
  assert.deepEqual(await page.evaluate(() => [document.cookie, localStorage.length, sessionStorage.length]), ['', 0, 0])
  const kept = await page.evaluate(async scripts => {
    const { credentials } = await (await import(scripts + 'kept.js')).read('session')
    const days = /** @type {CryptoKey[]} */ (Object.values(credentials.days))
    const exported = days.map(key => crypto.subtle.exportKey('raw', key).then(() => 'exported', error => error.name))
    return { text: JSON.stringify(credentials), exported: await Promise.all(exported) }
  }, scripts)
  assert.ok(kept.exported.length > 0 && kept.exported.every(result => result === 'InvalidAccessError'), String(kept.exported))
  assert.ok(!kept.text.includes(secretAccessKey))
  assert.ok(!Buffer.from(link.split('=')[1], 'base64url').toString().includes(secretAccessKey))
})

test('the link in an open tab', async () => {
  const page = await signInPage('keys')
  await page.getByLabel('Access key ID').waitFor()
  await page.goto(link) // the browser does not load the page again
  await page.getByRole('heading', { name: 'Customer managed keys' }).waitFor()
  assert.equal(await page.title(), 'Customer managed keys · keyward')
  await page.goto(link)
  await page.getByText('You are signed in as admin.').waitFor()
  await page.goto(link.slice(0, -9))
  await page.getByText('You are still signed in as admin.').waitFor()
  assert.equal(page.url(), `${start}#/${region}/keys`)
  await page.goBack()
  assert.ok(!page.url().includes('signin'))
})

test('a code for an endpoint on another machine', async () => {
  const env = { ...process.env, AWS_ENDPOINT_URL: 'https://keys.example.com' }
  const code = execFileSync('keyward', ['console'], { encoding: 'utf8', env, stdio: ['ignore', 'pipe', 'ignore'] }).trim()
  assert.match(code, /^[\w-]+$/)
  const page = await signInPage()
  await page.getByLabel('Link or code').fill('nonsense')
  await page.keyboard.press('Enter')
  await page.getByText('The sign-in code is not valid.').waitFor()
  await page.getByLabel('Link or code').fill(code)
  await page.keyboard.press('Enter')
  await heading(page).waitFor()
})

test('all tabs share a sign-in', async () => {
  const page = await signedIn('')
  await page.reload()
  await heading(page).waitFor()
  const second = await page.context().newPage()
  await second.goto(start)
  await heading(second).waitFor()
  await second.goto(`${start}#/${region}/key-stores`)
  await signOut(page)
  for (const tab of [page, second]) await tab.getByLabel('Access key ID').waitFor()
  await second.goBack()
  await second.getByLabel('Access key ID').waitFor()
  assert.equal(await heading(second).count(), 0)
})

test('a misspelt address signs nobody out', async () => {
  const page = await signedIn()
  const nowhere = 'There is no such page'
  const addresses = [
    ['#/us-east1/keys', nowhere], ['#/keys', 'Customer managed keys'], ['#/US-EAST-1', nowhere], ['#keys', 'Overview'], ['#/us-east-1%2F/keys', nowhere],
    ['#/xx-nowhere-9/keys', 'Customer managed keys'], [`#/${region}/100%`, nowhere],
  ]
  for (const [address, name] of addresses) {
    await page.goto(start + address)
    await page.getByRole('heading', { name }).waitFor()
  }
  for (const address of ['#/us-east1/keys', '#/%/keys']) {
    await page.goto(start + address)
    await page.reload()
    await page.getByRole('heading', { name: nowhere }).waitFor()
  }
  await page.getByRole('link', { name: 'Go to the overview' }).press('Enter')
  await heading(page).waitFor()

  await page.keyboard.press('/')
  await page.getByLabel('ID, ARN, alias or name').fill('arn:aws:kms:us-east1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab')
  await page.keyboard.press('Enter')
  await page.getByText('us-east1 is not a valid Region name').waitFor()
  await callIn(page, 'sts', 'GetCallerIdentity', {})
})

test('an access key that is deactivated', async () => {
  await callIn(admin, 'iam', 'CreateUser', { UserName: 'leaver' })
  const { AccessKey } = await callIn(admin, 'iam', 'CreateAccessKey', { UserName: 'leaver' })
  const page = await signInPage('keys')
  await typeKey(page, { accessKeyId: AccessKey.AccessKeyId, secretAccessKey: AccessKey.SecretAccessKey })
  await page.getByRole('button', { name: 'leaver' }).waitFor()
  await page.getByText('Other keys cannot be listed').waitFor() // refused calls are made again when somebody's access changes
  await callIn(admin, 'iam', 'UpdateAccessKey', { UserName: 'leaver', AccessKeyId: AccessKey.AccessKeyId, Status: 'Inactive' })
  await page.getByText('UnrecognizedClientException: The security token included in the request is invalid.').waitFor()
  await page.getByLabel('Access key ID').waitFor()
})

test('a role that may do little', async () => {
  const trust = { Version: '2012-10-17', Statement: { Effect: 'Allow', Action: 'sts:AssumeRole', Principal: { AWS: 'arn:aws:iam::111122223333:root' } } }
  const { Role } = await callIn(admin, 'iam', 'CreateRole', { RoleName: 'visitor', AssumeRolePolicyDocument: JSON.stringify(trust) })
  const little = { Version: '2012-10-17', Statement: { Effect: 'Allow', Action: ['kms:ListKeys', 'kms:ListAliases'], Resource: '*' } }
  await callIn(admin, 'iam', 'PutRolePolicy', { RoleName: 'visitor', PolicyName: 'little', PolicyDocument: JSON.stringify(little) })
  const { Credentials } = await callIn(admin, 'sts', 'AssumeRole', { RoleArn: Role.Arn, RoleSessionName: 'tuesday' })
  const page = await signInPage('nothing')
  await typeKey(page, { accessKeyId: Credentials.AccessKeyId, secretAccessKey: Credentials.SecretAccessKey, sessionToken: Credentials.SessionToken })
  await page.getByRole('button', { name: 'visitor/tuesday' }).waitFor()
  const missing = { '': 'keyward:DiagnoseKeyStore', 'key-stores': 'kms:DescribeCustomKeyStores', clusters: 'cloudhsm:DescribeClusters', backups: 'cloudhsm:DescribeBackups', events: 'cloudtrail:LookupEvents' }
  for (const [address, action] of Object.entries(missing)) {
    await page.goto(`${start}#/${region}/${address}`)
    await page.getByText(`This needs the permission ${action}.`).first().waitFor()
  }
  await page.goto(`${start}#/${region}/keys`)
  await page.getByRole('heading', { name: 'Customer managed keys' }).waitFor()
})

test('a browser whose clock is wrong', async () => {
  const page = await signInPage('keys')
  const failed = /** @type {string[]} */ ([])
  page.on('response', async response => { if (!response.ok()) failed.push(await response.text()) })
  for (const hours of [-1, 7, 50]) {
    await page.clock.setSystemTime(Date.now() + hours * 3600_000)
    await typeKey(page, credentials)
    await page.getByText('A KMS key encrypts').waitFor()
    await signOut(page)
  }
  assert.deepEqual(failed, [])
})

test('foreign pages and injected scripts', async () => {
  const injected = await admin.evaluate(() => {
    const script = document.createElement('script')
    const attempts = [
      () => { script.src = 'data:text/javascript,1' }, () => { script.text = '1' }, () => { document.body.innerHTML = '<img src=x onerror=alert(1)>' },
    ]
    return attempts.map(attempt => { try { attempt(); return 'done' } catch (error) { return /** @type {Error} */ (error).name } })
  })
  assert.deepEqual(injected, ['TypeError', 'TypeError', 'TypeError'])
  const styled = await admin.evaluate(() => {
    const style = document.createElement('style')
    style.textContent = 'body { display: none }'
    document.head.append(style)
    return getComputedStyle(document.body).display
  })
  assert.equal(styled, 'block')

  const foreign = await (await newContext()).newPage()
  await foreign.route('http://foreign.example/', route => route.fulfill({ contentType: 'text/html', body: `<iframe src="${start}"></iframe>` }))
  await foreign.goto('http://foreign.example/')
  assert.equal(await foreign.frameLocator('iframe').getByLabel('Access key ID').count(), 0)
  assert.equal(await foreign.evaluate(url => fetch(url).then(() => 'read', () => 'refused'), start), 'refused')
  assert.equal((await fetch(start, { headers: { origin: 'http://foreign.example' } })).headers.get('access-control-allow-origin'), null)
})
