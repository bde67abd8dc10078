// Signing in through a company's identity provider: to the console, and for a command. Also the page of providers.
import assert from 'node:assert/strict'
import { exec } from 'node:child_process'
import { createHash, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { networkInterfaces } from 'node:os'
import { after, afterEach, test } from 'node:test'
import { promisify } from 'node:util'
import { examine } from './examine.js'
import { keyboardOf } from './keyboard.js'
import { look } from './look.js'
import { clientId, password, startProvider } from './provider.js'
import { aws, callIn, credentials, endpoint, newContext, region, scripts, signedIn, start } from './setup.js'

/** @typedef {import('playwright-core').Page} Page */

const provider = await startProvider()
after(provider.stop)
provider.setPerson('ada', { groups: ['engineering'] })
provider.setPerson('grace', { groups: ['engineering', 'security'] })
provider.setPerson('guest', { groups: ['<b>visitors'] })

const admin = await signedIn()
const opened = /** @type {Page[]} */ ([])
/** What content security policies have blocked in them. */
const blocked = /** @type {string[]} */ ([])
afterEach(async () => {
  await Promise.all(opened.splice(0).map(page => page.context().close()))
  assert.deepEqual(blocked.splice(0), [])
})

/** shell runs a command line. Commands call the providers, which are in this process, so they must not block it. @param {string} line */
const shell = async line => (await promisify(exec)(line)).stdout
const groups = '--group engineering=developer --policy developer=PowerUserAccess --group security=auditor --policy auditor=ReadOnlyAccess'
const added = await shell(`keyward admin sign-in add --url ${endpoint} --issuer ${provider.issuer} --client-id ${clientId} --name 'Example Corp' ${groups}`)

/** newPage opens a browser of its own. */
async function newPage() {
  const page = await (await newContext({ permissions: ['clipboard-read', 'clipboard-write'] })).newPage()
  opened.push(page)
  page.on('console', message => { if (message.text().includes('Content Security Policy')) blocked.push(message.text()) })
  return page
}

/** signInPage opens the sign-in page in a browser of its own. @param {string} [address] of the page that follows it */
async function signInPage(address = 'nothing') {
  const page = await newPage()
  await page.goto(`${start}#/${region}/${address}`)
  return page
}

/** @param {Page} page */
const button = page => page.getByRole('button', { name: 'Sign in with Example Corp' })

/** typePassword fills in the provider's form. @param {Page} page @param {string} name */
async function typePassword(page, name) {
  await page.getByLabel('User name').fill(name)
  await page.getByLabel('Password').fill(password)
  await page.keyboard.press('Enter')
}

/** @param {Page} page @param {string} name */
async function signIn(page, name) {
  await button(page).press('Enter')
  await typePassword(page, name)
}

/** refused waits for a message on the sign-in page. Neither the address nor the browser has anything of the attempt. @param {Page} page @param {string | RegExp} message */
async function refused(page, message) {
  await page.getByRole('alert').getByText(message).waitFor()
  await button(page).waitFor()
  assert.equal(new URL(page.url()).search, '')
  assert.equal(await page.evaluate(async scripts => (await import(scripts + 'kept.js')).read('session'), scripts), undefined)
}

/** failed waits for a page of the installation that explains a failure. @param {Page} page @param {string} name its heading @param {string | RegExp} hasText */
async function failed(page, name, hasText) {
  await page.getByRole('heading', { name }).waitFor()
  await page.getByRole('alert').filter({ hasText }).waitFor()
}

/** changeAnswers returns a function that sets parameters of later answers. Playwright does not route redirects, so a script changes them. @param {Page} page */
async function changeAnswers(page) {
  await page.addInitScript(start => {
    const url = new URL(location.href)
    if (!url.href.startsWith(`${start}?code=`)) return
    for (const [name, value] of Object.entries(JSON.parse(sessionStorage.getItem('change') ?? '{}'))) url.searchParams.set(name, value)
    history.replaceState(null, '', url)
  }, start)
  return (/** @type {Record<string, string>} */ next) => page.evaluate(next => sessionStorage.setItem('change', JSON.stringify(next)), next)
}

/** login opens the address that `aws login` prints, and returns its state. @param {Page} page @param {string} [listener] without one, as with --remote */
async function login(page, listener) {
  const state = randomUUID()
  await page.goto(`${endpoint}/v1/authorize?${new URLSearchParams({
    response_type: 'code', client_id: `arn:aws:signin:::devtools/${listener ? 'same' : 'cross'}-device`, state, scope: 'openid',
    redirect_uri: listener ?? `${endpoint}/v1/sessions/confirmation`, code_challenge_method: 'SHA-256', code_challenge: createHash('sha256').update(state).digest('base64url'),
  })}`)
  return state
}

/** listen starts the server of a command, and returns its redirect URI. @param {import('node:test').TestContext} t @param {string} ip */
async function listen(t, ip) {
  const server = createServer((_, response) => response.setHeader('Connection', 'close').end('Return to the terminal')).listen(0, ip)
  await once(server, 'listening')
  t.after(() => void server.close())
  return `http://${ip.includes(':') ? `[${ip}]` : ip}:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}/oauth/callback`
}

/** @param {Page} page */
const yes = page => page.getByRole('button', { name: 'Yes, I typed this address' })

test('a colleague signs in, and returns to the page that she asked for', async () => {
  const page = await signInPage('keys')
  await button(page).waitFor()
  assert.equal(await page.getByLabel('Access key ID').isVisible(), false)
  await look(page, 'sign-in-provider')
  const answer = page.waitForRequest(request => request.url().startsWith(`${start}?code=`))
  await signIn(page, 'ada')
  await page.getByRole('heading', { name: 'Customer managed keys' }).waitFor()
  await page.getByRole('button', { name: 'ada@example.com developer' }).waitFor()
  await look(page, 'signed-in-person')
  assert.equal(page.url(), `${start}#/${region}/keys`)
  const { entries } = await (await page.context().newCDPSession(page)).send('Page.getNavigationHistory')
  assert.deepEqual(entries.filter(({ url }) => url.includes('code=')), [])
  assert.deepEqual(await page.evaluate(() => [localStorage.length, sessionStorage.length]), [0, 0])

  const { KeyMetadata } = await callIn(page, 'kms', 'CreateKey', {})
  const { Events } = await aws('keyward', 'GetHistory', { Resources: [KeyMetadata.KeyId] })
  assert.deepEqual(Events.map(event => event.Username), ['ada@example.com'])

  await page.goto((await answer).url()) // a second time
  await page.getByText('You are still signed in as developer/ada@example.com.').waitFor()
  await page.getByText('state mismatch').waitFor()
})

test('a person with two roles chooses one, and signs in again when the session expires', async () => {
  const page = await signInPage('users')
  await signIn(page, 'grace')
  await page.getByRole('radio', { name: 'developer' }).press('Space')
  await look(page, 'sign-in-roles')
  await page.getByRole('radio', { name: 'auditor' }).press('Space')
  await page.getByRole('button', { name: 'Continue' }).press('Enter')
  await page.getByRole('button', { name: 'grace@example.com auditor' }).waitFor()
  await page.getByRole('row', { name: 'admin Administrator' }).waitFor()

  // Sessions last at least 15 minutes of the machine's clock, so this is the answer that the page would get then.
  const body = '<ErrorResponse><Error><Code>ExpiredToken</Code><Message>The security token included in the request is expired</Message></Error></ErrorResponse>'
  await page.route(`${endpoint}/`, (route, request) =>
    (request.postData()?.startsWith('Action=ListRoles') ? route.fulfill({ status: 403, headers: { date: new Date().toUTCString() }, body }) : route.continue()))
  await page.getByRole('link', { name: 'Roles', exact: true }).press('Enter')
  await page.getByText('Your session has expired.').waitFor()
  await page.unrouteAll({ behavior: 'wait' })
  await button(page).waitFor()
  await look(page, 'sign-in-expired')
  provider.setPerson('grace', { groups: ['security'] })
  await button(page).press('Enter') // the provider remembers her
  await page.getByRole('heading', { name: 'Roles' }).waitFor()
  await page.getByRole('button', { name: 'grace@example.com auditor' }).waitFor()
})

test('a person without a role, and one who cancels', async () => {
  const page = await signInPage('keys')
  await button(page).press('Enter')
  await page.getByRole('button', { name: 'Cancel' }).press('Enter')
  await failed(page, 'You are not signed in', 'access_denied')
  await page.getByRole('link', { name: 'Try again' }).press('Enter')
  await typePassword(page, 'guest')
  await failed(page, 'You are not signed in', /guest@example.com has no role .*<b>visitors/)
  await look(page, 'sign-in-refused')
  await page.getByRole('link', { name: 'Use another account' }).press('Enter')
  await typePassword(page, 'ada')
  await page.getByRole('button', { name: 'ada@example.com' }).waitFor()
  await page.getByRole('heading', { name: 'Customer managed keys' }).waitFor()
})

test('answers with another state, issuer or code', async () => {
  const page = await signInPage()
  const changeAnswer = await changeAnswers(page)
  const redeemed = /** @type {string[]} */ ([])
  page.on('request', request => { if (request.url().endsWith('/v1/token')) redeemed.push(request.url()) })
  await changeAnswer({ state: 'another' })
  await signIn(page, 'ada')
  await refused(page, 'state mismatch')
  await changeAnswer({ iss: 'https://other.example' })
  await button(page).press('Enter')
  await refused(page, `The sign-in response did not come from ${endpoint}.`)
  assert.deepEqual(redeemed, [])
  await changeAnswer({ code: 'another' })
  await button(page).press('Enter')
  await refused(page, /code/)
})

// For browsers, localhost and the provider's 127.0.0.1 are two sites. So the cookie must survive the provider's redirect, as in a company.
test("the console at another address leads to the installation's", async t => {
  const moveTo = (/** @type {string} */ url) => shell(`keyward admin sign-in add --issuer ${provider.issuer} --url ${url}`)
  const address = endpoint.replace('127.0.0.1', 'localhost')
  await moveTo(address)
  t.after(() => moveTo(endpoint))
  const page = await signInPage('keys')
  const link = page.getByRole('link', { name: `Go to ${address} to sign in with Example Corp` })
  await link.waitFor()
  await look(page, 'sign-in-elsewhere')
  await link.press('Enter')
  await signIn(page, 'ada')
  await page.getByRole('button', { name: 'ada@example.com developer' }).waitFor()
  assert.equal(page.url(), `${address}/console/#/${region}/keys`)
})

test('a command gets its code after the person has confirmed the address', async t => {
  const page = await newPage()
  provider.setPerson('lin', { groups: ['engineering', 'security'] })
  const ipv6 = Object.values(networkInterfaces()).flat().some(one => one?.address === '::1')
  for (const [n, ip] of (ipv6 ? ['127.0.0.1', '::1'] : ['127.0.0.1']).entries()) {
    const listener = await listen(t, ip)
    const state = await login(page, listener)
    if (n === 0) await typePassword(page, 'lin')
    await page.getByText(endpoint, { exact: true }).waitFor()
    await page.getByText('Up to 12 hours').waitFor()
    if (n === 0) await look(page, 'login-question')
    await yes(page).press('Enter') // without a role, the focus moves to the first one
    for (const key of ['Space', 'Tab', 'Enter']) await page.keyboard.press(key)
    await page.getByText('Return to the terminal').waitFor()
    const { origin, pathname, searchParams } = new URL(page.url())
    assert.deepEqual([origin + pathname, searchParams.get('state'), searchParams.has('code')], [listener, state, true])
  }

  await login(page, await listen(t, '127.0.0.1'))
  await page.getByRole('button', { name: 'No, I did not' }).press('Enter')
  await page.getByRole('heading', { name: 'You declined the sign-in' }).waitFor()
  await look(page, 'login-declined')
  await login(page, 'https://other.example/callback')
  await failed(page, 'This sign-in cannot continue', 'redirect')
  await look(page, 'login-invalid')
})

test('a command on another machine gets its code by copying', async () => {
  const page = await newPage()
  const state = await login(page)
  await typePassword(page, 'ada')
  await page.getByText('developer', { exact: true }).waitFor()
  await look(page, 'login-one-role')
  await page.waitForLoadState()
  const counts = await yes(page).evaluate(async button => { // the second half of a double click on another site's window, which has just closed
    await new Promise(resolve => setTimeout(resolve, 600)) // this page was behind it
    const click = new MouseEvent('click', { detail: 1, cancelable: true }) // its time precedes the focus, however slow the machine is
    dispatchEvent(new Event('focus'))
    return button.dispatchEvent(click)
  })
  assert.equal(counts, false)
  await yes(page).click({ delay: 600 })
  await page.getByRole('button', { name: 'Copy the code' }).waitFor()
  await look(page, 'login-code')
  await page.getByRole('button', { name: 'Copy the code' }).press('Enter')
  await page.getByRole('button', { name: 'Copied' }).waitFor()
  const answer = new URLSearchParams(atob(await page.evaluate(() => navigator.clipboard.readText())))
  assert.deepEqual([answer.get('state'), answer.has('code')], [state, true])
})

test('access keys work while the provider fails', async t => {
  const page = await signInPage()
  provider.overrideClaims({ nonce: 'another' })
  t.after(() => provider.overrideClaims({}))
  await signIn(page, 'ada')
  await failed(page, 'The identity provider failed', provider.issuer)
  await look(page, 'sign-in-provider-failed')
  await page.getByRole('link', { name: 'Open the console' }).press('Enter')
  await page.getByText('Other ways to sign in').press('Enter')
  await page.getByLabel('Access key ID').fill(credentials.accessKeyId)
  await page.getByLabel('Secret access key').fill(credentials.secretAccessKey)
  await page.keyboard.press('Enter')
  await page.getByRole('button', { name: 'admin 111122223333' }).waitFor()
})

test('a provider without a URL shows the command that repairs it', async t => {
  const old = await startProvider()
  t.after(old.stop)
  old.setPerson('joan', { groups: ['security'] })
  const tags = { 'client-id': clientId, name: 'Old Corp', scopes: 'openid email groups' }
  await shell(`aws iam create-open-id-connect-provider --url ${old.issuer} --client-id-list ${clientId} --tags ${
    Object.entries(tags).map(([key, value]) => `'Key=keyward:sign-in/${key},Value=${value}'`).join(' ')}`)
  await shell(`keyward admin sign-in add --issuer ${old.issuer} ${groups}`)
  t.after(() => shell(`keyward admin sign-in remove --issuer ${old.issuer}`))

  const page = await signInPage()
  const command = await page.locator('.command pre').filter({ hasText: old.issuer }).textContent()
  await button(page).waitFor()
  assert.equal(await page.getByRole('button', { name: 'Sign in with Old Corp' }).count(), 0)
  await look(page, 'sign-in-missing-url')

  const { open, section } = keyboardOf(admin)
  await open('identity-providers')
  await section('Example Corp').getByText(/\S+\/v1\/callback\/\w+/.exec(added)?.[0] ?? added).waitFor()
  assert.equal(await section('Old Corp').locator('.command pre').textContent(), command)
  await look(admin, 'identity-providers-both')
  await shell(String(command))
  await section('Old Corp').getByText(`Users who sign in through ${endpoint}`).waitFor()
  assert.equal(await section('Old Corp').locator('.command pre').count(), 0)

  await login(page)
  await page.getByRole('link', { name: 'Sign in with Example Corp' }).waitFor()
  await look(page, 'login-providers')
  await page.getByRole('link', { name: 'Sign in with Old Corp' }).press('Enter')
  await typePassword(page, 'joan')
  await page.getByText('joan@example.com at Old Corp').waitFor()
})

test('pages', t => examine(t, [
  { name: 'identity-providers', address: 'identity-providers', text: 'engineering' },
  { name: 'identity-providers-remove', address: 'identity-providers', text: 'engineering', open: page => page.getByRole('button', { name: 'Remove' }).click() },
  { name: 'identity-providers-revoke', address: 'identity-providers', text: 'engineering', open: page => page.getByRole('button', { name: 'Revoke a person' }).click() },
  { name: 'role-revoke', address: 'roles/developer', text: 'Summary', open: page => page.getByRole('button', { name: 'Revoke sessions' }).click() },
]))

test('an administrator revokes and unblocks a person, and revokes a role', async () => {
  const { open, press, dialog } = keyboardOf(admin)
  const page = await signInPage()
  await signIn(page, 'ada')
  await page.getByRole('button', { name: 'ada@example.com developer' }).waitFor()
  await open('identity-providers')
  await press('Revoke a person')
  await dialog().getByLabel('Person', { exact: true }).fill('Ada@example.com')
  await press('Revoke', dialog())
  await admin.getByText(/Sessions revoked: [1-9]/).waitFor()
  await page.reload()
  await button(page).waitFor()
  await admin.getByRole('row', { name: 'ada@example.com All' }).waitFor()
  await look(admin, 'identity-providers-revoked')
  await press('Unblock')
  await press('Unblock', dialog())
  await admin.getByText('When someone leaves').waitFor()
  await open('roles/auditor')
  await press('Revoke sessions')
  await dialog().getByLabel('Type auditor to confirm').fill('auditor')
  await press('Revoke sessions', dialog())
  await admin.getByText(/Sessions revoked: \d/).waitFor()
})

test('the page of providers shows whom roles admit, and removes a provider', async () => {
  const { open, press, dialog } = keyboardOf(admin)
  const Principal = { Federated: `arn:aws:iam::111122223333:oidc-provider/${new URL(provider.issuer).host}` }
  for (const [RoleName, Condition] of Object.entries({ open: undefined, personal: { StringEquals: { 'keyward:claim/email': 'ada@example.com' } } })) {
    const Statement = { Effect: 'Allow', Action: 'sts:AssumeRoleWithWebIdentity', Principal, Condition }
    await callIn(admin, 'iam', 'CreateRole', { RoleName, AssumeRolePolicyDocument: JSON.stringify({ Version: '2012-10-17', Statement }) })
  }
  await open('identity-providers')
  for (const name of ['engineering developer', 'security auditor', 'Everybody open', 'Depends on keyward:claim/email personal']) await admin.getByRole('row', { name }).waitFor()
  await press('Remove')
  await dialog().getByLabel('Type Example Corp to confirm').fill('Example Corp')
  await dialog().getByLabel('Also revoke active sessions').check()
  await press('Remove', dialog())
  await admin.getByText('Sessions revoked').waitFor()
  await admin.getByText('users can sign in without access keys').waitFor()
  const page = await signInPage()
  await page.getByLabel('Access key ID').waitFor()
  assert.equal(await button(page).count(), 0)
})
