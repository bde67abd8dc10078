// The key material of KMS keys. OpenSSL proves what the console hands out and takes: it wraps key material, and verifies signatures.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { after, test } from 'node:test'
import { keyboardOf } from './keyboard.js'
import { aws, signedIn } from './setup.js'

const page = await signedIn()
page.on('dialog', question => question.accept()) // leaves the form of a test that failed
const { choose, confirm, dialog, follow, openNewKey, press, section, tab, tick } = keyboardOf(page)
const folder = await mkdtemp(`${tmpdir()}/keyward-console-`)
after(async () => {
  await page.context().close()
  await rm(folder, { recursive: true })
})

/** download returns the path of a file that the page saves. @param {() => Promise<void>} during */
async function download(during) {
  const [saved] = await Promise.all([page.waitForEvent('download'), during()])
  const path = `${folder}/${saved.suggestedFilename()}`
  await saved.saveAs(path)
  return path
}

/** run runs commands as they stand on the page. @param {string} script */
const run = script => execFileSync('bash', ['-ec', script], { cwd: folder, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] })

test('rotation', async () => {
  await openNewKey({}, 'rotations')
  await press('Edit', section('Automatic key rotation'))
  await tick('Enable')
  await dialog().getByLabel('Rotation period (in days)').fill('90')
  await confirm('Save')
  await page.getByText('90 days', { exact: true }).waitFor()
  const first = await page.getByRole('row').filter({ hasText: 'Current' }).getByRole('cell').first().innerText()
  await press('Rotate now')
  await dialog().getByText('25 of 25 on-demand rotations remaining').waitFor()
  await confirm('Rotate key')
  await page.getByRole('row').filter({ hasText: 'Current' }).filter({ hasText: 'On-demand' }).waitFor()
  assert.ok((await page.getByRole('row').filter({ hasText: 'Non-current' }).innerText()).includes(first.trim()))
  await openNewKey({ KeySpec: 'HMAC_256', KeyUsage: 'GENERATE_VERIFY_MAC' })
  await page.getByRole('link', { name: 'Cryptographic configuration' }).waitFor()
  assert.equal(await page.getByRole('link', { name: 'Key material and rotations' }).count(), 0)
})

/**
 * importMaterial follows the wizard that imports key material, and runs its commands as they stand on the page.
 *
 * @param {{ generate: boolean, until?: string, description?: string }} options generate is false for the key material that was imported last
 */
async function importMaterial({ generate, until, description }) {
  await page.getByLabel('Select wrapping key spec').selectOption('RSA_2048')
  const archive = await download(() => press('Download wrapping key and import token'))
  run(`python3 -m zipfile -e ${archive} .`)
  assert.match(await readFile(`${folder}/README.txt`, 'utf8'), /Valid until: +20\d\d-/)
  await press('Next')
  const commands = await page.locator('pre').allInnerTexts()
  run(commands.slice(generate ? 0 : 1).join('\n'))
  await press('Next')
  await page.getByLabel('Wrapped key material').setInputFiles(`${folder}/EncryptedKeyMaterial.bin`)
  await page.getByLabel('Import token').setInputFiles(`${folder}/ImportToken.bin`)
  if (until) {
    await tick('Key material expires')
    await page.getByLabel('Expiration date and time').fill(until)
  }
  if (description) await page.getByLabel('Key material description').fill(description)
  await press('Upload key material')
  await page.getByText('The key material was imported.').first().waitFor()
  await state('Enabled')
}

/** state waits for the status of the key. @param {string} name */
const state = name => section('General configuration').getByText(name, { exact: true }).waitFor()

const tomorrow = new Date(Date.now() + 86_400_000).toISOString().slice(0, 11) + '12:00'

