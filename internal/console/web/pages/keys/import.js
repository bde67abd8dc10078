import { CommandFor, usePerform } from '../../action.js'
import { go } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { file } from '../../aws/values.js'
import { now } from '../../changes.js'
import { Button } from '../../kit/button.js'
import { Command } from '../../kit/copy.js'
import { download } from '../../kit/download.js'
import { useDraft } from '../../kit/draft.js'
import { CheckField, FileField, SelectField, TextField } from '../../kit/fields.js'
import { Notice } from '../../kit/notice.js'
import { fieldText, fieldTime, Time } from '../../kit/time.js'
import { useUnsaved } from '../../kit/unsaved.js'
import { Wizard } from '../../kit/wizard.js'
import { useRead } from '../../live.js'
import { notify } from '../../notices.js'
import { Problem } from '../../problem.js'
import { zipSync } from '../../vendor/fflate.js'
import { html, useState } from '../../vendor/preact.js'
import { KeyNames } from './keynames.js'
import { files, generation, wrapping, wrappingAlgorithms } from './wrapping.js'

/** @typedef {AWS.Output<'kms', 'GetParametersForImport'>} Parameters */
/** @typedef {{ name: string, bytes: Uint8Array } | null} Chosen */

const longest = 365 * 86_400_000

/**
 * ImportKeyMaterial is the page that imports key material.
 *
 * @param {{ id: string, material?: string }} props material is "new", or the id of earlier material; without it, the key's own is imported
 */
export function ImportKeyMaterial({ id, material }) {
  const { output, error } = useRead(operation('kms', 'DescribeKey', { KeyId: id }))
  if (!output) return html`<${Problem} error=${error} />`
  return html`
    <h1 tabindex="-1">Import key material</h1>
    <${KeyNames} ids=${[output.KeyMetadata.KeyId]} />
    <${ImportWizard} metadata=${output.KeyMetadata} material=${material} />`
}

/** @param {{ metadata: AWS.KeyMetadata, material?: string }} props */
function ImportWizard({ metadata: { KeyId, KeySpec }, material }) {
  const algorithms = wrappingAlgorithms(KeySpec)
  const [{ algorithm, expires, until, description }, setDraft, finish] = useDraft({ algorithm: algorithms[0], expires: false, until: '', description: '' })
  const change = (/** @type {Partial<{ algorithm: typeof algorithm, expires: boolean, until: string, description: string }>} */ next) => setDraft(draft => ({ ...draft, ...next }))
  const [parameters, setParameters] = useState(/** @type {Parameters | null} */ (null))
  const [wrapped, setWrapped] = useState(/** @type {Chosen} */ (null))
  const [token, setToken] = useState(/** @type {Chosen} */ (null))
  const { perform, busy, error } = usePerform(() => {
    setWrapped(null)
    setToken(null)
    finish()
    notify('The key material was imported.')
    go('keys', KeyId)
  })
  useUnsaved(!!(wrapped || token) && !busy)

  const choose = (/** @type {typeof algorithm} */ next) => {
    change({ algorithm: next })
    setParameters(null) // the token is for the other algorithm
  }
  const usedToken = token ?? (parameters && { name: files.token, bytes: parameters.ImportToken })
  /** chosen returns a file for the operation. Until there is one, the command names the file of the earlier commands. @param {Chosen} one @param {string} name */
  const chosen = (one, name) => file(one?.bytes ?? new Uint8Array(), one?.name ?? name)
  const upload = operation('kms', 'ImportKeyMaterial', {
    KeyId, ImportToken: chosen(usedToken, files.token), EncryptedKeyMaterial: chosen(wrapped, files.wrapped),
    ExpirationModel: expires ? 'KEY_MATERIAL_EXPIRES' : 'KEY_MATERIAL_DOES_NOT_EXPIRE', ValidTo: expires && until ? fieldTime(until) : undefined,
    ImportType: !material ? undefined : material === 'new' ? 'NEW_KEY_MATERIAL' : 'EXISTING_KEY_MATERIAL', KeyMaterialId: material === 'new' ? undefined : material,
    KeyMaterialDescription: description || undefined,
  })
  const steps = [
    { title: 'Download wrapping key and import token', content: html`<${Download} ...${{ KeyId, KeySpec, algorithm, parameters }} onAlgorithm=${choose} onDownload=${setParameters} />` },
    { title: 'Wrap your key material', content: html`
      <p>Run these commands on the host that holds your key material, so that it never leaves that host unencrypted.</p>
      <h3>Generate key material (optional)</h3>
      <${Command}>${generation(KeySpec)}<//>
      ${KeySpec.startsWith('ML_') && html`<p>This requires OpenSSL 3.5.</p>`}
      <h3>Encrypt the key material with the wrapping key</h3>
      <${Command}>${wrapping(algorithm)}<//>
      <p>Keep a copy of <code>${files.plaintext}</code> in a safe place. Key material cannot be exported from KMS.</p>` },
    { title: 'Encrypted key material and import token', content: html`
      <${FileField} label="Wrapped key material" onInput=${setWrapped} required=${!wrapped} hint=${wrapped?.name ?? files.wrapped} />
      <${FileField} label="Import token" onInput=${setToken} required=${!usedToken} hint=${usedToken && !token ? 'Defaults to the token that you just downloaded.' : files.token} />
      <fieldset><legend>Expiration option</legend><${CheckField} label="Key material expires" checked=${expires} onInput=${(/** @type {boolean} */ expires) => change({ expires })} /></fieldset>
      ${expires && html`
        <${TextField} label="Expiration date and time" type="datetime-local" value=${until} onInput=${(/** @type {string} */ until) => change({ until })} required min=${fieldText(now())} max=${fieldText(new Date(now().getTime() + longest))}
          hint="Up to 365 days from now, in UTC. To change the date later, reimport the same key material." />`}
      ${KeySpec === 'SYMMETRIC_DEFAULT' && html`<${TextField} label="Key material description" value=${description} onInput=${(/** @type {string} */ description) => change({ description })} maxlength="256" />`}
      <${CommandFor} operation=${upload} />
      <${Problem} error=${error} />` },
  ]
  return html`<${Wizard} steps=${steps} finish="Upload key material" busy=${busy} onCancel=${() => go('keys', KeyId)} onFinish=${() => perform([upload])} />`
}

