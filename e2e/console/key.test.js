// The page of a KMS key: its labels, policy, aliases and related keys.
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { principalsOf, withPrincipals } from '../../internal/console/web/pages/keys/statements.js'
import { keyboardOf } from './keyboard.js'
import { look } from './look.js'
import { aws, callIn, callsOf, createKey, endpoint, newContext, region, signedIn, start } from './setup.js'

const page = await signedIn()
page.on('dialog', question => question.accept()) // leaves the form of a test that failed
after(() => page.context().close())
const { confirm, dialog, enter, open, openNewKey, press, section, tab, tick, write } = keyboardOf(page)

const editor = page.getByRole('textbox', { name: 'Policy', exact: true })

test('description, tags and aliases: one call a change', async () => {
  const id = await openNewKey({ Description: 'first' })
  const markup = '<img src=x onerror="document.title=1">'
  const calls = callsOf(page)
  await press('Edit', section('General configuration'))
  await dialog().getByLabel('Description').fill(markup)
  await dialog().getByRole('button', { name: 'Save' }).dblclick()
  await section('General configuration').getByText(markup).waitFor()

  await tab('Tags')
  await press('Create tag')
  await press('Add tag')
  await page.getByLabel('Tag key').fill('app')
  await page.getByLabel('Tag value').fill(markup)
  await press('Save changes', dialog())
  await dialog().getByText('Invalid tag').waitFor()
  await page.getByLabel('Tag value').fill('bank')
  await confirm('Save changes')
  await page.getByRole('cell', { name: 'bank' }).waitFor()
  await press('Edit', section('Tags'))
  await page.getByLabel('Tag value').fill('shop')
  await confirm('Save changes')
  await page.getByRole('cell', { name: 'shop' }).waitFor()
  await press('Edit', section('Tags'))
  await press('Remove', dialog())
  await confirm('Save changes')
  await page.getByText('Use tags to organize keys').waitFor()

  await tab('Aliases')
  await press('Create alias')
  await dialog().getByLabel('Alias').fill('keypage/one')
  await confirm('Create alias')
  await page.getByRole('heading', { name: 'alias/keypage/one' }).waitFor()
  const other = await createKey()
  await tick('Select alias/keypage/one')
  await press('Move to another key')
  await dialog().getByLabel('Target key ID').fill(other)
  await confirm('Move')
  await page.getByText('An alias is a friendly name for a key.').waitFor()
  await open(`keys/${other}/aliases`)
  await tick('Select alias/keypage/one')
  await press('Delete')
  await confirm('Delete')
  await page.getByText('An alias is a friendly name for a key.').waitFor()

  const changes = calls.map(target => target.split('.')[1]).filter(name => /^(Update|Tag|Untag|Create|Delete)/.test(name ?? ''))
  assert.deepEqual(changes, ['UpdateKeyDescription', 'TagResource', 'TagResource', 'TagResource', 'UntagResource', 'CreateAlias', 'UpdateAlias', 'DeleteAlias'])
  assert.equal(await page.locator('img').count(), 0)
  await open(`keys/${id}`)
  for (const name of ['UntagResource', 'TagResource', 'CreateKey']) await section('History').getByRole('link', { name }).first().waitFor()
})

