import { ActionForm } from '../../../action.js'
import { operation } from '../../../aws/operation.js'
import { StoredPolicyField, useEdit } from '../../../policies/edit.js'
import { checkCurrent } from '../../../preflight.js'
import { html } from '../../../vendor/preact.js'
import { defaultPolicy } from '../policy.js'

/** EditPolicy changes the policy of a key. @param {{ metadata: AWS.KeyMetadata, policy: string, onClose: () => void }} props */
export function EditPolicy({ metadata, policy, onClose }) {
  const { KeyId, AWSAccountId: account } = metadata
  const edit = useEdit(policy)
  /** Keys that are created without a policy get the one of their account. @param {Record<string, any>} record */
  const savedBy = ({ eventName, requestParameters }) =>
    requestParameters?.policy ?? (eventName === 'CreateKey' ? JSON.stringify({ ...defaultPolicy({ account, key: metadata }), Id: 'key-default-1' }) : undefined)
  const check = () => checkCurrent(operation('kms', 'GetKeyPolicy', { KeyId }), ({ Policy }) => edit.isShown(Policy))
  return html`
    <${ActionForm} submit="Save changes" operations=${[operation('kms', 'PutKeyPolicy', { KeyId, Policy: edit.text })]} check=${check} changed=${edit.changed} why=${edit.why} onCancel=${onClose} onDone=${onClose}>
      <${StoredPolicyField} type="KEY_POLICY" label="Policy" edit=${edit} of=${KeyId} savedBy=${savedBy} />
    <//>`
}
