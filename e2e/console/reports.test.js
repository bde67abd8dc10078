// How a key store's page shows each finding of the doctor. The tests in e2e/doctor cause the same situations for real.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { commandOf } from '../../internal/console/web/command.js'
import { operationsOf } from '../../internal/console/web/pages/keystores/calls.js'
import { look } from './look.js'
import { region, scripts, signedIn } from './setup.js'

const capital = (/** @type {string} */ text) => text[0].toUpperCase() + text.slice(1)

/** The file has the names of the command line, such as "findings" for "Findings". @type {AWS.Diagnosis[]} */
const reports = JSON.parse(readFileSync(process.env.KEYWARD_REPORTS ?? '', 'utf8'), (key, value) => {
  if (key === 'at') return new Date(value)
  if (!value || typeof value !== 'object' || Array.isArray(value)) return value
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [capital(name), member]))
})

// No situation lasts while a key store connects, and this heading is the longest.
const busy = { Name: 'key store', State: /** @type {const} */ ('busy'), Text: 'connecting since 2026-12-25 18:28 UTC; the attempt times out after 20 minutes' }
const connecting = { ...reports[0], Links: [busy], Findings: [], Repair: [] }

/** The link at which each finding stands. */
const places = /** @type {Record<string, string>} */ ({
  'cluster-deleted': 'Cluster', 'subnet-not-found': 'Network', 'insufficient-addresses': 'Network', 'subnet-nearly-full': 'Network', 'network-acl': 'Network',
  'network-cut': 'Network', 'insufficient-hsms': 'HSMs', 'no-active-hsm': 'HSMs', 'hsm-degraded': 'HSMs', 'one-hsm': 'HSMs', 'one-zone': 'HSMs',
  'user-not-found': 'kmsuser', 'user-mfa': 'kmsuser', 'user-locked-out': 'kmsuser', 'locked-while-connected': 'kmsuser', 'near-lock-out': 'kmsuser',
  'invalid-credentials': 'kmsuser', 'user-logged-in': 'kmsuser', disconnected: 'Key store', 'material-deleted': 'KMS keys', orphans: 'KMS keys',
  'no-backup': 'Backups',
})

/** draw shows all reports below each other. It runs in the page. @param {[string, AWS.Diagnosis[]]} page */
async function draw([scripts, reports]) {
  const { html, render } = await import(scripts + 'vendor/preact.js')
  const { Chain } = await import(scripts + 'pages/keystores/chain.js')
  const { Repair } = await import(scripts + 'pages/keystores/repair.js')
  const main = document.createElement('main')
  document.body.replaceChildren(main)
  render(reports.map((diagnosis, n) => html`
    <article aria-label=${`Report ${n}`}>
      <${Chain} store=${{ CustomKeyStoreId: diagnosis.Id, CloudHsmClusterId: 'cluster-1' }} diagnosis=${diagnosis} />
      <${Repair} diagnosis=${diagnosis} />
    </article>`), main)
}

test('each finding stands at its link, with its repair', async () => {
  const page = await signedIn()
  await page.evaluate(draw, /** @type {[string, AWS.Diagnosis[]]} */ ([scripts, [...reports, connecting]]))
  const [wrong, sound] = [/Broken|At risk|Disconnected/, /Healthy|Unavailable|Not checked/]
  for (const [n, { ConnectionState, Findings, Repair }] of reports.entries()) {
    const article = page.getByRole('article', { name: `Report ${n}`, exact: true })
    const links = await article.getByRole('region', { name: 'Request path' }).getByRole('listitem').allInnerTexts()
    const expected = new Set(Findings.map(({ Id }) => places[Id]))
    const outage = Findings.some(({ Severity, Link }) => Severity === 'broken' && Link !== 'keys')
    if (outage || ConnectionState !== 'CONNECTED') expected.add('Key store')
    const backups = expected.delete('Backups')
    const found = links.filter(text => wrong.test(text)).map(text => text.split('\n')[0])
    assert.deepEqual(new Set(found), expected)
    assert.equal(links.filter(text => sound.test(text)).length, 6 - expected.size)
    assert.equal(await article.getByText('Backups At risk').count(), backups ? 1 : 0)

    const text = (await article.innerText()).replace(/\s+/g, ' ')
    for (const { Sentence } of Findings) assert.ok(text.includes(Sentence), Sentence)
    for (const { Purpose } of Repair) assert.ok(text.includes(Purpose), Purpose)
    const next = Repair.find(step => !step.Tidies && (step.Command || step.Waits))
    if (next && procedureOf(next)) assert.ok(text.includes(next.Command ?? ''), `${next.Command} in: ${text}`)
    assert.doesNotMatch(text, /aws kms \w+-custom-key-store /)
    const offer = text.indexOf('keyward doctor --fix')
    const fixable = Repair.find(step => step.Fixable && !step.Tidies)
    assert.ok(fixable ? offer > text.indexOf(fixable.Purpose) : offer < 0, `the offer of --fix in: ${text}`)
    if (!Findings.length) assert.ok(text.includes('Everything is healthy'))
  }
  await look(page, 'key-store-reports')
  await page.context().close()
})

