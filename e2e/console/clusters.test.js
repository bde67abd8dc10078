// Clusters and backups: from an empty Region to a key in a connected store, and from a backup to the same store again. Everything is done
// with the pages and with the commands that they show, typed as they stand.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { after, before, describe, test } from 'node:test'
import { checkCommands, collectCommands } from './cli.js'
import { look } from './look.js'
import { checkRemovals } from './removals.js'
import { callsOf, scripts, signedIn, start } from './setup.js'

const region = 'eu-south-2' // the example and the other tests use other Regions, which have quotas of their own
const password = 'kmsPswd1'
/** @type {import('playwright-core').Page} */
let page
/** @type {string} */
let folder
let [cluster, store] = ['', '']
let opener = '' // the name of the button that was pressed last

/** @param {string} address */
const open = address => page.goto(`${start}#/${region}/${address}`)

/** enter uses a button, link or menu item with the keyboard, as soon as it can be used. @param {import('playwright-core').Locator} item */
const enter = item => item.and(page.locator(':not([aria-disabled])')).press('Enter')

/** press uses the first button with a name. @param {string} name */
const press = (name, part = page.getByRole('main')) => {
  opener = name
  return enter(part.getByRole('button', { name, exact: true }).first())
}

/** next goes through steps of a wizard, each of which gets the focus. @param {...string} titles of the steps that follow */
async function next(...titles) {
  for (const title of titles) {
    await press('Next')
    await page.getByRole('heading', { name: title }).and(page.locator(':focus')).waitFor()
  }
}

/** follow opens a link. @param {string} name */
const follow = name => enter(page.getByRole('link', { name, exact: true }).first())

/** inDialog presses a button of the open dialog. Afterwards the focus is on the button that opened it, or on a new page. @param {string} name */
async function inDialog(name, focus = opener) {
  await page.getByRole('dialog').waitFor()
  await collectCommands(page)
  await checkRemovals(page)
  await enter(page.getByRole('dialog').getByRole('button', { name, exact: true }))
  await page.getByRole('dialog').waitFor({ state: 'detached' })
  await page.waitForFunction(focus => focus === (document.activeElement?.matches('main') ? 'new page' : document.activeElement?.textContent), focus)
}

/** choose selects an action of the menu. @param {string} action */
async function choose(action, menu = 'Actions') {
  await press(menu)
  await enter(page.getByRole('menuitem', { name: action, exact: true }))
}

/** type runs commands in one shell. @param {string} commands @param {string[]} [input] the lines that are typed at prompts */
const type = (commands, input = []) =>
  execFileSync('bash', ['-ec', commands], { cwd: folder, encoding: 'utf8', input: input.map(line => line + '\n').join(''), stdio: ['pipe', 'pipe', 'inherit'] })

/** commands returns the commands that a part of the page shows. @param {import('playwright-core').Locator} [part] */
async function commands(part = page.getByRole('main')) {
  await part.locator('pre').first().waitFor()
  await collectCommands(page)
  return part.locator('pre').allInnerTexts()
}

/** step returns a step of the way to a key store. @param {string | RegExp} text */
const step = text => page.getByRole('listitem').filter({ hasText: text })

/** cells waits for the number of cells with a text. @param {string} text @param {number} count */
async function cells(text, count) {
  const found = page.getByRole('cell', { name: text, exact: true })
  if (count) await found.nth(count - 1).waitFor()
  await found.nth(count).waitFor({ state: 'detached' })
}

/** call performs an operation in the Region of this test. @param {string} service @param {string} name @param {object} input */
const call = (service, name, input) => page.evaluate(async ([scripts, operation, region]) =>
  (await import(scripts + 'session.js')).call(operation, region), /** @type {[string, object, string]} */ ([scripts, { service, name, input }, region]))