test('import, reimport and rotate key material', async () => {
  await openNewKey({ Origin: 'EXTERNAL' })
  await follow('Import key material')
  await importMaterial({ generate: true, until: tomorrow })
  await tab('Key material and rotations')
  const materials = section('Key materials').getByRole('row')
  await materials.filter({ hasText: '12:00' }).waitFor()
  await choose('Delete key material', 'Actions')
  await confirm('Delete key material')
  await state('Pending import')
  await choose('Reimport key material', 'Actions')
  await importMaterial({ generate: false })

  await tab('Key material and rotations')
  await follow('Import new key material')
  await importMaterial({ generate: true, description: 'the second one' })
  assert.match(run('ls'), /^\d+-\d+-PlaintextKeyMaterial\.bin$/m) // the first one
  await tab('Key material and rotations')
  await materials.filter({ hasText: 'Pending rotation' }).filter({ hasText: 'the second one' }).waitFor()
  await press('Rotate now')
  await confirm('Rotate key')
  await materials.filter({ hasText: 'Current' }).filter({ hasText: 'the second one' }).waitFor()
})

test('import a private key', async () => {
  await openNewKey({ Origin: 'EXTERNAL', KeySpec: 'ECC_NIST_P256', KeyUsage: 'SIGN_VERIFY' })
  await follow('Import key material')
  await importMaterial({ generate: true, until: tomorrow })
  await tab('Key material')
  await section('Key material').getByText('12:00').waitFor()
  await press('Delete key material')
  await confirm('Delete key material')
  await state('Pending import')
})

test('sign, and verify with the downloaded public key', async () => {
  const id = await openNewKey({ KeySpec: 'ECC_NIST_P256', KeyUsage: 'SIGN_VERIFY' }, 'try')
  await page.getByLabel('Message').fill('a message')
  await press('Sign')
  await page.getByText('The request succeeded').waitFor()
  const signature = await page.getByLabel('Signature').inputValue()
  await press('Verify')
  await page.getByText('The signature is valid').waitFor()
  await page.getByLabel('Message').fill('another message')
  await press('Verify')
  await page.getByText('KMSInvalidSignatureException').waitFor()
  await tab('Public key')
  const key = await download(() => press('Download'))
  assert.match(run(`printf '%s' ${signature} | base64 -d >signature; printf 'a message' >message; openssl dgst -sha256 -verify ${key} -signature signature message`), /Verified OK/)
  const { KeyLastUsage } = await aws('kms', 'GetKeyLastUsage', { KeyId: id })
  await section('General configuration').getByText(KeyLastUsage.Operation, { exact: true }).waitFor()
})

test('try each usage', async () => {
  const usages = /** @type {const} */ ([
    ['HMAC_256', 'GENERATE_VERIFY_MAC', 'Generate MAC', 'Verify MAC', 'The MAC is valid'],
    ['ECC_NIST_P256', 'KEY_AGREEMENT', 'Use the public key of this key', 'Derive shared secret', 'The shared secret is 32 bytes long'],
    ['ML_KEM_768', 'ENCAPSULATE_DECAPSULATE', 'Encapsulate', 'Decapsulate', 'The shared secret is 32 bytes long'],
    ['SYMMETRIC_DEFAULT', 'ENCRYPT_DECRYPT', 'Encrypt', 'Decrypt', 'The plaintext is “Hello”'],
  ])
  for (const [KeySpec, KeyUsage, making, using, answer] of usages) {
    await openNewKey({ KeySpec, KeyUsage }, 'try')
    await press(making)
    await page.getByText('The request succeeded').waitFor()
    await press(using)
    await page.getByText(answer).waitFor()
  }
  const ciphertext = await page.getByLabel('Ciphertext').inputValue()
  assert.ok(!(await page.locator('pre').innerText()).includes('Hello'))
  await openNewKey({}, 'try')
  await page.getByLabel('Plaintext').fill('12\u00a0€ ') // KMS gets exactly this text
  await press('Encrypt')
  await page.getByText('The request succeeded').waitFor()
  await press('Decrypt')
  assert.ok((await page.getByText('The plaintext is').textContent())?.includes('“12\u00a0€ ”'))
  await page.getByLabel('Ciphertext').fill(`"${ciphertext}",`)
  await press('Decrypt')
  await page.getByText('IncorrectKeyException').waitFor()
  await page.getByText('The key ID in the request does not identify a CMK that can perform this operation.').waitFor()
})
