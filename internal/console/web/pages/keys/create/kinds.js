// The kinds of keys that KMS can create (AWS KMS API Reference, CreateKey).

/** @typedef {AWS.KeyMetadata['KeySpec']} KeySpec */
/** @typedef {AWS.KeyMetadata['KeyUsage']} KeyUsage */
/** @typedef {AWS.KeyMetadata['Origin']} Origin */

/**
 * @typedef {object} Kind
 * @property {'Symmetric' | 'Asymmetric'} type
 * @property {KeyUsage} usage
 * @property {KeySpec} spec
 * @property {Origin} origin
 * @property {boolean} multiRegion
 */

/** @type {KeySpec[]} */
const rsa = ['RSA_2048', 'RSA_3072', 'RSA_4096']
/** @type {KeySpec[]} */
const nist = ['ECC_NIST_P256', 'ECC_NIST_P384', 'ECC_NIST_P521']

/** The key specs for each type and usage. The first one is preselected. @type {Record<Kind['type'], Partial<Record<KeyUsage, KeySpec[]>>>} */
export const specs = {
  Symmetric: { ENCRYPT_DECRYPT: ['SYMMETRIC_DEFAULT'], GENERATE_VERIFY_MAC: ['HMAC_256', 'HMAC_384', 'HMAC_512', 'HMAC_224'] },
  Asymmetric: {
    ENCRYPT_DECRYPT: rsa, SIGN_VERIFY: [...rsa, ...nist, 'ECC_SECG_P256K1', 'ECC_NIST_EDWARDS25519', 'ML_DSA_44', 'ML_DSA_65', 'ML_DSA_87'],
    KEY_AGREEMENT: nist, ENCAPSULATE_DECAPSULATE: ['ML_KEM_512', 'ML_KEM_768', 'ML_KEM_1024'],
  },
}

/** @param {Kind} kind */
export const usagesOf = ({ type }) => /** @type {KeyUsage[]} */ (Object.keys(specs[type]))

/** @param {Kind} kind */
export const specsOf = ({ type, usage }) => specs[type][usage] ?? []

/** adapt replaces a usage and a key spec that the type does not have. @template {Kind} K @param {K} kind @returns {K} */
export function adapt(kind) {
  const usage = usagesOf(kind).includes(kind.usage) ? kind.usage : usagesOf(kind)[0]
  const all = specsOf({ ...kind, usage })
  return { ...kind, usage, spec: all.includes(kind.spec) ? kind.spec : all[0] }
}

/** inStore reports whether keys of an origin are in a custom key store. The store's type has the same name. @param {Origin} origin */
export const inStore = origin => origin === 'AWS_CLOUDHSM' || origin === 'EXTERNAL_KEY_STORE'

/** conflict returns why a key store cannot have a key of this kind, or "". @param {Kind} kind */
export function conflict({ spec, multiRegion, origin }) {
  if (!inStore(origin)) return ''
  if (spec !== 'SYMMETRIC_DEFAULT') return 'Custom key stores support only symmetric encryption keys.'
  return multiRegion ? 'Custom key stores support only single-Region keys.' : ''
}