test('skipped checks are shown as not checked', async () => {
  const deleted = reports.find(({ Findings }) => Findings[0]?.Id === 'cluster-deleted')
  const Unknown = [{ Link: 'keys', Why: 'no permission for kms:DescribeKey', Optional: true }]
  const page = await signedIn()
  await page.evaluate(draw, /** @type {[string, AWS.Diagnosis[]]} */ ([scripts, [{ ...deleted, Unknown }]]))
  const article = page.getByRole('article')
  assert.equal(await article.getByText('Not checked', { exact: true }).count(), 3)
  await article.getByText('Not checked (1)').click()
  await article.getByText(Unknown[0].Why).waitFor()
  await page.context().close()
})

/** The calls that the button of a `keyward key-store` step may make, by subcommand. @type {Record<string, RegExp>} */
const procedureCalls = {
  connect: /^(Connect|Disconnect)CustomKeyStore$/,
  move: /^(DisconnectCustomKeyStore,)?UpdateCustomKeyStore$/,
}

/** @param {AWS.Step} step */
const procedureOf = ({ Command = '' }) => /^keyward key-store (\S+) (\S+)/.exec(Command)?.slice(1)

test('a step that has a button shows the commands that the button cannot run', () => {
  for (const step of reports.flatMap(({ Repair }) => Repair).filter(step => operationsOf(step).length > 0 && !procedureOf(step))) {
    const rest = (step.Command ?? '').replace(step.Configure ?? '', '').split(' &&\n').filter(line => line && !/^(BACKUP=\$\()?keyward wait /.test(line))
    assert.equal(rest.length, operationsOf(step).length, step.Command)
  }
})

/** Commands that the AWS CLI writes in another way than the input of the operation. @type {Record<string, (input: any) => string>} */
const shorter = {
  AuthorizeSecurityGroupIngress: ({ GroupId, IpPermissions: [{ IpProtocol, FromPort, ToPort, UserIdGroupPairs: [source] }] }) =>
    `aws ec2 authorize-security-group-ingress --group-id ${GroupId} --protocol ${IpProtocol} --port ${FromPort}-${ToPort} --source-group ${source.GroupId}`,
  CreateNetworkAclEntry: ({ NetworkAclId, RuleNumber, Egress, Protocol, PortRange: { From, To }, CidrBlock, RuleAction }) =>
    `aws ec2 create-network-acl-entry --network-acl-id ${NetworkAclId} --rule-number ${RuleNumber} --${Egress ? 'e' : 'in'}gress` +
    ` --protocol ${Protocol === '6' ? 'tcp' : ''} --port-range From=${From},To=${To} --cidr-block ${CidrBlock} --rule-action ${RuleAction}`,
}

test('buttons of repairs do what their commands do', () => {
  const buttons = reports.flatMap(({ Repair }) => Repair).map(step => ({ procedure: procedureOf(step), lines: (step.Command ?? '').split(' &&\n'), operations: operationsOf(step) }))
  const names = new Set(buttons.flatMap(({ operations }) => operations.map(({ name }) => name)))
  assert.ok(names.size > 8, [...names].join())
  for (const { procedure, lines, operations } of buttons) {
    if (procedure && operations.length) {
      const [subcommand, store] = procedure
      assert.match(operations.map(({ name }) => name).join(), procedureCalls[subcommand])
      for (const call of operations) assert.ok(commandOf(call, region).includes(store), call.name)
      continue
    }

    const commands = lines.map(line => line.replace(/^\w+=\$\((.+) --query .+\)$/, '$1').replace(/^\{ (.+) \|\|\n.+; \}$/, '$1'))
    for (const call of operations) assert.ok(commands.includes(shorter[call.name]?.(call.input) ?? commandOf(call, region)), `${call.name}\n${commands.join('\n')}`)
  }
})
