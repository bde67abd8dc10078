// The colleague's browser in e2e/company: node colleague.js URL NAME. She signs in to the console through the provider, and encrypts with
// the key payroll. The script prints the result, or the message that refuses her.
import { execFileSync } from 'node:child_process'
import { chromium } from 'playwright-core'
import { password } from './provider.js'

const [url, name] = process.argv.slice(2)
const browser = await chromium.launch({
  executablePath: execFileSync('which', ['chromium-headless-shell'], { encoding: 'utf8' }).trim(),
  proxy: { server: process.env.HTTPS_PROXY ?? '', bypass: '127.0.0.1' },
  // Chromium has no flag for a CA. It accepts only the certificate with this key, which the test has verified.
  args: ['--no-sandbox', '--disable-gpu', `--ignore-certificate-errors-spki-list=${process.env.TRUSTED_KEY}`],
})
const page = await browser.newPage({ viewport: { width: 1400, height: 900 }, reducedMotion: 'reduce' })
const problems = /** @type {string[]} */ ([])
page.on('pageerror', error => problems.push(error.message))
page.on('console', message => problems.push(`${message.location().url}: ${message.text()}`))
page.on('requestfailed', request => problems.push(`${request.url()}: ${request.failure()?.errorText}`))
try {
  await page.goto(url)
  await page.getByRole('button', { name: 'Sign in with Example Corp' }).click()
  await page.getByLabel('User name').fill(name)
  await page.getByLabel('Password').fill(password)
  await page.keyboard.press('Enter')
  const key = page.getByRole('link', { name: 'payroll' }).first()
  const refusal = page.getByRole('alert').getByText('has no role')
  await key.or(refusal).waitFor()
  if (await key.isVisible()) {
    await key.click()
    await page.getByRole('button', { name: 'Encrypt' }).click()
  }
  console.log(await page.getByText('The request succeeded').or(refusal).innerText())
} catch (error) {
  console.error(`${page.url()} shows:\n${await page.locator('body').innerText()}`, problems)
  throw error
} finally {
  await browser.close()
}
