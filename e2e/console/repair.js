// How tests repair a key store: they do the next step that its page shows.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { look } from './look.js'
import { aws, createKey, data, start } from './setup.js'

/** @typedef {import('playwright-core').Page} Page */

/**
 * run runs the commands of a step in a new shell, and types the administrator's password where the step says that it is. It returns false if
 * the page has moved on to a step without commands for a terminal.
 *
 * @param {import('playwright-core').Locator} step
 */
async function run(step) {
  const [text, commands] = await step.evaluateAll(([one]) =>
    [one instanceof HTMLElement ? one.innerText : '', one?.querySelector('pre')?.textContent ?? ''])
  if (!commands.includes('source')) return false
  const [, file] = /in the file (\S+)\.\s/.exec(text) ?? []
  execFileSync('bash', ['--norc', '-c', commands], { cwd: data, env: { PATH: process.env.PATH }, input: file && readFileSync(file), stdio: ['pipe', 'ignore', 'inherit'] })
  return true
}

/** restoreMaterial submits the open dialog, by default with the password from the file that it names. @param {Page} page @param {string} [password] */
export async function restoreMaterial(page, password) {
  const dialog = page.getByRole('dialog')
  const [, file] = /in the file (.+)\.$/.exec(await dialog.getByText('in the file').innerText()) ?? []
  await dialog.getByLabel('Password').fill(password ?? readFileSync(file, 'utf8').trim())
  await dialog.getByRole('button', { name: 'Restore', exact: true }).click()
}

/** leave makes the page forget what the reader did: 60 other changes, another page, and a reload. @param {Page} page */
export async function leave(page) {
  const KeyId = await createKey()
  for (let n = 0; n < 60; n++) await aws('kms', 'UpdateKeyDescription', { KeyId, Description: `${n}` })
  const { hash } = new URL(page.url())
  await page.getByRole('link', { name: 'Event history' }).click()
  await page.getByRole('heading', { name: 'Event history' }).waitFor()
  await page.goto(start + hash)
  await page.reload()
}

/** followRepair does the next step that the page shows until nothing is left to do. @param {Page} page @param {typeof leave} [between] runs between two steps */
export async function followRepair(page, between) {
  const next = page.locator('.repair :is(li[aria-current=step], .tidy:has(.command))').first()
  const well = page.getByRole('heading', { name: 'Everything is healthy' })
  const button = next.locator('.button').getByRole('button')
  for (;;) {
    await button.and(page.locator(':not([aria-disabled])')).or(next.filter({ hasNot: page.locator('.do') }).locator('.command').filter({ hasText: 'source' })).or(well).first().waitFor()

    // Two steps can have the same purpose, or the same command. The page can move on at any time.
    const [purpose, command] = await next.evaluateAll(([one]) =>
      [one?.querySelector('p'), [...one?.querySelectorAll('pre') ?? []].at(-1)].map(part => part?.textContent ?? ''))
    if (await well.count()) return
    if (!command) continue

    const same = next.filter({ hasText: command }).filter({ hasText: purpose })
    if (await same.locator('.do').count()) {
      if (await next.getByText('CA certificate').count()) {
        await look(page, 'key-store-move')
        await run(next)
      }
      const name = await button.innerText()
      await button.click()
      const dialog = page.getByRole('dialog')
      await dialog.or(next.locator('[aria-busy]')).or(next.filter({ hasNotText: command }))
        .or(next.filter({ hasNotText: purpose })).or(well).first().waitFor()
      if (name === 'Restore key material') await restoreMaterial(page)
      else if (await dialog.count()) await dialog.getByRole('button', { name, exact: true }).click()
    } else if (!await run(same)) {
      continue
    }
    await same.waitFor({ state: 'detached' })
    await between?.(page)
  }
}
