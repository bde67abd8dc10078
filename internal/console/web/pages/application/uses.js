// What an application may do with its key: everything, or one half, such as only encrypting.
import { fits, usesOf } from '../keys/operations.js'
import { isSymmetric } from '../keys/words.js'

/** Use is a choice of actions. Only halves have a verb. @typedef {{ text: string, actions: string[], verb?: string, hint?: string }} Use */

/**
 * The halves lack ReEncrypt, which needs both. A key for MACs has no "generate only", because whoever generates a MAC can compare it.
 *
 * @type {Partial<Record<AWS.KeyMetadata['KeyUsage'], { both: string, halves: (key: AWS.KeyMetadata) => { verb: string, actions: string[], hint: string }[] }>>}
 */
const usages = {
  ENCRYPT_DECRYPT: {
    both: 'encrypt and decrypt',
    halves: key => [
      {
        verb: 'encrypt', actions: ['Encrypt', 'GenerateDataKey', 'GenerateDataKeyWithoutPlaintext', 'GetPublicKey'],
        hint: isSymmetric(key) ? 'The application can also generate data keys, but cannot decrypt them.' : 'The application can also download the public key.',
      },
      { verb: 'decrypt', actions: ['Decrypt'], hint: isSymmetric(key) ? 'For reading data that other applications encrypt.' : 'Anyone who has the public key can encrypt without KMS.' },
    ],
  },
  SIGN_VERIFY: {
    both: 'sign and verify',
    halves: () => [
      { verb: 'sign', actions: ['Sign', 'GetPublicKey'], hint: 'The application can also download the public key and use it to verify signatures outside KMS.' },
      { verb: 'verify', actions: ['Verify', 'GetPublicKey'], hint: 'The application can also download the public key.' },
    ],
  },
  GENERATE_VERIFY_MAC: {
    both: 'generate and verify MACs',
    halves: () => [{ verb: 'verify MACs', actions: ['VerifyMac'], hint: 'For checking the MACs that others generate.' }],
  },
}

/** usesFor returns the choices for a key, the widest first. Many clients describe the key when they start. @param {AWS.KeyMetadata} key @returns {Use[]} */
export function usesFor(key) {
  const usage = usages[key.KeyUsage]
  const halves = (usage?.halves(key) ?? []).map(({ verb, actions, hint }) => ({ text: `${verb} only`, verb: `only ${verb}`, hint, actions: actions.filter(action => fits(key, action)) }))
  return [{ text: usage?.both ?? 'use the key', actions: usesOf(key) }, ...halves].map(use => ({ ...use, actions: [...use.actions, 'DescribeKey'] }))
}

/** actionsOf returns the actions of a use as policies spell them. @param {Use} use */
export const actionsOf = use => use.actions.map(action => `kms:${action}`)
