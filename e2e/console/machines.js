// Two nodes of `keyward serve` that run HSMs. TestLongConsole starts them.
import { test } from 'node:test'
import { look } from './look.js'
import { data, keyward, signedIn } from './setup.js'

test('each HSM has its machine beside it, and one of them goes away', async () => {
  keyward('admin', 'create-key-store', 'Payments', '--hsms', '2', '--to', `${data}/payments`)
  const [, name] = /^(\S+) .* ready /m.exec(keyward('admin', 'machines')) ?? []
  const page = await signedIn('clusters')
  await page.getByRole('link', { name: /^cluster-/ }).click()
  const rows = page.getByRole('region', { name: 'HSMs' }).getByRole('row').filter({ hasText: name })
  await rows.filter({ hasText: 'Ready' }).nth(1).waitFor()

  process.kill(Number(process.env.KEYWARD_OTHER_NODE), 'SIGKILL')
  await rows.filter({ hasText: 'Away' }).filter({ hasText: 'Degraded' }).waitFor()
  await rows.filter({ hasText: 'Ready' }).filter({ hasText: 'Active' }).waitFor()
  await look(page, 'cluster-machines')
  await page.context().close()
})
