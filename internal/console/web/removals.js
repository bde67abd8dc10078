// What the operations of a dialog take away, in words. It comes from the operations themselves, so the list cannot leave one out.
import { html } from './vendor/preact.js'

/** @param {string} arn */
const nameIn = arn => arn.slice(arn.lastIndexOf('/') + 1)

/**
 * Sentences by operation, with the names at the odd places. "*" stands for User, Role or Group. Dialogs name keys, key stores, grants and the
 * rules of networks themselves, because their IDs mean little to readers.
 *
 * @type {Record<string, (input: any, owner: string) => string[]>}
 */
const sentences = {
  'Delete*': (_, owner) => ['Deletes ', owner],
  'Delete*Policy': ({ PolicyName }, owner) => ['Deletes the inline policy ', PolicyName, ' from ', owner],
  'Detach*Policy': ({ PolicyArn }, owner) => ['Detaches the policy ', nameIn(PolicyArn), ' from ', owner],
  'Remove*FromGroup': ({ UserName, GroupName }) => ['Removes ', UserName, ' from the group ', GroupName],
  DeleteAccessKey: ({ AccessKeyId }, owner) => ['Deletes the access key ', AccessKeyId, ' for ', owner],
  DeleteAlias: ({ AliasName }) => ['Deletes ', AliasName],
  DeleteBackup: ({ BackupId }) => ['Deletes ', BackupId],
  DeleteHsm: ({ HsmId, ClusterId }) => ['Deletes ', HsmId, ' from ', ClusterId],
  DeleteNetworkInterface: ({ NetworkInterfaceId }) => ['Deletes the network interface ', NetworkInterfaceId],
  DeleteOpenIDConnectProvider: ({ OpenIDConnectProviderArn: arn }) => ['Removes the provider ', arn.slice(arn.indexOf('/') + 1)],
  DeletePolicy: ({ PolicyArn, PolicyId }) => ['Deletes the policy ', PolicyId ?? nameIn(PolicyArn)],
  DeletePolicyVersion: ({ PolicyArn, VersionId }) => ['Deletes version ', VersionId, ' of the policy ', nameIn(PolicyArn)],
  DetachPolicy: ({ PolicyId, TargetId }) => ['Detaches the policy ', PolicyId, ' from ', TargetId],
  UntagResource: ({ TagKeys, TagKeyList }) => ['Removes these tags: ', (TagKeys ?? TagKeyList).join(', ')],
}

/** sentenceOf returns the parts of an operation's sentence, if it has one. @param {AWS.AnyOperation} operation */
function sentenceOf({ name, input }) {
  const { UserName, RoleName, GroupName } = /** @type {Record<string, string>} */ (input)
  return sentences[name.replace(/User|Role|Group/, '*')]?.(input, UserName ?? RoleName ?? GroupName)
}

/** Removals lists what operations take away, unless it is one thing that the title names. @param {{ operations: AWS.AnyOperation[], title?: string }} props */
export function Removals({ operations, title = '' }) {
  const all = [...new Map(operations.map(sentenceOf).filter(parts => !!parts).map(parts => [parts.join(''), parts])).values()]
  const inTitle = all.length === 1 && all[0].every((part, n) => n % 2 === 0 || title.includes(part))
  return all.length > 0 && !inTitle && html`
    <ul class="removals" aria-label="What this removes">${all.map(parts => html`<li>${parts.map((part, n) => (n % 2 ? html`<strong>${part}</strong>` : part))}</li>`)}</ul>`
}
