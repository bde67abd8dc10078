// The list of KMS keys, and the wizard that creates them.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { after, before, describe, test } from 'node:test'
import { conflict, specs } from '../../internal/console/web/pages/keys/create/kinds.js'
import { keyboardOf } from './keyboard.js'
import { aws, callIn, callsOf, createKey, keyward, signedIn } from './setup.js'

const page = await signedIn()
const questions = /** @type {string[]} */ ([])
page.on('dialog', question => {
  questions.push(question.message())
  question.accept()
})
const { choose, confirm, dialog, follow, open, press, tick } = keyboardOf(page)
const [{ CustomKeyStoreId: store }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
const account = 'arn:aws:iam::111122223333:'

/** @param {string} name without "alias/" */
async function describeAlias(name) {
  const { KeyMetadata } = await aws('kms', 'DescribeKey', { KeyId: `alias/${name}` })
  const { Policy } = await aws('kms', 'GetKeyPolicy', { KeyId: KeyMetadata.KeyId })
  const { Tags } = await aws('kms', 'ListResourceTags', { KeyId: KeyMetadata.KeyId })
  return { metadata: KeyMetadata, policy: JSON.parse(Policy), Tags }
}

/** row finds the row of a key. @param {string} name of its first alias */
const row = name => page.getByRole('row').filter({ has: page.getByRole('link', { name, exact: true }) })

/** create creates keys with aliases. @param {string} prefix @param {number} count */
const create = (prefix, count) => Promise.all(Array.from({ length: count }, async (_, n) => {
  const KeyId = await createKey()
  await aws('kms', 'CreateAlias', { AliasName: `alias/${prefix}${n + 1}`, TargetKeyId: KeyId })
  return KeyId
}))

const filter = page.getByRole('combobox', { name: 'Filter Customer managed keys' })

/** heading waits for a step of the wizard. @param {string} name */
const heading = name => page.getByRole('heading', { name, exact: true }).waitFor()

describe('create a key', () => {
  before(async () => {
    for (const UserName of ['alice', 'bob']) await callIn(page, 'iam', 'CreateUser', { UserName })
    keyward('admin', 'create-account', '--account', '444455556666')
  })

  test('for people, and with an alias that somebody else takes meanwhile', async () => {
    await open('keys')
    await follow('Create key')
    await heading('Configure key')
    await press('Next')
    await page.getByLabel('Alias').fill('half')
    await press('Cancel')
    await heading('Customer managed keys (0)')
    await page.goBack()
    await heading('Add labels')
    await page.reload()
    await heading('Add labels')
    assert.equal(await page.getByLabel('Alias').inputValue(), 'half')
    await page.goBack()
    await press('Next')
    await page.getByLabel('Alias').fill('shop/cards')
    await page.getByLabel('Description').fill(`the shop's "cards"`)
    await press('Add tag')
    await page.getByLabel('Tag key').fill('app')
    await page.getByLabel('Tag value').fill('\ufeffthe\u00a0shop ')
    await press('Next')
    await tick('Select alice')
    await press('Next')
    await tick('Select bob')
    await press('Add another AWS account')
    await page.getByLabel('Account ID').fill('"444455556666",')
    await press('Next')
    await heading('Edit key policy')
    await press('Next')
    await page.getByText('Show the commands').press('Enter')
    execFileSync('bash', ['-ec', await page.locator('pre').innerText()])
    await press('Finish')
    await page.getByText('The key was created, but not its alias').waitFor()
    await page.getByText('AlreadyExistsException').waitFor()
    await page.getByLabel('Alias').fill('shop/cards-2')
    await press('Create alias')
    await row('shop/cards-2').getByText('Enabled').waitFor()
    assert.deepEqual(questions, []) // nothing that the reader entered is lost

    const { metadata, policy, Tags } = await describeAlias('shop/cards-2')
    const byCommand = await describeAlias('shop/cards')
    assert.deepEqual([byCommand.policy, byCommand.Tags, byCommand.metadata.Description], [policy, Tags, metadata.Description])
    assert.equal(metadata.Description, `the shop's "cards"`)
    assert.deepEqual(Tags, [{ TagKey: 'app', TagValue: 'the shop' }])
    /** @param {string} names */
    const actions = names => names.split(' ').map(name => `kms:${name}`)
    const users = { AWS: [`${account}user/bob`, 'arn:aws:iam::444455556666:root'] }
    assert.deepEqual(policy.Statement.map((/** @type {any} */ { Sid, Principal, Action }) => [Sid, Principal, Action]), [
      ['Enable IAM User Permissions', { AWS: `${account}root` }, 'kms:*'],
      ['Allow access for Key Administrators', { AWS: `${account}user/alice` }, actions(
        'Create* Describe* Enable* List* Put* Update* Revoke* Disable* Get* Delete* TagResource UntagResource ScheduleKeyDeletion CancelKeyDeletion RotateKeyOnDemand')],
      ['Allow use of the key', users, actions('Encrypt Decrypt ReEncrypt* GenerateDataKey* DescribeKey')],
      ['Allow attachment of persistent resources', users, actions('CreateGrant ListGrants RevokeGrant')],
    ])
    assert.deepEqual(policy.Statement[3].Condition, { Bool: { 'kms:GrantIsForAWSResource': 'true' } })
  })

  const symmetric = { KeySpec: 'SYMMETRIC_DEFAULT', KeyUsage: 'ENCRYPT_DECRYPT', Origin: 'AWS_KMS', MultiRegion: false }
  /** What to choose, and the properties of the new key. @type {[string, string[], Partial<AWS.KeyMetadata>][]} */
  const kinds = [
    ['HMAC_384', ['Generate and verify MAC'], { KeyUsage: 'GENERATE_VERIFY_MAC' }],
    ['RSA_2048', ['Asymmetric', 'Encrypt and decrypt'], {}],
    ['RSA_2048', ['Asymmetric', 'Sign and verify'], { KeyUsage: 'SIGN_VERIFY' }],
    ['ECC_NIST_P384', ['Asymmetric', 'Sign and verify'], { KeyUsage: 'SIGN_VERIFY' }],
    ['ECC_NIST_P256', ['Asymmetric', 'Key agreement'], { KeyUsage: 'KEY_AGREEMENT' }],
    ['', ['Multi-Region key'], { MultiRegion: true }],
    ['', ['External (Import key material)'], { Origin: 'EXTERNAL' }],
    ['', ['AWS CloudHSM key store'], { Origin: 'AWS_CLOUDHSM', CustomKeyStoreId: store }],
  ]
  kinds.forEach(([spec, choices, wanted], n) => {
    test(`${choices.join(', ')} ${spec}`, async () => {
      await open('keys/create')
      await page.getByText('Advanced options').press('Enter')
      for (const choice of choices) await tick(choice, 'radio')
      if (spec) await page.getByLabel('Key spec').selectOption(spec)
      if (wanted.Origin === 'EXTERNAL') await tick(/^I understand/)
      await press('Next')
      if (wanted.CustomKeyStoreId) {
        await tick(/^ExampleKeyStore/, 'radio')
        await press('Next')
      }
      await page.getByLabel('Alias').fill(`kind/${n}`)
      for (const step of ['Define key administrative permissions', 'Define key usage permissions', 'Edit key policy', 'Review']) {
        await press('Next')
        await heading(step)
      }
      await press('Finish')
      await page.getByText(`kind/${n} was created.`).waitFor()
      if (wanted.Origin === 'EXTERNAL') await heading('Download wrapping key and import token')
      const { metadata } = await describeAlias(`kind/${n}`)
      const expected = { ...symmetric, ...wanted, KeySpec: spec || 'SYMMETRIC_DEFAULT' }
      assert.deepEqual({ ...metadata, ...expected }, metadata)
    })
  })

  test('the wizard offers what KMS can create', async () => {
    for (const [type, usages] of Object.entries(specs)) for (const [KeyUsage, all] of Object.entries(usages)) for (const KeySpec of all) {
      for (const Origin of /** @type {const} */ (['EXTERNAL', 'AWS_CLOUDHSM'])) for (const MultiRegion of [false, true]) {
        const kind = /** @type {any} */ ({ KeyUsage, KeySpec, Origin, MultiRegion })
        const refused = await aws('kms', 'CreateKey', { ...kind, CustomKeyStoreId: Origin === 'EXTERNAL' ? undefined : store }).then(() => false, () => true)
        const offered = !conflict(/** @type {any} */ ({ type, usage: KeyUsage, spec: KeySpec, origin: Origin, multiRegion: MultiRegion }))
        assert.equal(offered, !refused, JSON.stringify(kind))
      }
    }
    await open(`keys/create/${store}`)
    for (const name of ['Asymmetric', 'Generate and verify MAC', 'Multi-Region key']) {
      await tick(name, 'radio')
      assert.equal(await page.getByRole('radio', { name }).isChecked(), false)
    }
    await page.getByText('Custom key stores support only single-Region keys.').waitFor()
  })
})

describe('the list', () => {
  test('schedule the deletion of three keys, and cancel it', async () => {
    await aws('kms', 'DescribeKey', { KeyId: 'alias/aws/s3' }) // creates a key that AWS manages
    const ids = await create('three/', 3)
    await open('keys')
    for (const n of [1, 2, 3]) await tick(`Select three/${n}`)
    assert.equal(await row('aws/s3').count(), 0)
    await choose('Schedule key deletion')
    await page.getByLabel('Waiting period (in days)').fill('7')
    const schedule = dialog().getByRole('button', { name: 'Schedule deletion' })
    await schedule.press('Enter')
    await dialog().getByText('Select the confirmation checkbox first.').waitFor()
    await tick('Confirm you want to schedule these keys for deletion in 7 days.')
    await confirm('Schedule deletion')
    await page.getByText('3 KMS keys will be deleted.').waitFor()
    for (const n of [1, 2, 3]) await row(`three/${n}`).getByText('Pending deletion').waitFor()
    for (const KeyId of ids) {
      const { DeletionDate } = (await aws('kms', 'DescribeKey', { KeyId })).KeyMetadata
      assert.equal(Math.round((Number(DeletionDate) - Date.now()) / 86_400_000), 7)
    }
    await filter.fill('Status = ')
    await row('three/1').waitFor()
    await filter.fill('Status = Pending deletion') // as browsers do when the reader chooses a suggestion
    await page.getByRole('button', { name: 'Remove the filter Status = Pending deletion' }).waitFor()
    assert.equal(await page.getByRole('row').count(), 4)
    for (const answer of ['Keep scheduled', 'Cancel key deletion']) {
      await choose('Cancel key deletion')
      await confirm(answer)
    }
    await page.getByText('No matches.').waitFor()
    await press('Clear the filter')
    for (const n of [1, 2, 3]) await row(`three/${n}`).getByText('Disabled').waitFor()
  })

  test('scheduling deletion shows all aliases, and warns only about a recently used key', async () => {
    const [used, unused] = await create('usage/', 2)
    await aws('kms', 'CreateAlias', { AliasName: 'alias/usage/extra', TargetKeyId: used })
    await aws('kms', 'Encrypt', { KeyId: used, Plaintext: new TextEncoder().encode('hello') })

    await open(`keys/${unused}`)
    await heading('alias/usage/2')
    await choose('Schedule key deletion')
    await dialog().getByRole('listitem').getByText('alias/usage/2').waitFor()
    await dialog().getByText('No usage data is available.').waitFor()
    assert.equal(await dialog().getByText('used in the last 30 days').count(), 0)
    await confirm('Cancel')

    await open(`keys/${used}`)
    await heading('alias/usage/1')
    await choose('Schedule key deletion')
    const warning = dialog().getByRole('alert').filter({ hasText: 'This key was used in the last 30 days' })
    await warning.getByText('alias/usage/1, alias/usage/extra').waitFor()
    await warning.getByText('(Encrypt)').waitFor()
    await confirm('Cancel')
  })

  test('keys of a key store, by its name and by their ids in the HSMs', async () => {
    const id = await createKey({ Origin: 'AWS_CLOUDHSM', CustomKeyStoreId: store })
    await open(`keys/${id}/cryptography`)
    const backingKey = `0x${await page.getByText(/^[\da-f]{64}$/).innerText()}`
    await open('keys')
    const ofStore = 'Custom key store name = ExampleKeyStore'
    await filter.fill('Custom key store name = ')
    await page.locator(`option[value="${ofStore}"]`).waitFor({ state: 'attached' })
    await filter.fill(ofStore)
    await page.getByRole('button', { name: `Remove the filter ${ofStore}` }).waitFor()
    await filter.fill(backingKey)
    await row(id).waitFor()
    assert.equal(await page.getByRole('row').count(), 2)

    await open('')
    await page.getByRole('heading', { name: 'Overview' }).waitFor()
    await page.keyboard.press('/')
    await dialog().getByLabel('ID, ARN, alias or name').fill(backingKey)
    await page.keyboard.press('Enter')
    await page.waitForURL(new RegExp(`/keys/${id}$`))
  })

  test('a disconnected key store', async () => {
    const KeyId = await createKey({ Origin: 'AWS_CLOUDHSM', CustomKeyStoreId: store })
    await aws('kms', 'DisconnectCustomKeyStore', { CustomKeyStoreId: store })
    await open(`keys/${KeyId}`)
    await page.getByText('The custom key store is not connected').waitFor()
    for (const action of ['Disable', 'Enable']) {
      await choose(action)
      await confirm(action)
      await page.getByText(`Successfully ${action.toLowerCase()}d 1 KMS key.`).waitFor()
      await page.getByText(`The key will then be ${action}d.`).waitFor()
      await page.getByText('For keys in that key store, this change takes effect when it is reconnected.').first().waitFor()
      await page.getByRole('button', { name: 'Dismiss' }).first().press('Enter')
    }
    await open(`keys/create/${store}`)
    await press('Next')
    await page.getByText('Connect the key store first.').waitFor()
    await tick(/^ExampleKeyStore/, 'radio')
    await page.getByRole('radio', { name: /^ExampleKeyStore/, checked: false }).waitFor()
    await aws('kms', 'ConnectCustomKeyStore', { CustomKeyStoreId: store })
    await page.getByText('Connected', { exact: true }).waitFor()
    await tick(/^ExampleKeyStore/, 'radio')
    await press('Next')
    await heading('Add labels')
  })

  test('a narrow list shows alias and status first', async () => {
    const [KeyId] = await create('an-alias-that-is-much-longer-than-a-phone-is-wide/', 1)
    await aws('kms', 'ScheduleKeyDeletion', { KeyId })
    await open('keys')
    await page.setViewportSize({ width: 390, height: 900 })
    const key = page.getByRole('row').filter({ hasText: KeyId })
    const [alias, status, id] = await Promise.all(['an-alias-that', 'Pending deletion', KeyId].map(text => key.getByText(text).boundingBox()))
    await page.setViewportSize({ width: 1400, height: 900 })
    assert.ok(alias && status && id)
    assert.ok(alias.x + alias.width <= status.x && status.x + status.width <= 390, 'the status is not in sight after the alias')
    assert.ok(status.y + status.height <= id.y + 1, 'the key ID is not below the status')
    await aws('kms', 'CancelKeyDeletion', { KeyId })
  })

  test('preferences, and filters over several pages', async () => {
    const count = 30
    const [last] = (await create('many/', count)).slice(-1)
    await open('key-stores')
    await page.getByRole('cell').first().waitFor()
    const calls = callsOf(page)
    await open('keys')
    await page.getByRole('cell', { name: 'Enabled' }).first().waitFor()
    assert.ok(calls.length < 10, String(calls))

    await press('Preferences for Customer managed keys')
    await tick('Origin')
    await tick('Wrap lines')
    await page.getByLabel('Page size').selectOption('10')
    await confirm('Confirm')
    await page.reload()
    await page.getByRole('columnheader', { name: 'Origin' }).waitFor()
    assert.equal(await page.getByRole('row').count(), 11)
    await press('Preferences for Customer managed keys')
    assert.ok(await page.getByLabel('Wrap lines').isChecked())
    await press('Cancel')

    await filter.fill(`many/${count}`)
    await row(`many/${count}`).waitFor()
    await filter.fill(`"arn:aws:kms:us-east-1:111122223333:key/${last.toUpperCase()}",`)
    await row(`many/${count}`).waitFor()
    assert.equal(await page.getByRole('row').count(), 2)
    await filter.fill('Status = pending d')
    await page.getByText('No matches.').waitFor()
  })
  after(() => page.context().close())
})
