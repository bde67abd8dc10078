// The look of every page, dialog and wizard step of KMS keys.
import { test } from 'node:test'
import { examine } from './examine.js'
import { aws, createKey } from './setup.js'

/** @typedef {import('playwright-core').Page} Page */

const [{ CustomKeyStoreId }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores

const key = await createKey({ Description: 'Card numbers of the shop', Tags: [{ TagKey: 'app', TagValue: 'shop' }] })
for (const name of ['shop/cards', 'shop/customers']) await aws('kms', 'CreateAlias', { AliasName: `alias/${name}`, TargetKeyId: key })
await aws('kms', 'RotateKeyOnDemand', { KeyId: key })
const [stored, replicated, imported, importedSigner, signer, ending] = await Promise.all([
  createKey({ Origin: 'AWS_CLOUDHSM', CustomKeyStoreId }),
  createKey({ MultiRegion: true }),
  createKey({ Origin: 'EXTERNAL' }),
  createKey({ Origin: 'EXTERNAL', KeySpec: 'ECC_NIST_P256', KeyUsage: 'SIGN_VERIFY' }),
  createKey({ KeySpec: 'RSA_2048', KeyUsage: 'SIGN_VERIFY' }),
  createKey({}),
])
await aws('kms', 'ReplicateKey', { KeyId: replicated, ReplicaRegion: 'eu-west-1' })
await aws('kms', 'ScheduleKeyDeletion', { KeyId: ending, PendingWindowInDays: 7 })

/** press presses buttons one after another, and waits for each. @param {...string} names */
const press = (...names) => async (/** @type {Page} */ page) => {
  for (const name of names) await page.getByRole('button', { name, exact: true }).first().click()
}

/** choose chooses one of the key actions. @param {string} name */
const choose = name => async (/** @type {Page} */ page) => {
  await press('Key actions')(page)
  await page.getByRole('menuitem', { name }).click()
}

/** The steps of the wizard that creates a key in a key store, with what to enter before the next one. @type {[string, (page: Page) => Promise<void>][]} */
const steps = [
  ['Configure key', async () => {}],
  ['Choose a key store', async () => {}],
  ['Add labels', page => page.getByLabel('Alias').fill('orders')],
  ['Define key administrative permissions', async () => {}],
  ['Define key usage permissions', press('Add another AWS account', 'Remove')],
  ['Edit key policy', async () => {}],
  ['Review', async () => {}],
]

test('pages of KMS keys', t => examine(t, [
  { name: 'keys', address: 'keys', text: 'Pending import' },
  { name: 'keys-preferences', address: 'keys', text: 'Pending import', open: press('Preferences for Customer managed keys') },
  {
    name: 'keys-actions', address: 'keys', text: 'Pending import',
    open: async (/** @type {Page} */ page) => {
      await page.getByRole('checkbox', { name: 'Select shop/cards' }).check()
      await press('Key actions')(page)
    },
  },
  {
    name: 'keys-create-external', address: 'keys/create', text: 'Configure key',
    open: async (/** @type {Page} */ page) => {
      await page.getByText('Advanced options').click()
      for (const name of ['Asymmetric', 'External (Import key material)']) await page.getByRole('radio', { name }).check()
    },
  },
  ...steps.map(([title], n) => ({
    name: `keys-create-${n + 1}`, address: `keys/create/${CustomKeyStoreId}`, text: 'Configure key',
    open: async (/** @type {Page} */ page) => {
      for (const [, fill] of steps.slice(0, n)) {
        await fill(page)
        await press('Next')(page)
      }
      await page.getByRole('heading', { name: title }).waitFor()
    },
  })),
  { name: 'key-policy', address: `keys/${key}`, text: 'CreateKey' },
  { name: 'key-policy-default', address: `keys/${key}/policy`, text: 'Enable IAM User Permissions', open: press('Switch to default view') },
  {
    name: 'key-policy-fault', address: `keys/${key}/policy`, text: 'Enable IAM User Permissions',
    open: async (/** @type {Page} */ page) => {
      await page.getByRole('region', { name: 'Key policy' }).getByRole('button', { name: 'Edit' }).click()
      await page.getByRole('textbox', { name: 'Policy', exact: true }).press('ControlOrMeta+a')
      await page.keyboard.insertText('{ "Version" "2012-10-17", "Statement": ')
      await page.keyboard.type('{ "a') // opens the suggestions
      await page.getByRole('option', { name: 'Action', exact: true }).waitFor()
    },
  },
  { name: 'key-policy-add', address: `keys/${key}/policy`, text: 'Enable IAM User Permissions', open: press('Switch to default view', 'Add') },
  { name: 'key-policy-account', address: `keys/${key}/policy`, text: 'Enable IAM User Permissions', open: press('Switch to default view', 'Add another AWS account') },
  { name: 'key-tags', address: `keys/${key}/tags`, text: 'shop' },
  { name: 'key-aliases', address: `keys/${key}/aliases`, text: 'alias/shop/customers' },
  { name: 'key-aliases-create', address: `keys/${key}/aliases`, text: 'alias/shop/customers', open: press('Create alias') },
  {
    name: 'key-aliases-move', address: `keys/${key}/aliases`, text: 'alias/shop/customers',
    open: async (/** @type {Page} */ page) => {
      await page.getByRole('checkbox', { name: 'Select alias/shop/customers' }).check()
      await press('Move to another key')(page)
      await page.getByLabel('Target key ID').fill(signer)
    },
  },
  { name: 'key-rotations', address: `keys/${key}/rotations`, text: 'On-demand' },
  { name: 'key-rotations-edit', address: `keys/${key}/rotations`, text: 'On-demand', open: page => page.getByRole('region', { name: 'Automatic key rotation' }).getByRole('button').click() },
  { name: 'key-rotations-now', address: `keys/${key}/rotations`, text: 'On-demand', open: press('Rotate now') },
  { name: 'key-try', address: `keys/${key}/try`, text: 'Plaintext', open: press('Encrypt', 'Decrypt') },
  { name: 'key-edit', address: `keys/${key}`, text: 'Enable IAM User Permissions', open: press('Edit') },
  { name: 'key-disable', address: `keys/${key}`, text: 'Enable IAM User Permissions', open: choose('Disable') },
  { name: 'key-edit-tags', address: `keys/${key}`, text: 'Enable IAM User Permissions', open: choose('Add or edit tags') },
  { name: 'key-delete', address: `keys/${key}`, text: 'Enable IAM User Permissions', open: choose('Schedule key deletion') },
  { name: 'key-pending-deletion', address: `keys/${ending}`, text: 'This key will be deleted' },
  { name: 'key-cancel-deletion', address: `keys/${ending}`, text: 'This key will be deleted', open: choose('Cancel key deletion') },
  { name: 'key-cryptography', address: `keys/${stored}/cryptography`, text: 'Backing key ID' },
  { name: 'key-regionality', address: `keys/${replicated}/regionality`, text: 'eu-west-1' },
  { name: 'key-regionality-create', address: `keys/${replicated}/regionality`, text: 'eu-west-1', open: press('Create new replica keys') },
  { name: 'key-regionality-change', address: `keys/${replicated}/regionality`, text: 'eu-west-1', open: press('Change primary Region') },
  { name: 'key-public-key', address: `keys/${signer}/public-key`, text: 'BEGIN PUBLIC KEY' },
  { name: 'key-materials', address: `keys/${imported}/rotations`, text: 'Import initial key material' },
  { name: 'key-material', address: `keys/${importedSigner}/material`, text: 'Pending import' },
  ...[1, 2, 3].map(step => ({
    name: `key-import-${step}`, address: `keys/${imported}/import`, text: 'Select wrapping algorithm', open: press(...Array(step - 1).fill('Next')),
  })),
]))
