import { CommandFor } from '../../action.js'
import { href } from '../../address.js'
import { Refusal } from '../../aws/client.js'
import { operation } from '../../aws/operation.js'
import { secret } from '../../aws/values.js'
import { Command } from '../../kit/copy.js'
import { Notice } from '../../kit/notice.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html } from '../../vendor/preact.js'

/**
 * LeftMaterial shows the commands that delete the key material which a deletion of a KMS key left in the HSMs, because the key store was not
 * connected (AWS KMS Developer Guide, "How to delete orphaned key material").
 *
 * @param {{ record: Record<string, any> }} props
 */
export function LeftMaterial({ record: { eventName, additionalEventData, resources } }) {
  if (eventName !== 'DeleteKey' || !additionalEventData?.backingKeysDeletionStatus) return
  /** @type {{ backingKeyId: string, deletionStatus: string }[]} */
  const all = JSON.parse(additionalEventData.backingKeysDeletionStatus)
  const left = all.filter(({ deletionStatus }) => deletionStatus !== 'SUCCESS')
  if (!left.length) return html`<${Notice} is="well" title="The key material was deleted from the HSMs">${all.map(({ backingKeyId }) => html`<code>${backingKeyId}</code> `)}<//>`
  const { clusterId, customKeyStoreId } = additionalEventData
  const store = html`<a href=${href('key-stores', customKeyStoreId)}>key store</a>`
  return html`
    <section class="commands">
      <${Notice} is="atRisk" title="The key material was not deleted from the HSMs">
        KMS deleted the KMS key, but could not delete its key material: ${left.map(({ backingKeyId, deletionStatus }) => html`<code>${backingKeyId}</code> ${deletionStatus} `)}
      <//>
      <${IfDeleted} arn=${resources?.[0]?.ARN}>
      <p>To delete the key material, first disconnect the ${store}. Only <code>kmsuser</code> can delete the material. KMS has rotated that user's password, so reset it as the HSM admin:</p>
      <${Command}>${`keyward cloudhsm-cli --cluster-id ${clusterId} interactive`}<//>
      <${Command}>login --username admin --role admin<//>
      <${Command}>user change-password --username kmsuser --role crypto-user<//>
      <p>Log in with the new password. Make sure that the filter matches only this key before you delete it:</p>
      <${Command}>login --username kmsuser --role crypto-user<//>
      ${left.map(({ backingKeyId }) => ['list', 'delete'].map(verb => html`<${Command}>${`key ${verb} --filter attr.id=0x${backingKeyId}`}<//>`))}
      <p>Log out. KMS cannot connect while somebody else is logged in as <code>kmsuser</code>:</p>
      <${Command}>logout<//>
      <p>Update the password in KMS and reconnect the ${store}. On the key store page, choose Edit and then Connect, or run these commands:</p>
      <${CommandFor} operation=${operation('kms', 'UpdateCustomKeyStore', { CustomKeyStoreId: customKeyStoreId, KeyStorePassword: secret('', "kmsuser's password") })} />
      <${CommandFor} operation=${operation('kms', 'ConnectCustomKeyStore', { CustomKeyStoreId: customKeyStoreId })} />
      <//>
    </section>`
}

/**
 * IfDeleted shows how to delete the material only if KMS says now that the key does not exist. A backup of its database may have brought the
 * key back since the event.
 *
 * @param {{ arn: string, children?: any }} props
 */
function IfDeleted({ arn, children }) {
  const { output, error } = useRead(operation('kms', 'DescribeKey', { KeyId: arn }))
  if (error instanceof Refusal && error.code === 'NotFoundException') return children
  if (output) return html`<p>The KMS key exists again. Do not delete its key material.</p>`
  return error && html`<p>Cannot check whether the KMS key has been restored. Keep the key material until you have confirmed that the KMS key no longer exists.</p><${Problem} error=${error} />`
}
