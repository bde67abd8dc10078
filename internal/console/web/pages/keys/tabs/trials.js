// What readers can try with a key: one operation makes a product, such as a ciphertext, and another one uses it.
import { operation } from '../../../aws/operation.js'
import { file, fromBase64 } from '../../../aws/values.js'

/**
 * @typedef {object} Given
 * @property {string} KeyId
 * @property {string} text the message or plaintext
 * @property {any} algorithm
 * @property {string} product in base64
 * @property {Record<string, string>} [context] the encryption context
 */

/**
 * @typedef {object} Trial
 * @property {string} product its name
 * @property {string} [text] the name of the text that the product is made from
 * @property {string} make the text of the button
 * @property {(given: Given) => AWS.AnyOperation} making
 * @property {(output: any) => Uint8Array} made
 * @property {string} use
 * @property {(given: Given) => AWS.AnyOperation} using
 * @property {(output: any) => string} used what the answer says
 */

/** @param {string} text */
const bytes = text => new TextEncoder().encode(text)

/** textOf returns a plaintext, or its size if it is no text. @param {Uint8Array} plaintext */
function textOf(plaintext) {
  try {
    return `The plaintext is “${new TextDecoder('utf-8', { fatal: true }).decode(plaintext)}”`
  } catch {
    return `The plaintext is ${plaintext.length} bytes long`
  }
}

/** @param {{ SharedSecret: Uint8Array }} output */
const secretOf = ({ SharedSecret }) => `The shared secret is ${SharedSecret.length} bytes long`

// Commands name files instead of texts, because a plaintext does not belong into the history of a shell.

/** @type {Record<AWS.KeyMetadata['KeyUsage'], Trial>} */
export const trials = {
  ENCRYPT_DECRYPT: {
    text: 'Plaintext', product: 'Ciphertext',
    make: 'Encrypt', made: output => output.CiphertextBlob,
    making: ({ KeyId, text, algorithm, context }) => operation('kms', 'Encrypt', { KeyId, Plaintext: file(bytes(text), 'plaintext'), EncryptionAlgorithm: algorithm, EncryptionContext: context }),
    use: 'Decrypt', used: output => textOf(output.Plaintext),
    using: ({ KeyId, product, algorithm, context }) =>
      operation('kms', 'Decrypt', { KeyId, CiphertextBlob: file(fromBase64(product), 'ciphertext'), EncryptionAlgorithm: algorithm, EncryptionContext: context }),
  },
  SIGN_VERIFY: {
    text: 'Message', product: 'Signature',
    make: 'Sign', made: output => output.Signature,
    making: ({ KeyId, text, algorithm }) => operation('kms', 'Sign', { KeyId, Message: file(bytes(text), 'message'), SigningAlgorithm: algorithm }),
    use: 'Verify', used: () => 'The signature is valid',
    using: ({ KeyId, text, product, algorithm }) =>
      operation('kms', 'Verify', { KeyId, Message: file(bytes(text), 'message'), Signature: file(fromBase64(product), 'signature'), SigningAlgorithm: algorithm }),
  },
  GENERATE_VERIFY_MAC: {
    text: 'Message', product: 'MAC',
    make: 'Generate MAC', made: output => output.Mac,
    making: ({ KeyId, text, algorithm }) => operation('kms', 'GenerateMac', { KeyId, Message: file(bytes(text), 'message'), MacAlgorithm: algorithm }),
    use: 'Verify MAC', used: () => 'The MAC is valid',
    using: ({ KeyId, text, product, algorithm }) =>
      operation('kms', 'VerifyMac', { KeyId, Message: file(bytes(text), 'message'), Mac: file(fromBase64(product), 'mac'), MacAlgorithm: algorithm }),
  },
  KEY_AGREEMENT: {
    product: 'Peer public key',
    make: 'Use the public key of this key', made: output => output.PublicKey,
    making: ({ KeyId }) => operation('kms', 'GetPublicKey', { KeyId }),
    use: 'Derive shared secret', used: secretOf,
    using: ({ KeyId, product, algorithm }) => operation('kms', 'DeriveSharedSecret', { KeyId, PublicKey: file(fromBase64(product), 'public-key'), KeyAgreementAlgorithm: algorithm }),
  },
  ENCAPSULATE_DECAPSULATE: {
    product: 'Shared secret ciphertext',
    make: 'Encapsulate', made: output => output.SharedSecretCiphertextBlob,
    making: ({ KeyId, algorithm }) => operation('kms', 'Encapsulate', { KeyId, EncapsulationAlgorithm: algorithm }),
    use: 'Decapsulate', used: secretOf,
    using: ({ KeyId, product, algorithm }) =>
      operation('kms', 'Decapsulate', { KeyId, SharedSecretCiphertextBlob: file(fromBase64(product), 'ciphertext'), EncapsulationAlgorithm: algorithm }),
  },
}