test('key policy', async () => {
  for (const UserName of ['alice', 'bob']) await callIn(page, 'iam', 'CreateUser', { UserName })
  const id = await openNewKey({})
  const policy = async () => JSON.parse((await aws('kms', 'GetKeyPolicy', { KeyId: id })).Policy)
  await press('Switch to default view')
  const [first] = (await policy()).Statement
  const administrators = section('Key administrators')
  await press('Add', administrators)
  await tick('Select alice')
  await confirm('Add')
  await administrators.getByRole('cell', { name: 'alice', exact: true }).waitFor()
  const before = await policy()
  assert.deepEqual(before.Statement[0], first)

  await press('Add', administrators)
  await tick('Select bob')
  await confirm('Add')
  await administrators.getByRole('cell', { name: 'bob', exact: true }).waitFor()
  const sid = 'Allow access for Key Administrators'
  const expected = structuredClone(before)
  expected.Statement.find((/** @type {any} */ one) => one.Sid === sid).Principal.AWS = ['alice', 'bob'].map(name => `arn:aws:iam::111122223333:user/${name}`)
  assert.deepEqual(await policy(), expected)

  await press('Edit', section('Key deletion'))
  await tick('Allow key administrators to delete this key.')
  await confirm('Save changes')
  await page.getByText('does not let them delete this key. With all policies evaluated, none of them can').waitFor()
  assert.ok(!JSON.stringify(await policy()).includes('ScheduleKeyDeletion'))

  await press('Switch to policy view')
  await press('Edit', section('Key policy'))
  const whole = JSON.stringify(await policy(), null, 2)
  await write(editor, whole.replace('"Effect": "Allow",', '"Effect": "Allow"'))
  await page.getByText('Line 8, column 7: “,” or “}” is expected.').waitFor()
  const calls = callsOf(page)
  await page.getByRole('button', { name: 'Save changes' }).press('Enter')
  assert.ok(!calls.some(call => call.endsWith('PutKeyPolicy')))
  await write(editor, whole.replace('"Version"', '“Version”'))
  await page.getByText('Line 2, column 3: the quotation mark " instead of “ is expected.').waitFor()
  await write(editor, whole.replace('"Resource": "*"', '"Resource":\u00a0"*", "Condition": { "IpAddress": { "aws:SourceIp": "10.0.0.0/33" } }'))
  await page.getByText('"10.0.0.0/33" is not an IP address').waitFor()
  assert.ok(!(await editor.innerText()).includes('\u00a0'))
  await press('Show', page.getByRole('listitem').filter({ hasText: 'is not an IP address' }))
  await page.keyboard.insertText('"10.0.0.0/32"')
  assert.match(await editor.innerText(), /"aws:SourceIp": "10.0.0.0\/32" }/)
  await write(editor, whole.replace('user/bob', 'user/bop'))
  await page.getByText('the principal arn:aws:iam::111122223333:user/bop does not exist').waitFor()
  await write(editor, whole.replace('"Effect": "Allow"', '"Effect": "Deny"'))
  await page.getByText('user/admin would be unable to change the policy again, because this statement denies').waitFor()
  const strange = whole.replace('"Effect": "Allow"', '"Effect": "Perhaps"')
  await write(editor, strange)
  await press('Save changes')
  await page.getByText('MalformedPolicyDocumentException').waitFor()
  assert.match(await editor.innerText(), /"Perhaps"/)
  await write(editor, whole.replace('Enable IAM User Permissions', 'mine').replaceAll('  ', '\u00a0 ')) // as web pages indent
  await press('Save changes')
  await section('Key policy').getByRole('button', { name: 'Edit' }).waitFor()
  await open(`keys/${id}/tags`)
  await open(`keys/${id}/policy`)
  await page.getByText('"Sid": "mine"').waitFor()
  await page.getByRole('button', { name: 'Switch to default view', disabled: true }).waitFor()
})

