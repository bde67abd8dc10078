// Two nodes of `keyward serve` that run HSMs. TestLongConsole starts them.
import { test } from 'node:test'
import { look } from './look.js'
import { data, keyward, signedIn } from './setup.js'

test('each HSM has its machine beside it, and one of them goes away', async () => {
  keyward('admin', 'create-key-store', 'Payments', '--hsms', '2', '--to', `${data}/payments`)
  const [, name] = /^([^\s/]+)\S* .* ready /m.exec(keyward('admin', 'hsm-hosts')) ?? [] // both nodes have it, with a suffix
  const page = await signedIn('clusters')
  await page.getByRole('link', { name: /^cluster-/ }).click()
  const rows = page.getByRole('region', { name: 'HSMs' }).getByRole('row').filter({ hasText: name })
  await rows.filter({ hasText: 'Ready' }).nth(1).waitFor()

  process.kill(Number(process.env.KEYWARD_OTHER_NODE), 'SIGKILL')
  await rows.filter({ hasText: 'Away' }).filter({ hasText: 'Degraded' }).waitFor()
  await rows.filter({ hasText: 'Ready' }).filter({ hasText: 'Active' }).waitFor()
  await look(page, 'cluster-machines')
  await page.getByRole('link', { name: 'Overview' }).click()
  await page.getByRole('region', { name: 'HSM hosts' }).getByText('1 of 2 ready').waitFor()
  await look(page, 'overview-machines')
  await page.getByRole('link', { name: 'Seals' }).click()
  await page.getByText('Used to start this node').waitFor()
  await look(page, 'seals-nodes')
  await page.context().close()
})
