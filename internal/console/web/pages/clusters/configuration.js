import { address } from '../../address.js'
import { Command } from '../../kit/copy.js'
import { SelectField } from '../../kit/fields.js'
import * as session from '../../session.js'
import { html } from '../../vendor/preact.js'
import { backupText } from '../backups/backups.js'

/** Words for the modes of HSMs. @type {Record<AWS.Cluster['Mode'], string>} */
export const modeOf = { FIPS: 'FIPS mode', NON_FIPS: 'non-FIPS mode' }

/**
 * Configuration is the first step of the wizard that creates clusters.
 *
 * @param {object} props
 * @param {AWS.Backup[]} props.backups
 * @param {AWS.Backup} [props.backup] the chosen one
 * @param {import('./create.js').Placement} props.subnets
 * @param {AWS.Cluster['Mode']} props.mode
 * @param {(chosen: Partial<import('./create.js').Chosen>) => void} props.onChange
 */
export function Configuration({ backups, backup, subnets: { vpcs, vpc, byZone, chosen }, mode, onChange }) {
  const usable = backups.filter(one => one.BackupState === 'READY' || one.BackupState === 'PENDING_DELETION')
  const ready = usable.find(one => one.BackupState === 'READY') // the newest
  const restore = (/** @type {string | undefined} */ id) => onChange({ backup: id ?? '', vpc: undefined, subnets: {} })
  return html`
    <${SelectField} label="Cluster source" value=${backup ? 'backup' : ''} onInput=${(/** @type {string} */ source) => restore(source && ready?.BackupId)}
      options=${[{ value: '', text: 'Create a new cluster' }, { value: 'backup', text: 'Restore cluster from existing backup', why: ready ? '' : 'no backups available' }]} />
    ${backup && html`
      <${SelectField} label="Backup" value=${backup.BackupId} onInput=${restore} hint="The new cluster contains the users, passwords and keys from the time of the backup."
        options=${usable.map(one => ({ value: one.BackupId, text: backupText(one), why: one.BackupState === 'READY' ? '' : 'restore it first' }))} />`}
    <${SelectField} label="VPC" value=${vpc} options=${vpcs.map(value => ({ value }))} onInput=${(/** @type {string} */ id) => onChange({ vpc: id, subnets: {} })} />
    <fieldset class="subnets"><legend>Availability Zone(s)</legend>
      ${[...byZone].map(([zone, subnets]) => html`
        <${SelectField} label=${zone} value=${chosen[zone]} onInput=${(/** @type {string} */ id) => onChange({ subnets: { ...chosen, [zone]: id } })}
          options=${[...subnets.map(subnet => ({ value: subnet.SubnetId, text: `${subnet.SubnetId}, ${subnet.CidrBlock}` })), { value: '', text: 'No HSMs in this zone' }]} />`)}
    </fieldset>
    <${SelectField} label="HSM type" value=${mode} why=${backup && 'The mode must match the backup.'} onInput=${(/** @type {AWS.Cluster['Mode']} */ next) => onChange({ mode: next })}
      options=${Object.entries(modeOf).map(([value, text]) => ({ value, text: `hsm2m.medium, ${text}` }))} />
    <${SelectField} label="Network type" value="IPV4" onInput=${() => {}} options=${[{ value: 'IPV4', text: 'IPv4' }, { value: 'DUALSTACK', text: 'Dualstack', why: 'the subnets have no IPv6 addresses' }]} />`
}

/** NoVpc shows how to replace a deleted default VPC. Each Region has one at first. */
export function NoVpc() {
  const region = address.region === session.session?.region ? '' : ` --region ${address.region}`
  return html`
    <div class="panel">
      <p>A cluster needs a VPC with a subnet in each Availability Zone that will have HSMs. This Region has no VPC. This command creates one:</p>
      <${Command}>${`aws ec2 create-default-vpc${region}`}<//>
    </div>`
}
