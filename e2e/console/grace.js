// Two nodes of `keyward serve` with a grace of ten minutes. TestLongConsole starts them.
import { test } from 'node:test'
import { look } from './look.js'
import { callIn, signedIn } from './setup.js'

test('an open overview and dialogs name a node that has become silent', async () => {
  const page = await signedIn('')
  await callIn(page, 'iam', 'CreateUser', { UserName: 'ada' })
  const health = page.getByRole('region', { name: 'Health' })
  await health.waitFor()
  process.kill(Number(process.env.KEYWARD_OTHER_NODE), 'SIGKILL')
  await health.getByText('may serve cryptographic requests until').waitFor()
  await look(page, 'overview-silent-node')

  await page.getByRole('link', { name: 'Users', exact: true }).first().click()
  await page.getByRole('link', { name: 'ada' }).click()
  await page.getByRole('heading', { name: 'ada' }).waitFor()
  await page.getByRole('button', { name: 'Delete', exact: true }).first().click()
  await page.getByRole('dialog').getByText('for up to 10 minutes').waitFor()
  await page.getByRole('dialog').getByText('may serve cryptographic requests until').waitFor()
  await look(page, 'dialog-silent-node')
  await page.context().close()
})
