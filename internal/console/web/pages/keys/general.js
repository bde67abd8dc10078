import { ActionDialog } from '../../action.js'
import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { now } from '../../changes.js'
import { Button } from '../../kit/button.js'
import { Id } from '../../kit/copy.js'
import { AreaField } from '../../kit/fields.js'
import { Notice } from '../../kit/notice.js'
import { Long } from '../../kit/text.js'
import { Time, fromNow } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { checkCurrent } from '../../preflight.js'
import { Unread } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { KeyNames } from './keynames.js'
import { whyFixed } from './keynotice.js'
import { KeyStatus } from './status.js'
import { regionalityOf } from './words.js'

/** @typedef {import('./permissions.js').Permissions} Permissions */

/** GeneralConfiguration shows what all keys have. @param {{ metadata: AWS.KeyMetadata, aliases: { AliasName: string }[], permissions: Permissions }} props */
export function GeneralConfiguration({ metadata, aliases, permissions }) {
  const [editing, setEditing] = useState(false)
  const [first, ...others] = aliases
  const may = permissions.text(metadata)
  return html`
    <section class="block" aria-label="General configuration">
      <header><h2>General configuration</h2><${Button} why=${permissions.why('UpdateKeyDescription') || whyFixed(metadata)} onClick=${() => setEditing(true)}>Edit<//></header>
      <dl class="facts">
        <div><dt>Alias</dt><dd>${first?.AliasName ?? (permissions.may('ListAliases') ? '-' : 'Needs kms:ListAliases')} ${others.length > 0 && html`<a href=${href('keys', metadata.KeyId, 'aliases')}>+${others.length} more</a>`}</dd></div>
        <div><dt>Status</dt><dd><${KeyStatus} id=${metadata.KeyId} /></dd></div>
        <div><dt>Creation date</dt><dd><${Time} at=${metadata.CreationDate} /></dd></div>
        <div><dt>Regionality</dt><dd>${regionalityOf(metadata)}</dd></div>
        <div class="wide"><dt>ARN</dt><dd><${Id}>${metadata.Arn}<//></dd></div>
        <div class="wide"><dt>Description</dt><dd><${Long}>${metadata.Description || '-'}<//></dd></div>
        <div class="wide"><dt>Last used</dt><dd>${permissions.may('GetKeyLastUsage') ? html`<${LastUse} id=${metadata.KeyId} />` : 'Needs kms:GetKeyLastUsage'}</dd></div>
        ${may && html`<div class="wide"><dt>Your permissions</dt><dd>${may}</dd></div>`}
      </dl>
      ${editing && html`<${EditDescription} metadata=${metadata} onClose=${() => setEditing(false)} />`}
    </section>`
}

/** @param {{ id: string }} props */
function LastUse({ id }) {
  const { output, error } = useRead(operation('kms', 'GetKeyLastUsage', { KeyId: id }))
  if (!output) return error && html`<${Unread} error=${error} />`
  const { Operation, Timestamp, CloudTrailEventId } = output.KeyLastUsage ?? {}
  if (!Timestamp) return html`Not used since <${Time} at=${output.TrackingStartDate} />`
  const gap = Number(Timestamp) < Number(output.TrackingStartDate) && html`<br />Uses before <${Time} at=${output.TrackingStartDate} /> may be missing.`
  return html`<a href=${href('events', CloudTrailEventId)}>${Operation}</a>, ${fromNow(Timestamp, now())} (<${Time} at=${Timestamp} />) · <a href=${href('keys', id, 'access')}>View usage</a>${gap}`
}

/** @param {{ metadata: AWS.KeyMetadata, onClose: () => void }} props */
function EditDescription({ metadata: { KeyId, Description }, onClose }) {
  const read = operation('kms', 'DescribeKey', { KeyId })
  const stored = useRead(read).output?.KeyMetadata.Description ?? Description
  const [edit, setEdit] = useState(/** @type {{ base: string, text: string } | null} */ (null))
  const { base, text } = edit ?? { base: stored, text: stored }

  const changed = text !== stored
  const check = () => checkCurrent(read, ({ KeyMetadata }) => KeyMetadata.Description === stored)

  return html`
    <${ActionDialog} title="Edit description" submit="Save" operations=${[operation('kms', 'UpdateKeyDescription', { KeyId, Description: text })]}
      ...${{ changed, check }} why=${!changed && 'No changes to save.'} onCancel=${onClose} onDone=${onClose}>
      <${KeyNames} ids=${[KeyId]} />
      <${AreaField} label="Description" value=${text} onInput=${(/** @type {string} */ text) => setEdit({ base, text })} rows="4" maxlength="8192" />
      ${changed && stored !== base && html`
        <${Notice} is="atRisk" title="Saving replaces this description, which someone has just written"><${Long}>${stored || '-'}<//><//>`}
    <//>`
}
