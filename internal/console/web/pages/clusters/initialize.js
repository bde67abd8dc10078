import { ActionForm, FormCommands, usePerform } from '../../action.js'
import { go, href } from '../../address.js'
import { Refusal } from '../../aws/client.js'
import { operation } from '../../aws/operation.js'
import { file } from '../../aws/values.js'
import { Command } from '../../kit/copy.js'
import { useDraft } from '../../kit/draft.js'
import { FileField } from '../../kit/fields.js'
import { Status } from '../../kit/status.js'
import { useUnsaved } from '../../kit/unsaved.js'
import { Wizard } from '../../kit/wizard.js'
import { notify } from '../../notices.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { useCluster } from './clusters.js'
import { useNewHsm } from './hsms.js'

/** InitializeCluster gives a cluster its certificate, after its first HSM was created. @param {{ id: string }} props */
export function InitializeCluster({ id }) {
  const { cluster, error } = useCluster(id)
  const title = html`<h1 tabindex="-1">Initialize ${id}</h1>`
  if (!cluster) return html`${title}<${Problem} error=${error} />`
  const { State, Hsms, Certificates } = cluster
  return html`
    ${title}
    ${State !== 'UNINITIALIZED' ? html`<p>This cluster is initialized. <a href=${href('clusters', id)}>Go to the cluster</a></p>`
      : Certificates.ClusterCsr ? html`<${Sign} cluster=${cluster} />`
      : Hsms.length ? html`<p><${Status} is="busy">The HSM is being created<//></p>`
      : html`<${FirstHsm} cluster=${cluster} />`}`
}

/** @param {{ cluster: AWS.Cluster }} props */
function FirstHsm({ cluster }) {
  const { create, field } = useNewHsm(cluster)
  return html`
    <div class="panel">
      <${ActionForm} operations=${[create]} submit="Create" onCancel=${() => go('clusters', cluster.ClusterId)} onDone=${() => {}}>
        <p>The first HSM generates the cluster's key pair and a certificate signing request (CSR). You sign the CSR with
          your certificate authority, so that clients can verify your HSMs.</p>
        ${field}
      <//>
    </div>`
}

/** The certificates that an HSM has before it is initialized. @type {[keyof AWS.Cluster['Certificates'], string, string][]} */
const downloads = [
  ['ClusterCsr', 'Cluster CSR', '.csr'],
  ['HsmCertificate', 'HSM certificate', '.crt'],
  ['AwsHardwareCertificate', 'AWS hardware certificate', '.crt'],
  ['ManufacturerHardwareCertificate', 'Manufacturer hardware certificate', '.crt'],
]

/** @typedef {{ name: string, text: string } | null} File */

/** chosen reminds of a file, which its field forgets when the reader goes back and forth. @param {File} file */
const chosen = file => file && `Selected: ${file.name}`

/** @param {{ cluster: AWS.Cluster }} props */
function Sign({ cluster }) {
  const id = cluster.ClusterId
  const [taken, setTaken, finish] = useDraft(false) // whether the CSR was downloaded
  const [signed, setSigned] = useState(/** @type {File} */ (null))
  const [issuer, setIssuer] = useState(/** @type {File} */ (null))
  const { perform, busy, error } = usePerform(() => {
    finish()
    notify(`${id} was initialized.`)
    go('clusters', id)
  })
  useUnsaved(!!(signed || issuer) && !busy)
  const initialize = operation('cloudhsmv2', 'InitializeCluster', {
    ClusterId: id, SignedCert: signed ? file(signed.text, signed.name) : undefined, TrustAnchor: issuer ? file(issuer.text, issuer.name) : undefined,
  })
  // The message begins with the name of the member that it is about.
  const wrong = error instanceof Refusal ? /^(SignedCert|TrustAnchor)\b/.exec(error.message)?.[0] : undefined
  const errorOf = (/** @type {string} */ member) => (wrong === member ? `${/** @type {Refusal} */ (error).code}: ${error?.message}` : undefined)

  const steps = [
    {
      title: 'Download certificate signing request', why: taken ? '' : 'Download the cluster CSR first.',
      content: html`
        <p>Your certificate authority needs the cluster CSR. The other files prove that the CSR comes from a genuine HSM. You cannot download them after the cluster is initialized.</p>
        <ul class="downloads">
          ${downloads.map(([member, text, ending]) => html`
            <li><a download=${`${id}_${member}${ending}`} href=${`data:application/octet-stream,${encodeURIComponent(cluster.Certificates[member])}`}
              onClick=${() => setTaken(taken || member === 'ClusterCsr')}>${text}</a></li>`)}
        </ul>`,
    },
    {
      title: 'Sign certificate signing request (CSR)',
      content: html`
        <p>Sign the CSR with your certificate authority (CA). If you do not have a CA, these two commands create one. They do not overwrite existing CA files. Keep <code>customerCA.key</code> offline.</p>
        <${Command}>[ -e customerCA.key ] || openssl genrsa -out customerCA.key 2048<//>
        <${Command}>[ -e customerCA.crt ] || openssl req -new -x509 -days 3652 -key customerCA.key -out customerCA.crt -subj '/O=Example/CN=Example customer CA'<//>
        <p>To sign the CSR, run this command in the directory that you downloaded it to:</p>
        <${Command}>${`openssl x509 -req -days 3652 -in ${id}_ClusterCsr.csr -CA customerCA.crt -CAkey customerCA.key -CAcreateserial -out ${id}_CustomerHsmCertificate.crt`}<//>`,
    },
    {
      title: 'Upload the certificates', why: signed && issuer ? '' : 'Choose both certificates first.',
      content: html`
        <${FileField} label="Cluster certificate" onInput=${setSigned} accept=".crt,.pem,.cer" error=${errorOf('SignedCert')} hint=${chosen(signed) ?? `${id}_CustomerHsmCertificate.crt`} />
        <${FileField} label="Issuing certificate" onInput=${setIssuer} accept=".crt,.pem,.cer" error=${errorOf('TrustAnchor')} hint=${chosen(issuer) ?? 'customerCA.crt. Key stores and clients also need this certificate.'} />
        <${FormCommands} operations=${[initialize]} />
        ${!wrong && html`<${Problem} error=${error} />`}`,
    },
  ]
  return html`
    <div class="narrow">
      <${Wizard} steps=${steps} finish="Upload and initialize" busy=${busy} onFinish=${() => perform([initialize])} onCancel=${() => go('clusters', id)} />
    </div>`
}