test('suggestions in a policy, and somebody else who saves one', async () => {
  const id = await openNewKey({})
  const policyOf = (/** @type {string} */ Id) => JSON.stringify({ ...JSON.parse(original), Id })
  const original = (await aws('kms', 'GetKeyPolicy', { KeyId: id })).Policy
  await press('Edit', section('Key policy'))
  await write(editor, '{ "Version": "2012-10-17", "Statement": {')
  /** Each text is typed, and then the suggestion accepted. @type {[string, string][]} */
  const typed = [[' "eff', 'Effect'], ['"al', 'Allow'], [', "act', 'Action'], ['"genm', 'kms:GenerateMac'], [', "princ', 'Principal'], ['{ "aws', 'AWS'], ['"root', 'arn:aws:iam::111122223333:root']]
  for (const [text, suggestion] of typed) {
    await page.keyboard.type(text)
    await page.getByRole('option', { name: suggestion, exact: true, selected: true }).waitFor()
    await page.keyboard.press('Enter')
  }
  assert.equal(await editor.innerText(), '{ "Version": "2012-10-17", "Statement": { "Effect": "Allow", "Action": "kms:GenerateMac", "Principal": { "AWS": "arn:aws:iam::111122223333:root"}')
  await page.keyboard.press('/') // which opens Find elsewhere
  assert.match(await editor.innerText(), /:root"\//)
  await page.keyboard.press('Shift+Tab')
  assert.equal(await page.evaluate(() => document.activeElement?.textContent), 'Earlier versions')

  await write(editor, policyOf('mine'))
  await aws('kms', 'PutKeyPolicy', { KeyId: id, Policy: policyOf('theirs').replace('"kms:*"', '["kms:*"]') }) // KMS answers without the list
  await page.getByText('admin changed this policy').waitFor()
  assert.match(await page.getByRole('group', { name: 'Changes since you started editing' }).innerText(), /^- +"Id": "key-default-1",\n\+ +"Id": "theirs",$/m)
  await press('Keep my version')
  assert.match(await page.getByRole('group', { name: 'Difference' }).innerText(), /^- +"Id": "theirs",\n\+ +"Id": "mine",$/m)
  await press('Earlier versions')
  await page.getByRole('menuitem', { name: 'admin' }).press('Enter') // the one of CreateKey
  await press('Save changes')
  await section('Key policy').getByRole('button', { name: 'Edit' }).waitFor()
  assert.deepEqual(JSON.parse((await aws('kms', 'GetKeyPolicy', { KeyId: id })).Policy), JSON.parse(original))
})

test('without the library of the editor, a policy is edited in a plain field', async () => {
  await page.route('**/vendor/codemirror.js', route => route.abort())
  await openNewKey({}, 'policy')
  await page.reload() // forgets the library
  await press('Edit', section('Key policy'))
  await page.getByLabel('Policy', { exact: true }).fill('{ "Version" }')
  await press('Show')
  assert.equal(await page.evaluate(() => /** @type {HTMLTextAreaElement} */ (document.activeElement).selectionStart), 12)
  await page.unroute('**/vendor/codemirror.js')
  await page.reload()
})

test('a page whose script cannot be loaded says what to do', async () => {
  await page.route('**/pages/keys/key.js', route => route.abort())
  await page.reload() // forgets the script
  await page.getByText('This part of the console could not be loaded. Check that keyward is running, then reload the page.').waitFor()
  await page.unroute('**/pages/keys/key.js')
  await page.reload()
  await section('Key policy').waitFor()
})

test('changes of users keep the rest of their statement', () => {
  const sid = 'Allow use of the key'
  const metadata = /** @type {any} */ ({ AWSAccountId: '111122223333', KeySpec: 'RSA_2048', KeyUsage: 'SIGN_VERIFY' })
  const policyFor = (/** @type {any} */ Principal) => ({ Version: '2012-10-17', Statement: [{ Sid: sid, Effect: 'Allow', Principal, Action: 'kms:Sign', Resource: '*' }] })
  const service = { Service: 'logs.amazonaws.com' }
  assert.deepEqual(withPrincipals(policyFor({ ...service, AWS: ['a', 'b'] }), metadata, [sid], ['b', 'c']), policyFor({ ...service, AWS: ['b', 'c'] }))
  assert.deepEqual(withPrincipals(policyFor({ ...service, AWS: 'a' }), metadata, [sid], []), policyFor(service))
  assert.deepEqual(withPrincipals(policyFor({ AWS: 'a' }), metadata, [sid], []).Statement, [])
  assert.deepEqual(principalsOf(policyFor('*'), sid), ['*'])
})

test('multi-Region key', async () => {
  const id = await openNewKey({ MultiRegion: true }, 'regionality')
  await press('Create new replica keys')
  await tick(/^eu-west-1/)
  await confirm('Create new replica keys')
  const replica = page.getByRole('row').filter({ hasText: 'eu-west-1' })
  await replica.getByText('Enabled').waitFor()
  await press('Change primary Region')
  await confirm('Change primary Region')
  await replica.filter({ hasText: 'Primary' }).getByText('Enabled').waitFor()
  await enter(replica.getByRole('link'))
  await page.waitForURL(`${start}#/eu-west-1/keys/${id}`)
  await page.getByText('Multi-Region primary key').waitFor()
})

test('a key in a key store', async () => {
  const [{ CustomKeyStoreId, CloudHsmClusterId }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
  const id = await openNewKey({ Origin: 'AWS_CLOUDHSM', CustomKeyStoreId }, 'cryptography')
  const store = section('Custom key store')
  await store.getByText(/^[\da-f]{64}$/).waitFor()
  await section('History').getByRole('link', { name: 'CreateKey' }).waitFor()
  const backup = section('History').getByRole('link', { name: 'Cluster backup' })
  assert.equal(await backup.count(), 0) // the backups of the cluster are older than the key
  await aws('cloudhsmv2', 'CreateHsm', { ClusterId: CloudHsmClusterId, AvailabilityZone: `${region}c` })
  await backup.waitFor()
  await aws('kms', 'DisconnectCustomKeyStore', { CustomKeyStoreId })
  await page.getByText('The change takes effect when the key store is reconnected.').waitFor()
  await store.getByText('Disconnected').waitFor()
  await aws('kms', 'ConnectCustomKeyStore', { CustomKeyStoreId })
  await section('General configuration').getByText('Enabled', { exact: true }).waitFor()
  await aws('kms', 'ScheduleKeyDeletion', { KeyId: id, PendingWindowInDays: 7 })
  await page.getByText('This key will be deleted in 7 days').waitFor()
})

test('a key without material in a connected key store', async () => {
  const [{ CustomKeyStoreId }] = (await aws('kms', 'DescribeCustomKeyStores', {})).CustomKeyStores
  /** What the answers of operations would have. @type {Record<string, (answer: any) => void>} */
  const changes = {
    DescribeKey: ({ KeyMetadata }) => { KeyMetadata.KeyState = 'Unavailable' },
    DiagnoseKeyStore: ({ KeyStores: [{ Findings }] }) => { Findings.push({ Severity: 'broken', Sentence: 'The HSMs are missing the key material for 1 KMS key.' }) },
  }
  await page.route(`${endpoint}/`, async route => {
    const change = changes[route.request().headers()['x-amz-target']?.split('.')[1]]
    if (!change) return route.continue()
    const response = await route.fetch()
    const json = await response.json()
    change(json)
    await route.fulfill({ response, json })
  })
  await openNewKey({ Origin: 'AWS_CLOUDHSM', CustomKeyStoreId })
  await page.getByText('The custom key store is connected, but the key cannot be used').waitFor()
  await page.getByText('The HSMs are missing the key material for 1 KMS key.').waitFor()
  await page.unrouteAll({ behavior: 'wait' })
})

test('users who may only list keys, or use one of them', async () => {
  const id = await createKey({ Description: 'Orders' })
  await aws('kms', 'CreateAlias', { AliasName: 'alias/orders', TargetKeyId: id })
  const UserName = 'clerk'
  await callIn(page, 'iam', 'CreateUser', { UserName })
  const allow = (/** @type {string[]} */ Action, /** @type {object} */ limits) => {
    const PolicyDocument = JSON.stringify({ Version: '2012-10-17', Statement: { Effect: 'Allow', Action, ...limits } })
    return callIn(page, 'iam', 'PutUserPolicy', { UserName, PolicyName: 'keys', PolicyDocument })
  }
  await allow(['kms:ListKeys', 'kms:ListAliases'], { Resource: '*' })
  const { AccessKey } = await callIn(page, 'iam', 'CreateAccessKey', { UserName })
  const clerk = await (await newContext()).newPage()
  await clerk.goto(`${start}#/${region}/keys`)
  await clerk.getByLabel('Access key ID').fill(AccessKey.AccessKeyId)
  await clerk.getByLabel('Secret access key').fill(AccessKey.SecretAccessKey)
  await clerk.getByRole('button', { name: 'Sign in', exact: true }).click()
  await clerk.getByText('To see them, you need the permission kms:DescribeKey.').waitFor()
  await clerk.goto(`${start}#/${region}/keys/${id}`)
  await clerk.getByText('You do not have permission to view the details of this key. This needs the permission kms:DescribeKey.').waitFor()

  const use = ['kms:Encrypt', 'kms:Decrypt', 'kms:Sign', 'kms:DescribeKey']
  await allow(use, { Resource: `arn:aws:kms:${region}:111122223333:key/${id}` })
  await clerk.getByText('Decrypt, DescribeKey, Encrypt', { exact: true }).waitFor() // the key cannot sign
  await clerk.getByText('Needs kms:ListAliases').waitFor()
  await clerk.getByRole('button', { name: 'Encrypt' }).click()
  await clerk.getByText('The request succeeded').waitFor()
  await clerk.getByRole('button', { name: 'Decrypt' }).click()
  await clerk.getByText('The plaintext is “Hello”').waitFor()
  await look(clerk, 'key-one-key')
  await clerk.getByRole('button', { name: 'Key actions' }).click()
  await clerk.getByRole('menuitem', { name: 'Disable', description: 'This needs the permission kms:DisableKey.' }).waitFor()
  assert.equal(await clerk.getByRole('alert').count(), 0)
  await clerk.goto(`${start}#/${region}`)
  await clerk.getByRole('region', { name: 'Your KMS keys' }).getByRole('link', { name: 'Orders' }).waitFor()
  await look(clerk, 'overview-one-key')

  // By one of its aliases only, which its ID does not prove.
  await allow(use, { Resource: '*', Condition: { StringEquals: { 'kms:RequestAlias': 'alias/orders' } } })
  await clerk.goto(`${start}#/${region}/keys`)
  await clerk.reload() // forgets what the key's ID has shown
  await clerk.getByLabel('Open another key').fill('"alias/orders",')
  await clerk.keyboard.press('Enter')
  await clerk.getByRole('heading', { name: 'alias/orders' }).waitFor()
  await clerk.getByRole('button', { name: 'Encrypt' }).click()
  await clerk.getByText('The request succeeded').waitFor()
  await clerk.context().close()
})