/**
 * @param {{ KeyId: string, KeySpec: AWS.KeyMetadata['KeySpec'], algorithm: any, parameters: Parameters | null,
 *   onAlgorithm: (algorithm: any) => void, onDownload: (parameters: Parameters) => void }} props
 */
function Download({ KeyId, KeySpec, algorithm, parameters, onAlgorithm, onDownload }) {
  const [size, setSize] = useState(/** @type {'RSA_4096' | 'RSA_3072' | 'RSA_2048'} */ ('RSA_4096'))
  const get = operation('kms', 'GetParametersForImport', { KeyId, WrappingAlgorithm: algorithm, WrappingKeySpec: size })
  const { perform, busy, error } = usePerform(([output]) => {
    onDownload(output)
    download(`Import_Parameters_${KeyId}.zip`, archive(output, algorithm))
  })
  return html`
    <p>KMS generates a key pair for this import. You encrypt your key material with the public key (the wrapping key), so that only KMS can decrypt the material.</p>
    <${SelectField} label="Select wrapping key spec" value=${size} onInput=${setSize} options=${['RSA_4096', 'RSA_3072', 'RSA_2048'].map(value => ({ value }))} />
    <${SelectField} label="Select wrapping algorithm" value=${algorithm} onInput=${onAlgorithm} options=${wrappingAlgorithms(KeySpec).map(value => ({ value }))} />
    <${CommandFor} operation=${get} />
    <div><${Button} busy=${busy} onClick=${() => perform([get])}>Download wrapping key and import token<//></div>
    <${Problem} error=${error} />
    ${parameters && html`
      <${Notice} is="well" title="Downloaded"><p>The wrapping key and import token must be used together, and are valid until <${Time} at=${parameters.ParametersValidTo} />.</p><//>`}`
}

/** archive returns the files that an import needs. @param {Parameters} parameters @param {string} algorithm */
function archive({ KeyId, PublicKey, ImportToken, ParametersValidTo }, algorithm) {
  const readme = `Files for importing key material into ${KeyId}

${files.publicKey}  the wrapping key (DER)
${files.token}        the import token
Valid until:           ${ParametersValidTo.toISOString()}
Wrapping algorithm:    ${algorithm}

${wrapping(algorithm)}
`
  return zipSync({ [files.publicKey]: PublicKey, [files.token]: ImportToken, 'README.txt': new TextEncoder().encode(readme) })
}
