import { address, href } from '../../address.js'
import { Button } from '../../kit/button.js'
import { Command } from '../../kit/copy.js'
import { Icon } from '../../kit/icon.js'
import { useRead } from '../../live.js'
import * as session from '../../session.js'
import { html, useState } from '../../vendor/preact.js'
import { isActivated } from './clusters.js'
import { CreateHsm, whyNoHsm } from './hsms.js'
import { UseCluster, useRelatedStores } from './use.js'
import { usersOf } from './users.js'

/**
 * Setup leads from a new cluster to a custom key store. Only a shell can make the users of the HSMs, so that their passwords stay out of
 * the browser.
 *
 * @param {{ cluster: AWS.Cluster }} props
 */
export function Setup({ cluster }) {
  const [creating, setCreating] = useState(false)
  const { ClusterId: id, State, Hsms } = cluster
  const users = useRead(usersOf(cluster)).output?.Users
  const [related] = useRelatedStores(cluster)
  const hasUsers = cluster.SourceBackupId || related // it was restored from a backup, or a key store has used it
  const zones = new Set(Hsms.filter(hsm => hsm.State === 'ACTIVE').map(hsm => hsm.AvailabilityZone)).size
  const initialized = State === 'INITIALIZED' || isActivated(cluster)
  const shell = `keyward cloudhsm-cli --cluster-id ${id}`
  const region = address.region === session.session?.region ? '' : ` --region ${address.region}`
  const create = html`<${Button} primary why=${whyNoHsm(cluster) || (!isActivated(cluster) && 'Activate the cluster first.')} onClick=${() => setCreating(true)}>Create HSM<//>`

  const restored = [
    { text: 'Create an HSM to restore the users and keys from the backup.', done: zones > 0, content: create },
  ]
  const made = [
    { text: 'Create the first HSM, and sign its certificate.', done: initialized, content: html`<a class="button primary" href=${href('clusters', id, 'initialize')}>Initialize</a>` },
    {
      text: html`Activate the cluster by setting a password for its first user, <code>admin</code>. Do this promptly: until then, anyone who can reach the HSM can set the password.`,
      done: isActivated(cluster),
      content: initialized && html`<${Command}>${`keyward cloudhsm-cli configure --cluster-id ${id}${region} --hsm-ca-cert customerCA.crt`}<//><${Command}>${`${shell} cluster activate`}<//>`,
    },
    {
      text: html`Create the crypto user <code>kmsuser</code>, which KMS uses to log in.`,
      done: users?.some(({ Username, Role }) => Username === 'kmsuser' && Role === 'crypto-user'),
      content: isActivated(cluster) && html`
        <p>The first command opens a prompt. Enter the other two commands at that prompt.</p>
        <${Command}>${`${shell} interactive`}<//>
        <${Command}>login --username admin --role admin<//>
        <${Command}>user create --username kmsuser --role crypto-user<//>`,
    },
  ]
  /** @type {{ text: any, done?: boolean, content?: any }[]} */
  const steps = [
    ...(hasUsers ? restored : made),
    { text: 'Create an HSM in a second Availability Zone. A custom key store requires active HSMs in two zones.', done: zones > 1, content: create },
    {
      text: hasUsers ? 'Use this cluster in a custom key store, and connect the key store.' : 'Create a custom key store.',
      content: isActivated(cluster) && zones > 1 && html`<${UseCluster} cluster=${cluster} />`,
    },
  ]
  return html`
    <section class="setup">
      <h2>Prepare this cluster for a key store</h2>
      ${related && html`
        <p><a href=${href('key-stores', related.CustomKeyStoreId)}>${related.CustomKeyStoreName}</a> uses another cluster with the same backup history. These steps move the key store to this cluster.
          KMS keys whose key material is missing from this cluster will become Unavailable.</p>`}
      <ol>
        ${steps.map(({ text, done, content }) => html`
          <li class=${done ? 'done' : ''}><p>${done && html`<${Icon} name="well" />`} ${text}</p>${!done && content}</li>`)}
      </ol>
      ${creating && html`<${CreateHsm} cluster=${cluster} onClose=${() => setCreating(false)} />`}
    </section>`
}
