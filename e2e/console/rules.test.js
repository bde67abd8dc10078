// Clusters that require more than a password: their pages show the rules, and the steps of repairs follow them.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { after, before, describe, test } from 'node:test'
import { look } from './look.js'
import { aws, data, keyward, region, signedIn, start } from './setup.js'

const [{ CustomKeyStoreId: store, CloudHsmClusterId: cluster }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
/** @type {import('playwright-core').Page} */
let page

/** asAdmin runs commands in a shell that has the login of admin. @param {string} commands */
const asAdmin = commands => execFileSync('bash', ['-ec', `export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat ExampleKeyStore/admin-password)\n${commands}`], { cwd: data, encoding: 'utf8' })

describe('approvals and client certificates', () => {
  before(async () => {
    asAdmin('keyward cloudhsm-cli user create --username shop --role crypto-user --password shopsPass1')
    keyward('drill', 'start', 'locked-with-quorum')
    page = await signedIn(`key-stores/${store}`)
  })
  after(() => page.context().close())

  test('the repair of a key store names the approvers, and has their commands', async () => {
    const step = page.locator('.repair li[aria-current=step]')
    await step.getByText('2 HSM admins (eligible: drill_alice, drill_bob, drill_carol)').waitFor()
    const [requester, approver] = await step.locator('pre').allTextContents()
    assert.match(requester, /key-store reset-password /)
    assert.match(approver, /key-store sign user\.token$/)
    await look(page, 'key-store-approvals')
  })

  test('the page of the cluster shows its rules, and unlocks a user by them', async () => {
    asAdmin(`for n in 1 2 3 4 5; do CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=shop:notThePassword keyward cloudhsm-cli key list || true; done
      openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -days 30 -keyout ca.key -out ca.crt 2>&1
      openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=client -keyout client.key -out client.csr 2>&1
      openssl x509 -req -in client.csr -CA ca.crt -CAkey ca.key -CAcreateserial -out client.crt 2>&1
      keyward cloudhsm-cli cluster mtls register-trust-anchor --path ca.crt
      keyward cloudhsm-cli --client-cert-hsm-tls-file client.crt --client-key-hsm-tls-file client.key cluster mtls set-enforcement --level cluster`)
    await page.goto(`${start}#/${region}/clusters/${cluster}/users`)
    await page.getByRole('row').filter({ hasText: 'drill_alice' }).getByText('Registered').waitFor()
    await page.getByText('Quorum of 2 administrators').waitFor()
    await page.getByText('Required', { exact: true }).waitFor()
    await page.getByRole('status').filter({ hasText: 'Replace the trust anchor 0x01' }).waitFor()
    const commands = await page.getByRole('alert').filter({ hasText: 'The HSM user shop is locked out' }).locator('pre').allInnerTexts()
    assert.match(commands[0], /configure .* --client-cert-hsm-tls-file/)
    assert.deepEqual(commands.slice(-2), [
      'quorum token-sign generate --service user --token user.token', 'user change-password --username shop --role crypto-user --approval user.token',
    ])
    await look(page, 'cluster-rules')
  })
})
