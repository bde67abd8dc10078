// The page of accounts and guardrails, and the denials that guardrails cause.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { look } from './look.js'
import { aws, callIn, clientOf, newContext, region, signedIn, start } from './setup.js'

const operator = await signedIn()

/** @param {string} AccountId @param {string} AccountName */
async function createTeam(AccountId, AccountName) {
  const { AccessKeyId, SecretAccessKey } = (await callIn(operator, 'keyward', 'CreateAccount', { AccountId, AccountName })).AccessKey
  const client = await clientOf(AccessKeyId, SecretAccessKey)
  const env = { ...process.env, AWS_ACCESS_KEY_ID: AccessKeyId, AWS_SECRET_ACCESS_KEY: SecretAccessKey }
  return {
    id: AccountId,
    /** @param {any} name @param {any} input @returns {Promise<any>} */
    kms: (name, input) => client.call({ service: 'kms', name, input }, region),
    async signIn() {
      const page = await (await newContext()).newPage()
      await page.goto(execFileSync('keyward', ['console'], { env, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).trim())
      await page.getByRole('navigation').getByRole('link', { name: 'Event history' }).waitFor()
      return page
    },
  }
}

/** @param {string} Action */
const denying = Action => JSON.stringify({ Version: '2012-10-17', Statement: [{ Effect: 'Deny', Action, Resource: '*' }] })

const search = await createTeam('444455556666', '<b>Search</b>')
const billing = await createTeam('777788889999', 'Billing')
const departed = await createTeam('888899990000', 'Departed')
await aws('organizations', 'CloseAccount', { AccountId: departed.id })

test('the operator creates, attaches, edits, detaches and deletes a guardrail', async () => {
  const page = await signedIn()
  page.on('dialog', question => question.accept()) // discards an edit
  const dialog = page.getByRole('dialog')
  const editor = dialog.getByRole('textbox', { name: 'Policy', exact: true })
  const row = (/** @type {string} */ name) => page.getByRole('region', { name: 'Root and accounts' }).getByRole('row', { name })
  const submit = async (/** @type {string} */ name) => {
    await dialog.getByRole('button', { name, exact: true }).click()
    await dialog.waitFor({ state: 'detached' })
  }
  const choose = async (/** @type {string} */ action, /** @type {string} */ guardrail) => {
    for (const box of await page.getByRole('checkbox', { checked: true, name: /^Select (?!all)/ }).all()) await box.uncheck()
    await page.getByRole('checkbox', { name: `Select ${guardrail}` }).check()
    await page.getByRole('button', { name: 'Guardrail actions' }).click()
    await page.getByRole('menuitem', { name: action }).click()
  }

  await page.getByRole('link', { name: 'Accounts and guardrails' }).click()
  await row('<b>Search</b>').getByRole('button', { name: 'FullAWSAccess' }).waitFor()
  await row('Departed').getByText('Closed').waitFor()

  const name = '<i>keep</i> "keys"'
  await page.getByRole('button', { name: 'Create guardrail' }).click()
  await dialog.getByLabel('Name').fill(name)
  await dialog.getByLabel('Type').selectOption('RESOURCE_CONTROL_POLICY')
  await editor.fill(denying('kms:Sign'))
  await dialog.getByText('must have "Principal"').first().waitFor()
  await dialog.getByLabel('Type').selectOption('SERVICE_CONTROL_POLICY')
  await editor.fill(denying(`s3:${'x'.repeat(10240)}`))
  await dialog.getByText('the limit is 10240').first().waitFor()
  await editor.fill(denying('kms:ListKeys'))
  await look(page, 'guardrail-create')
  await submit('Create guardrail')

  await choose('Attach', name)
  await dialog.getByLabel('Target').selectOption({ index: 1 })
  await dialog.getByText('every member account (currently 3)').waitFor()
  await dialog.getByLabel('Type Root to confirm').fill('Root')
  await look(page, 'guardrail-attach')
  await submit('Attach')
  await row('Root').getByRole('button', { name }).waitFor()
  await assert.rejects(search.kms('ListKeys', {}), /service control policy/)

  await page.getByLabel('Account to close or reopen').selectOption(departed.id)
  await page.getByText('reopen-account').waitFor()
  await look(page, 'accounts')

  await choose('Edit', name)
  await dialog.getByText('every member account').waitFor()
  await editor.fill(denying('kms:ListAliases'))
  await look(page, 'guardrail-edit')
  await submit('Save changes')
  await search.kms('ListKeys', {})

  await choose('Edit', name)
  await dialog.getByRole('button', { name: 'Earlier versions' }).click()
  await dialog.getByRole('menuitem', { name: 'admin' }).click()
  await editor.getByText('kms:ListKeys').waitFor()
  await submit('Cancel')

  await row('Root').getByRole('button', { name }).click()
  await dialog.getByText('kms:ListAliases').waitFor()
  await look(page, 'guardrail')
  await submit('Close')

  await choose('Detach', 'FullAWSAccess')
  assert.ok(await dialog.getByRole('option', { name: 'Billing' }).isDisabled(), 'the only SCP can be detached')
  await dialog.getByLabel('Target').selectOption({ index: 1 })
  await dialog.getByText('This can deny every request').waitFor()
  await look(page, 'guardrail-detach')
  await submit('Cancel')

  await choose('Detach', name)
  await dialog.getByLabel('Target').selectOption({ index: 1 })
  await submit('Detach')
  await row('Root').getByRole('button', { name }).waitFor({ state: 'detached' })

  await choose('Delete', name)
  await dialog.getByLabel('to confirm').fill(name)
  await look(page, 'guardrail-delete')
  await submit('Delete')
  await page.getByRole('heading', { name: 'Guardrails (1)' }).waitFor()
  await page.context().close()
})

test('a team learns which guardrail denied its call, but cannot read guardrails', async () => {
  const policy = { Type: /** @type {const} */ ('SERVICE_CONTROL_POLICY'), Name: 'no-keys', Description: '', Content: denying('kms:List*') }
  const { Id, Arn } = (await aws('organizations', 'CreatePolicy', policy)).Policy.PolicySummary
  await aws('organizations', 'AttachPolicy', { PolicyId: Id, TargetId: billing.id })

  const page = await billing.signIn()
  const why = page.getByRole('region', { name: 'Why it was denied' })
  const openDenial = async (/** @type {Promise<unknown>} */ call) => {
    const message = await call.then(() => assert.fail('allowed'), error => error.message)
    await page.keyboard.press('/')
    await page.getByLabel('ID, ARN, alias or name').fill(message)
    await page.keyboard.press('Enter')
  }

  await openDenial(billing.kms('ListKeys', {}))
  await why.getByText('at the time of the call').waitFor()
  await why.getByText('Only the operator of the installation').waitFor()
  await why.getByText(Arn).waitFor()
  assert.doesNotMatch(String(await why.textContent()), /kms:List\*|Show the/)
  await look(page, 'event-guardrail')

  await page.route('**/', (route, request) => (request.headers()['x-amz-target']?.endsWith('.ExplainRefusal')
    ? route.fulfill({ status: 404, json: { __type: 'ResourceNotFoundException' } }) : route.continue()))
  await page.reload()
  await why.getByText('kept for 24 hours').waitFor()
  await why.getByText(Arn).waitFor()
  await page.unrouteAll({ behavior: 'wait' })

  await openDenial(billing.kms('DescribeKey', { KeyId: `arn:aws:kms:${region}:${departed.id}:alias/orders` }))
  await why.getByText('account is closed').waitFor()
  await look(page, 'event-closed-account')

  await page.goto(`${start}#/${region}/keys`)
  await page.getByText('A guardrail of the organization denies kms:List').first().waitFor()

  assert.equal(await page.getByRole('link', { name: 'Accounts and guardrails' }).count(), 0)
  await page.goto(`${start}#/${region}/accounts`)
  await page.getByText('Only the management account').waitFor()
  await look(page, 'accounts-of-a-team')
  await page.context().close()
})
