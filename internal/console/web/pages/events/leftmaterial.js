import { usePerform } from '../../action.js'
import { href } from '../../address.js'
import { Refusal } from '../../aws/client.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { Notice } from '../../kit/notice.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { Procedure } from '../keystores/procedure.js'

/** @typedef {{ arn: string, backingKeyId: string, storeId: string, clusterId: string }} Material */

/**
 * LeftMaterial shows what became of the key material of a KMS key in a CloudHSM key store after its
 * DeleteKey event (AWS KMS Developer Guide, "How to delete orphaned key material").
 *
 * @param {{ record: Record<string, any> }} props
 */
export function LeftMaterial({ record: { eventName, additionalEventData, resources } }) {
  if (eventName !== 'DeleteKey' || !additionalEventData?.backingKeysDeletionStatus) return

  const { backingKeysDeletionStatus, customKeyStoreId: storeId, clusterId } = additionalEventData
  const [{ backingKeyId, deletionStatus }] = JSON.parse(backingKeysDeletionStatus)
  if (deletionStatus === 'SUCCESS') {
    return html`<${Notice} is="well" title="The key material was deleted from the HSMs"><code>${backingKeyId}</code><//>`
  }

  const material = { arn: resources?.[0]?.ARN, backingKeyId, storeId, clusterId }
  return html`<section class="commands"><${IfDeleted} key=${backingKeyId} material=${material} /></section>`
}

/**
 * IfDeleted looks for the orphan only if the KMS key does not exist now. A database backup may have
 * brought the key back since the event.
 *
 * @param {{ material: Material }} props
 */
function IfDeleted({ material }) {
  const { output, error } = useRead(operation('kms', 'DescribeKey', { KeyId: material.arn }))
  if (error instanceof Refusal && error.code === 'NotFoundException') return html`<${Orphan} material=${material} />`
  if (output) return html`<p>The KMS key exists again. Do not delete its key material.</p>`

  return error && html`
    <${NotDeleted} material=${material} />
    <p>Cannot check whether the KMS key has been restored. Keep the key material until you have confirmed that the KMS key no longer exists.</p>
    <${Problem} error=${error} />`
}

/**
 * Orphan checks a key store that is not connected only on request. The check logs in as kmsuser,
 * which could interfere with a repair by hand.
 *
 * @param {{ material: Material }} props
 */
function Orphan({ material }) {
  const { arn, backingKeyId, storeId } = material
  const list = operation('keyward', 'ListOrphanedKeyMaterial', { CustomKeyStoreId: storeId })
  const described = useRead(operation('kms', 'DescribeCustomKeyStores', { CustomKeyStoreId: storeId }))
  const store = described.output?.CustomKeyStores[0]
  const connected = store?.ConnectionState === 'CONNECTED'
  const live = useRead(connected && list)
  const [checked, setChecked] = useState(/** @type {typeof live.output} */ (undefined))
  const check = usePerform(([output]) => setChecked(output))

  if (!store) {
    return described.error && html`<${NotDeleted} material=${material} /><${Problem} error=${described.error} />`
  }
  if (connected && !live.output && !live.error) return

  const found = connected ? live.output : checked
  const deletable = found?.KeyArns.includes(arn)
  const kept = !deletable && found?.Kept.find(key => key.BackingKeyId === backingKeyId || key.Label === arn)
  if (found && !deletable && !kept) return html`<${Gone} material=${material} store=${store} />`

  const link = html`<a href=${href('key-stores', storeId)}>${store.CustomKeyStoreName}</a>`
  return html`
    <${NotDeleted} material=${material} />
    ${kept ? html`
      <p>KMS will not delete this key material from ${link}, because ${kept.Reason}. See <code>docs/troubleshooting/key-material.md</code>.</p>` : html`
      <p>${found ? 'It is still in the HSMs.' : 'It may have been deleted since.'} This command deletes it without changing the connection state of ${link}:</p>
      <${Procedure} args=${['delete-orphans', storeId, '--key', arn]} />`}
    ${!connected && html`<div><${Button} busy=${check.busy} onClick=${() => check.perform([list])}>Check the HSMs<//></div>`}
    <${Problem} error=${connected ? live.error : check.error} />`
}

/** @param {{ material: Material }} props */
const NotDeleted = ({ material }) => html`
  <${Notice} is="atRisk" title="The key material was not deleted from the HSMs">
    KMS deleted the KMS key, but could not delete its key material: <code>${material.backingKeyId}</code>
  <//>`

/** @param {{ material: Material, store: AWS.KeyStore }} props */
const Gone = ({ material: { backingKeyId, clusterId }, store }) => html`
  <${Notice} is="well" title="The key material is no longer in the key store’s HSMs">
    <p>KMS could not delete <code>${backingKeyId}</code> at the time of this event, but it is gone now.</p>
    ${clusterId && clusterId !== store.CloudHsmClusterId && html`
      <p>The key store has moved since. Its previous cluster, <code>${clusterId}</code>, was not checked.</p>`}
  <//>`