describe('clusters and backups', () => {
  before(async () => {
    folder = await mkdtemp(`${tmpdir()}/keyward-clusters-`)
    page = await signedIn()
  })
  after(async () => {
    for (const { ClusterId, Hsms } of (await call('cloudhsmv2', 'DescribeClusters', {})).Clusters) {
      for (const { HsmId } of Hsms) await call('cloudhsmv2', 'DeleteHsm', { ClusterId, HsmId })
    }
    await page.context().close()
    await rm(folder, { recursive: true })
  })

  test('create a cluster', async () => {
    const [{ VpcId }] = (await call('ec2', 'DescribeVpcs', {})).Vpcs
    for (const { SubnetId } of (await call('ec2', 'DescribeSubnets', {})).Subnets) await call('ec2', 'DeleteSubnet', { SubnetId })
    await call('ec2', 'DeleteVpc', { VpcId })
    await open('clusters')
    await page.getByText('A cluster is a group of HSMs').waitFor()
    await follow('Create cluster')
    await page.getByText('This Region has no VPC.').waitFor()
    type((await commands()).join('\n'))
    await page.getByLabel(`${region}b`).waitFor()
    const third = (await call('ec2', 'DescribeSubnets', {})).Subnets.find((/** @type {AWS.Subnet} */ one) => one.AvailabilityZone === `${region}c`)
    await call('ec2', 'DeleteSubnet', { SubnetId: third.SubnetId })
    await page.getByLabel(`${region}c`).waitFor({ state: 'detached' })
    await next('Backup retention', 'Tags')
    await press('Add tag')
    await page.getByLabel('Tag key').fill('team')
    const calls = callsOf(page)
    const focused = await page.getByRole('button', { name: 'Next' }).evaluate(async (/** @type {HTMLElement} */ button) => {
      button.click()
      await new Promise(resolve => { setTimeout(resolve) })
      return document.activeElement?.textContent
    })
    assert.equal(focused, 'Review', 'a second Enter would create the cluster')
    await page.getByRole('button', { name: 'Create cluster' }).dblclick()
    await page.getByText('was created.').waitFor()
    assert.equal(calls.filter(target => target.endsWith('CreateCluster')).length, 1)
    cluster = await page.getByRole('heading', { level: 1 }).innerText()
    await page.getByRole('main').getByText('Uninitialized').waitFor()
  })

  test('initialize it', async () => {
    await look(page, 'cluster-new')
    await follow('Initialize')
    await press('Create')
    await page.getByRole('heading', { name: 'Download certificate signing request' }).waitFor()
    await page.getByText('Download the cluster CSR first.').waitFor({ state: 'attached' })
    const [download] = await Promise.all([page.waitForEvent('download'), follow('Cluster CSR')])
    await download.saveAs(`${folder}/${download.suggestedFilename()}`)
    await look(page, 'initialize-download')
    await next('Sign certificate signing request (CSR)')
    type((await commands()).join('\n'))
    await look(page, 'initialize-sign')
    await next('Upload the certificates')

    const [signed, issuer] = [`${folder}/${cluster}_CustomerHsmCertificate.crt`, `${folder}/customerCA.crt`]
    await page.getByLabel('Cluster certificate').setInputFiles(issuer)
    await page.getByLabel('Issuing certificate').setInputFiles(signed)
    await press('Upload and initialize')
    await page.getByText('SignedCert and TrustAnchor are swapped').waitFor()
    assert.equal(await page.getByLabel('Cluster certificate').getAttribute('aria-invalid'), 'true')
    await look(page, 'initialize-upload')
    await page.getByLabel('Cluster certificate').setInputFiles(signed)
    await page.getByLabel('Issuing certificate').setInputFiles(issuer)
    await press('Upload and initialize')
    await page.getByText('Initialized', { exact: true }).waitFor()

    const expiry = await page.getByText('Expires').locator('time').getAttribute('datetime')
    assert.equal(Date.parse(expiry ?? ''), Date.parse(type(`openssl x509 -noout -enddate -in ${signed}`).split('=')[1]))
    const [certificate] = await Promise.all([page.waitForEvent('download'), follow('Download')])
    assert.equal(type(`openssl x509 -in '${await certificate.path()}'`), type(`openssl x509 -in ${signed}`))
  })

  test('activate it, and create a key in a key store', async () => {
    for (const command of await commands(step('Activate the cluster'))) type(command, ['example-admin-1', 'example-admin-1'])
    await step('Create the crypto user').getByText('interactive').waitFor()
    const [shell, login, create] = await commands(step('Create the crypto user'))
    assert.match(type(shell, [login, 'example-admin-1', create, password, password]), /"username": "kmsuser"/)
    await page.evaluate(() => dispatchEvent(new Event('focus'))) // the reader returns from the terminal
    await step('Create the crypto user').getByText('interactive').waitFor({ state: 'detached' })
    await press('Create HSM', step('second Availability Zone'))
    await inDialog('Create')
    await cells('Active', 2)

    await follow('Create key store')
    await page.getByLabel('Custom key store name').fill('Made here')
    await page.getByLabel('Trust anchor certificate').setInputFiles(`${folder}/customerCA.crt`)
    await page.getByLabel('kmsuser password').fill(password)
    await press('Create')
    await choose('Connect', 'Key store actions')
    await inDialog('Connect')
    await page.getByText('Connected', { exact: true }).first().waitFor()
    await page.getByText('Everything is healthy').waitFor() // until then, the repair names the doctor too
    store = page.url().split('/').at(-1) ?? ''
    await open(`key-stores/${store}/commands`)
    const doctor = await page.locator('pre').filter({ hasText: 'keyward doctor' }).innerText()
    assert.match(type(`${doctor} || true`), /Made here/, "the shell's Region is another one")
    await open(`key-stores/${store}`)
    await press('Create a KMS key in this key store')
    await next('Choose a key store', 'Add labels')
    await page.getByLabel('Alias').fill('made-here')
    await next('Define key administrative permissions', 'Define key usage permissions', 'Edit key policy', 'Review')
    await press('Finish')
    await page.getByText('made-here was created.').waitFor()
    type(`echo hello >plain; aws kms encrypt --region ${region} --key-id alias/made-here --plaintext fileb://plain --query CiphertextBlob --output text | base64 -d >cipher`)
  })

  test('the keys of all users of its HSMs, also if they are many', async () => {
    const shell = `keyward cloudhsm-cli --cluster-id ${cluster} interactive >output 2>&1`
    const generate = (/** @type {string} */ label) => `key generate-symmetric aes --key-length-bytes 32 --label ${label}`
    const asShop = (/** @type {string[]} */ lines) => type(shell, ['login --username shop --role crypto-user', password, ...lines])
    type(shell, ['login --username admin --role admin', 'example-admin-1', 'user create --username shop --role crypto-user', password, password])
    asShop([generate('receipts')])
    await follow('Keys in HSMs')
    await page.getByRole('row', { name: /^arn:aws:kms:\S+ secret-key kmsuser alias\/made-here$/ }).waitFor()
    await page.getByRole('row', { name: 'receipts secret-key shop -' }).waitFor()
    await look(page, 'hsm-keys')

    asShop(Array.from({ length: 1000 }, (_, n) => generate(`till-${n}`)))
    await press('Refresh')
    await page.getByText('The newest 1,000 of 1,002 keys are shown').waitFor()
    await page.getByLabel('Filter Keys').fill('RECEIPT')
    await page.getByRole('row', { name: 'receipts secret-key shop -' }).waitFor()
  })

  test('cut the network, find the fault and mend it', async () => {
    const part = (/** @type {string} */ name) => page.getByRole('region', { name, exact: true })
    await open(`clusters/${cluster}/users`)
    await page.getByRole('row').filter({ hasText: 'kmsuser' }).getByText('crypto-user').waitFor()
    type(`for n in 1 2 3 4 5; do CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:notThePassword keyward cloudhsm-cli --cluster-id ${cluster} key list || true; done`)
    await page.evaluate(() => dispatchEvent(new Event('focus'))) // as when the reader comes back from the shell
    await page.getByRole('alert').filter({ hasText: /The HSM user admin is locked out on hsm-/ }).getByText('No administrator can currently log in to all HSMs.').waitFor()
    await page.getByRole('link', { name: /^sg-/ }).press('Enter')
    await part('Inbound rules').getByRole('checkbox', { name: /^Select sgr-/ }).press('Space')
    await press('Delete', part('Inbound rules'))
    await inDialog('Delete')
    const fault = page.getByRole('alert').filter({ hasText: 'has no inbound rule that allows TCP 2223-2225 from itself' })
    await fault.waitFor()
    await look(page, 'security-group-cut')

    await open(`key-stores/${store}`)
    await page.getByRole('region', { name: 'Request path' }).getByRole('link', { name: 'Network' }).press('Enter')
    await part('Security groups').getByText('Broken').waitFor()
    await look(page, 'vpc-cut')
    await press('Add rule', fault)
    await inDialog('Add rule', 'new page')
    await fault.waitFor({ state: 'detached' })
    // Until the key store has connected to the HSMs again, Decrypt fails.
    const decrypt = `aws kms decrypt --region ${region} --ciphertext-blob fileb://cipher --query Plaintext --output text`
    assert.equal(type(`for n in $(seq 30); do plain=$(${decrypt}) && break; sleep 0.5; done; echo "$plain" | base64 -d`), 'hello\n')

    await page.getByRole('link', { name: /^acl-/ }).press('Enter')
    await press('Add rule', part('Outbound rules'))
    await page.getByLabel('Port range').fill('1024-65535')
    await page.getByLabel('Destination').fill('0.0.0.0/0')
    await page.getByLabel('Allow/Deny').selectOption('deny')
    const commands = await page.getByRole('dialog').locator('pre').textContent() ?? ''
    await inDialog('Add rule')
    const denied = page.getByRole('alert').filter({ hasText: "denies return traffic from the HSMs to KMS" })
    await denied.waitFor()
    await look(page, 'network-acl-cut')
    await part('Outbound rules').getByRole('checkbox', { name: 'Select 90' }).press('Space')
    await press('Delete', part('Outbound rules'))
    await inDialog('Delete')
    await denied.waitFor({ state: 'detached' })
    checkCommands([commands, commands.replace('--egress', '--ingress')])
    await page.getByRole('link', { name: /^subnet-/ }).first().press('Enter')
    await part('Network interfaces').getByRole('link', { name: 'Made here' }).waitFor()
    await look(page, 'subnet')
  })

  test('delete its HSMs', async () => {
    await follow('Clusters')
    await follow(cluster)
    await cells('Active', 2)
    for (const text of ['KMS cannot create keys until', 'This is the last working HSM.']) {
      await page.getByRole('checkbox', { name: /^Select hsm-/ }).first().press('Space')
      await press('Delete HSM')
      await page.getByRole('dialog').getByText(text).waitFor()
      if (text.includes('last')) await page.getByRole('dialog').getByText('Made here').and(page.locator('strong')).waitFor()
      if (text.includes('last')) await page.getByRole('dialog').getByText('made-here').waitFor()
      const left = await page.getByRole('checkbox', { name: /^Select hsm-/ }).count() - 1
      await inDialog('Delete')
      await page.getByRole('checkbox', { name: /^Select hsm-/ }).nth(left).waitFor({ state: 'detached' })
    }
    await page.getByText('its users and keys exist only in backups').waitFor()
    await follow('Keys')
    await press('Refresh')
    await page.getByText("this list comes from the cluster's latest backup").waitFor()
    await page.getByText('The newest 1,000 of 1,002 keys are shown').waitFor()
    await look(page, 'cluster-keys-of-backup')
  })

  test('backups', async () => {
    await follow('Backups')
    const [{ BackupId: id }] = (await call('cloudhsmv2', 'DescribeBackups', {})).Backups
    const row = page.getByRole('row').filter({ has: page.getByRole('checkbox', { name: `Select ${id}` }) })
    await row.getByRole('checkbox').press('Space')
    await choose('Delete')
    await inDialog('Delete')
    await row.getByText('Pending deletion').waitFor()
    await page.getByText('If it is pending deletion, restore it first.').first().waitFor({ state: 'attached' })
    await choose('Restore')
    await inDialog('Restore')
    await row.getByText('Ready').waitFor()
    await choose('Disable expiration')
    await inDialog('Disable expiration')
    await row.getByText('Never', { exact: true }).waitFor()
    await choose('Use cluster retention policy')
    await inDialog('Use policy')
    await row.getByText('Retained as latest backup').waitFor()
    const [backup] = (await call('cloudhsmv2', 'DescribeBackups', {})).Backups
    assert.deepEqual([backup.BackupId, backup.BackupState, backup.NeverExpires], [id, 'READY', false])

    await choose('Copy backup to another region')
    await page.getByLabel('Destination region').selectOption('eu-west-3')
    await inDialog('Copy backup')
    await follow('Go to the backups in eu-west-3')
    await cells('Ready', 1)
    await page.getByRole('cell', { name: 'Never (no cluster)' }).waitFor()
    await page.goBack()
  })

  test('replace a deleted cluster by one from its backup', async () => {
    await open(`clusters/${cluster}`)
    await choose('Change backup retention period')
    await page.getByLabel('Backup retention period (in days)').fill('30')
    await inDialog('Save')
    await page.getByText('30 days', { exact: true }).waitFor()
    const [{ BackupRetentionPolicy }] = (await call('cloudhsmv2', 'DescribeClusters', { Filters: { clusterIds: [cluster] } })).Clusters
    assert.equal(BackupRetentionPolicy.Value, '30')
    await call('ec2', 'CreateDefaultSubnet', { AvailabilityZone: `${region}c` })
    await choose('Delete cluster')
    await page.getByRole('dialog').getByText('Made here').waitFor()
    await page.getByLabel(`Type ${cluster} to confirm`).fill(cluster)
    await inDialog('Delete', 'new page')
    await page.getByText('A cluster is a group of HSMs').waitFor()

    await follow('Backups')
    const [{ BackupId: id }, { BackupId: deleted }] = (await call('cloudhsmv2', 'DescribeBackups', {})).Backups
    await call('cloudhsmv2', 'DeleteBackup', { BackupId: deleted })
    await page.getByRole('checkbox', { name: `Select ${id}` }).press('Space')
    await press('Create cluster')
    const backup = page.getByLabel('Backup', { exact: true })
    assert.equal(await backup.inputValue(), id)
    await backup.getByRole('option', { name: new RegExp(`^${deleted}.*restore it first`), disabled: true }).waitFor({ state: 'attached' })
    assert.deepEqual(await Promise.all(['a', 'b', 'c'].map(async zone => !!await page.getByLabel(region + zone).inputValue())), [true, true, false])
    await next('Backup retention', 'Tags', 'Review')
    await page.getByText('30 days', { exact: true }).waitFor()
    await press('Create cluster')
    await page.getByText('to restore the users and keys from the backup.').waitFor()
    const restored = await page.getByRole('heading', { level: 1 }).innerText()
    for (const count of [1, 2]) {
      await press('Create HSM')
      await inDialog('Create')
      await cells('Active', count)
    }

    await open(`key-stores/${store}`)
    await choose('Disconnect', 'Key store actions')
    await inDialog('Disconnect')
    await page.getByText('Disconnected', { exact: true }).first().waitFor()
    await open(`clusters/${restored}`)
    await press('Use in Made here')
    assert.equal(await page.getByLabel('CloudHSM cluster ID').inputValue(), restored)
    await page.getByRole('option', { name: `${restored} (2 HSMs, backup of ${cluster})` }).waitFor({ state: 'attached' })
    await inDialog('Save', 'new page')
    await choose('Connect', 'Key store actions')
    await inDialog('Connect')
    await page.getByText('Connected', { exact: true }).first().waitFor()
    assert.equal(type(`aws kms decrypt --region ${region} --ciphertext-blob fileb://cipher --query Plaintext --output text | base64 -d`), 'hello\n')
  })
})
