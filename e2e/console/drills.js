// Repairs the drills of a CloudHSM key store on its page, and leaves the page between the steps. TestLongConsole starts it.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { look } from './look.js'
import { followRepair, leave } from './repair.js'
import { aws, data, keyward, signedIn } from './setup.js'

const [{ CustomKeyStoreId: store }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
const page = await signedIn(`key-stores/${store}`)
const clusters = async () => (await aws('cloudhsmv2', 'DescribeClusters', {})).Clusters.map(({ ClusterId }) => ClusterId)

/** The drills whose repair restores a backup to a new cluster. */
const restoring = ['subnet-not-found', 'cluster-deleted', 'cluster-not-found']

/** endProcess ends a process that a drill has left running. @param {string} name */
const endProcess = name => process.kill(parseInt(readFileSync(`${data}/drill/${name}.pid`, 'utf8')))

/** Steps that have no command, by drill: the page's advice, and what a reader then does. @type {Record<string, [string, () => void]>} */
const byHand = {
  'user-logged-in': ['Log kmsuser out', () => endProcess('shell')],
  'sessions-exhausted': ['reduce concurrent requests', () => {
    endProcess('load')
    keyward('clock', 'advance', '15m') // the doctor reports failures of the last ten minutes
  }],
}

// The first drill needs a key store without keys, the second one a subnet without an HSM. Restored clusters would have the orphans again.
const names = keyward('drill', 'list').split('\n').map(line => line.split(' ')[0])
  .filter(name => name !== 'locked-with-quorum') // its step needs approvers; rules.test.js has its page
  .filter(name => !name.startsWith('external-')) // they need an external key store; e2e/drill repairs them with commands
const ordered = new Set(['user-not-found', 'subnet-not-found', ...names.filter(name => name !== 'orphans'), 'orphans'])

for (const name of ordered) {
  test(name, async t => {
    keyward('drill', 'start', name)
    const before = await clusters() // some drills first move the key store to a new cluster
    try {
      await leave(page)
      await page.getByRole('heading', { name: 'Diagnosis' }).waitFor()
      await look(page, `drill-${name}`)
      if (byHand[name]) {
        const [advice, follow] = byHand[name]
        await page.getByRole('listitem').getByText(advice).waitFor()
        follow()
      }
      await followRepair(page, leave)
      assert.equal((await clusters()).filter(id => !before.includes(id)).length, restoring.includes(name) ? 1 : 0, 'new clusters')
      assert.match(keyward('drill', 'check'), /Everything works again/)
    } catch (error) {
      t.diagnostic(await page.locator('.repair').innerText())
      keyward('drill', 'stop')
      throw error
    }
  })
}
