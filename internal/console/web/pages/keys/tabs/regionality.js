import { ActionDialog } from '../../../action.js'
import { address, hrefIn } from '../../../address.js'
import { operation } from '../../../aws/operation.js'
import { Button } from '../../../kit/button.js'
import { Id } from '../../../kit/copy.js'
import { CheckField, SelectField } from '../../../kit/fields.js'
import { Table } from '../../../kit/table.js'
import { useRead } from '../../../live.js'
import { regions } from '../../../regions.js'
import { html, useState } from '../../../vendor/preact.js'
import { KeyNames } from '../keynames.js'
import { whyFixed } from '../keynotice.js'
import { KeyStatus } from '../status.js'

/** @typedef {{ Arn: string, Region: string }} Related */
/** @typedef {import('../key.js').KeyProps & { onClose: () => void }} FormProps */

/** Regionality is the tab of multi-Region keys. @param {import('../key.js').KeyProps} props */
export function Regionality({ metadata }) {
  const { PrimaryKey: primary, ReplicaKeys: replicas } = metadata.MultiRegionConfiguration
  const [open, setOpen] = useState('')
  const close = () => setOpen('')
  const here = primary.Region === address.region
  const why = whyFixed(metadata) || (here ? '' : 'Open the primary key to do this.')
  const link = (/** @type {Related} */ key) => html`<${Id} href=${hrefIn(key.Region, 'keys', metadata.KeyId)}>${key.Arn}<//>`
  const related = [primary, ...replicas].filter(key => key.Region !== address.region)
  /** @type {import('../../../kit/table.js').Column<Related>[]} */
  const columns = [
    { name: 'Region', value: key => key.Region },
    { name: 'Status', cell: key => html`<${KeyStatus} id=${metadata.KeyId} region=${key.Region} />` },
    { name: 'Regionality', value: key => (key === primary ? 'Primary' : 'Replica') },
    { name: 'ARN', value: key => key.Arn, cell: link },
  ]
  return html`
    <section class="block" aria-label="Primary key">
      <header><h2>Primary key</h2>
        <${Button} onClick=${() => setOpen('primary')} why=${why || (replicas.length ? '' : 'Create a replica key first.')}>Change primary Region<//>
      </header>
      <dl class="facts">
        <div><dt>Region</dt><dd>${primary.Region} ${here && '(this key)'}</dd></div>
        <div class="wide"><dt>ARN</dt><dd>${link(primary)}</dd></div>
      </dl>
    </section>
    <${Table} title="Related multi-Region keys" level=${2} rows=${related} id=${(/** @type {Related} */ key) => key.Region} columns=${columns}
      actions=${html`<${Button} why=${why} onClick=${() => setOpen('replicas')}>Create new replica keys<//>`}
      empty="Replica keys have the same key ID and key material in other Regions. They can decrypt data that was encrypted with this key." />
    ${open === 'primary' && html`<${ChangePrimary} metadata=${metadata} onClose=${close} />`}
    ${open === 'replicas' && html`<${CreateReplicas} metadata=${metadata} onClose=${close} />`}`
}

/** @param {FormProps} props */
function ChangePrimary({ metadata: { KeyId, MultiRegionConfiguration }, onClose }) {
  const [region, setRegion] = useState(MultiRegionConfiguration.ReplicaKeys[0].Region)
  return html`
    <${ActionDialog} title="Change primary Region" submit="Change primary Region" operations=${[operation('kms', 'UpdatePrimaryRegion', { KeyId, PrimaryRegion: region })]}
      onCancel=${onClose} onDone=${onClose}>
      <${KeyNames} ids=${[KeyId]} />
      <p>This key becomes a replica key. Both keys can be used for cryptographic operations during the change.</p>
      <${SelectField} label="New primary Region" value=${region} onInput=${setRegion} options=${MultiRegionConfiguration.ReplicaKeys.map(key => ({ value: key.Region }))} />
    <//>`
}

/** CreateReplicas creates replica keys with the key policy and the description of their primary key. @param {FormProps} props */
function CreateReplicas({ metadata: { KeyId, Description, MultiRegionConfiguration }, onClose }) {
  const [chosen, setChosen] = useState(/** @type {string[]} */ ([]))
  const { output, error } = useRead(operation('kms', 'GetKeyPolicy', { KeyId }))
  const taken = [MultiRegionConfiguration.PrimaryKey, ...MultiRegionConfiguration.ReplicaKeys].map(key => key.Region)
  const operations = chosen.map(ReplicaRegion => operation('kms', 'ReplicateKey', { KeyId, ReplicaRegion, Policy: output?.Policy, Description: Description || undefined }))
  return html`
    <${ActionDialog} title="Create new replica keys" submit="Create new replica keys" operations=${operations} changed=${chosen.length > 0} onCancel=${onClose} onDone=${onClose}
      why=${(!output && !error && 'Loading key policy …') || (!chosen.length && 'Choose a Region first.')}>
      <${KeyNames} ids=${[KeyId]} />
      <p>Replica keys start with this key's description and ${output ? 'key policy' : 'the default key policy'}. You manage each replica's policy, aliases and tags separately.</p>
      <fieldset class="regions"><legend>Regions</legend>
        ${Object.entries(regions).map(([region, name]) => html`
          <${CheckField} label=${`${region} · ${name}`} checked=${chosen.includes(region) || taken.includes(region)} why=${taken.includes(region) ? 'Key already exists' : ''}
            onInput=${(/** @type {boolean} */ on) => setChosen(on ? [...chosen, region] : chosen.filter(one => one !== region))} />`)}
      </fieldset>
    <//>`
}
