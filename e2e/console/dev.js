// Runs under keyward dev, whose dummy credentials work in the console but not on other websites.
import assert from 'node:assert/strict'
import { createHash, createHmac } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { test } from 'node:test'
import { chromium } from 'playwright-core'
import { callIn, endpoint, signedIn } from './setup.js'

const overview = await signedIn('')

test('the overview labels the server, and does not advise backups', async () => {
  await overview.getByRole('region', { name: 'Temporary test server' }).waitFor()
  assert.equal(await overview.getByRole('region', { name: /backup|backed up/ }).count(), 0)
})

test('an image on another website cannot create a user', async t => {
  const { port } = new URL(endpoint)
  const urls = [createUserURL(`127.0.0.1:${port}`, 'direct'), createUserURL(`site.test:${port}`, 'rebound')]

  const site = createServer((_, response) => response
    .setHeader('Content-Type', 'text/html')
    .end(urls.map(url => `<img referrerpolicy="no-referrer" src="${url}">`).join('')))
  await once(site.listen(0, '127.0.0.1'), 'listening')
  t.after(() => site.close())

  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM,
    args: ['--no-sandbox', '--no-proxy-server', '--host-resolver-rules=MAP site.test 127.0.0.1'],
  })
  t.after(() => browser.close())

  const page = await browser.newPage()
  await page.goto(`http://site.test:${/** @type {any} */ (site.address()).port}/`)

  for (const UserName of ['direct', 'rebound']) {
    await assert.rejects(callIn(overview, 'iam', 'GetUser', { UserName }), /cannot be found/)
  }
  assert.equal((await fetch(urls[0])).status, 200, 'the URL works outside a browser')
})

/** createUserURL presigns CreateUser with test:test. @param {string} host @param {string} name */
function createUserURL(host, name) {
  const sha256 = (/** @type {string} */ text) => createHash('sha256').update(text).digest('hex')
  const date = '20200101T000000Z'
  const scope = '20200101/us-east-1/iam/aws4_request'

  const query = new URLSearchParams({
    Action: 'CreateUser',
    UserName: name,
    Version: '2010-05-08',
    'X-Amz-Algorithm': 'AWS4-HMAC-SHA256',
    'X-Amz-Credential': `test/${scope}`,
    'X-Amz-Date': date,
    'X-Amz-Expires': '600',
    'X-Amz-SignedHeaders': 'host',
  })
  const request = `GET\n/\n${query}\nhost:${host}\n\nhost\n${sha256('')}`

  const signature = [...scope.split('/'), `AWS4-HMAC-SHA256\n${date}\n${scope}\n${sha256(request)}`]
    .reduce((key, text) => createHmac('sha256', key).update(text).digest(), Buffer.from('AWS4test'))
  return `http://${host}/?${query}&X-Amz-Signature=${signature.toString('hex')}`
}
