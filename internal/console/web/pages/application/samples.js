// Commands with which an application tries its key. They pass bytes in files, which versions 1 and 2 of the AWS CLI read alike.

/** @typedef {{ text: string, command: string }} Sample */

/**
 * samplesOf returns a command for each main action of a use. A key without such actions is only described.
 *
 * @param {AWS.KeyMetadata} key @param {import('./uses.js').Use} use @returns {Sample[]}
 */
export function samplesOf({ Arn, EncryptionAlgorithms, SigningAlgorithms, MacAlgorithms }, { actions }) {
  const algorithm = (EncryptionAlgorithms ?? SigningAlgorithms ?? MacAlgorithms)?.find(name => !name.endsWith('SHA_1'))
  const call = (/** @type {string} */ name, /** @type {string} */ options, /** @type {string} */ member) =>
    `aws kms ${name} --key-id ${Arn} ${options} --query ${member} --output text`
  const hello = 'echo Hello > hello.txt &&\n'
  const [encryption, signing, mac] = ['encryption', 'signing', 'mac'].map(kind => `--${kind}-algorithm ${algorithm}`)
  const message = '--message fileb://hello.txt'
  const from = (/** @type {string} */ action) => (actions.includes(action) ? '' : ` (another principal must first call ${action} with ${algorithm})`)
  /** @type {Record<string, Sample>} */
  const samples = {
    Encrypt: { text: 'Encrypt a message and save it as hello.enc:', command: `${hello}${call('encrypt', `${encryption} --plaintext fileb://hello.txt`, 'CiphertextBlob')} | base64 -d > hello.enc` },
    Decrypt: { text: `Decrypt hello.enc${from('Encrypt')}:`, command: `${call('decrypt', `${encryption} --ciphertext-blob fileb://hello.enc`, 'Plaintext')} | base64 -d` },
    Sign: { text: 'Sign a message and save the signature as hello.sig:', command: `${hello}${call('sign', `${signing} ${message}`, 'Signature')} | base64 -d > hello.sig` },
    Verify: { text: `Verify hello.txt and hello.sig${from('Sign')}:`, command: call('verify', `${signing} ${message} --signature fileb://hello.sig`, 'SignatureValid') },
    GenerateMac: { text: 'Generate a MAC and save it as hello.mac:', command: `${hello}${call('generate-mac', `${mac} ${message}`, 'Mac')} | base64 -d > hello.mac` },
    VerifyMac: { text: `Verify hello.txt and hello.mac${from('GenerateMac')}:`, command: call('verify-mac', `${mac} ${message} --mac fileb://hello.mac`, 'MacValid') },
  }
  const fitting = actions.flatMap(action => samples[action] ?? [])
  return fitting.length ? fitting : [{ text: 'Describe the key:', command: `aws kms describe-key --key-id ${Arn}` }]
}
