import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { now } from '../../changes.js'
import { Button } from '../../kit/button.js'
import { Notice } from '../../kit/notice.js'
import { Time, fromNow } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { missingAction } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { restoresMaterial } from '../keystores/calls.js'
import { RestoreMaterial } from '../keystores/repairdialogs.js'
import { useHiddenState } from './unavailable.js'

/** KeyNotice says why a key cannot be used, and what to do about it. @param {{ metadata: AWS.KeyMetadata }} props */
export function KeyNotice({ metadata }) {
  const [restoring, setRestoring] = useState(/** @type {AWS.Step | null} */ (null))
  return html`
    <${StateNotice} metadata=${metadata} onRestore=${setRestoring} />
    ${restoring && html`<${RestoreMaterial} step=${restoring} only=${metadata.KeyId} onClose=${() => setRestoring(null)} />`}`
}

/** @typedef {(step: AWS.Step) => void} OnRestore */

/** @param {{ metadata: AWS.KeyMetadata, onRestore: OnRestore }} props */
function StateNotice({ metadata: { KeyId, KeyState, DeletionDate, CustomKeyStoreId }, onRestore }) {
  switch (KeyState) {
    case 'Unavailable': return html`<${Unavailable} id=${KeyId} store=${CustomKeyStoreId} onRestore=${onRestore} />`
    case 'PendingDeletion': return html`
      <${Notice} is="atRisk" title=${`This key will be deleted ${fromNow(DeletionDate, now())}`}>
        You can cancel the deletion until <${Time} at=${DeletionDate} />. After that, only a backup of the installation can bring the key back.
      <//>`
    case 'PendingReplicaDeletion': return html`
      <${Notice} is="atRisk" title="This key will be deleted after its replica keys">The waiting period begins when the last replica key is deleted.<//>`
    case 'PendingImport': return html`
      <${Notice} is="atRisk" title="This key has no key material"><a href=${href('keys', KeyId, 'import')}>Import key material</a> to use this key.<//>`
  }
}

/** @param {{ id: string, store: string, onRestore: OnRestore }} props */
function Unavailable({ id, store, onRestore }) {
  const state = useHiddenState(id)
  const { output, error } = useRead(operation('kms', 'DescribeCustomKeyStores', { CustomKeyStoreId: store }))
  if (!output && !error) return
  if (output?.CustomKeyStores[0].ConnectionState === 'CONNECTED') return html`<${Missing} ...${{ store, onRestore }} />`
  if (missingAction(error)) return html`<${Notice} is="broken" title="The custom key store is not connected">Ask an administrator to connect it.<//>`
  return html`
    <${Notice} is="broken" title="The custom key store is not connected">
      <a href=${href('key-stores', store)}>Troubleshoot and reconnect the key store</a>.
      ${state && html` The key will then be <strong>${state}</strong>.`}
      ${' '}You can still enable or disable the key. The change takes effect when the key store is reconnected.
    <//>`
}

/** Missing says what the doctor finds if a connected key store has no key material for a key. @param {{ store: string, onRestore: OnRestore }} props */
function Missing({ store, onRestore }) {
  const { Findings: findings = [], Repair: steps = [] } = useRead(operation('keyward', 'DiagnoseKeyStore', { CustomKeyStoreId: store })).output?.KeyStores[0] ?? {}
  const step = steps.find(restoresMaterial)
  return html`
    <${Notice} is="broken" title="The custom key store is connected, but the key cannot be used">
      ${findings.filter(({ Severity }) => Severity === 'broken').map(({ Sentence }) => `${Sentence} `)}
      <a href=${href('key-stores', store)}>View repair steps on the key store page</a>
      ${step && html`<div class="actions"><${Button} primary onClick=${() => onRestore(step)}>Restore key material<//></div>`}
    <//>`
}

/** whyFixed returns why a key cannot be changed now, or "". @param {AWS.KeyMetadata} metadata */
export const whyFixed = ({ KeyState, KeyManager }) =>
  (KeyManager === 'AWS' ? 'AWS manages this key.' : /^Pending(Replica)?Deletion$/.test(KeyState) ? 'Cancel the deletion first.' : '')
