// The number of keys, and for the people who run the installation its last backup and its machines.
import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { now } from '../../changes.js'
import { useMay } from '../../denied.js'
import { Status } from '../../kit/status.js'
import { fromNow, Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { Problem, missingAction } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { isReady, MachineState } from '../clusters/machine.js'

/** @typedef {{ of: AWS.Output<'keyward', 'DescribeInstallation'> }} Props */

/** Facts leaves out what the reader may not see. */
export function Facts() {
  const keys = useRead(operation('keyward', 'FindKeys', { MaxResults: 1 })).output
  const { output, error } = useRead(useMay('keyward:DescribeInstallation') && operation('keyward', 'DescribeInstallation'))
  return html`
    ${!missingAction(error) && html`<${Problem} error=${error} title="Cannot show backups and hosts" />`}
    ${(keys || output) && html`
      <div class="tiles">
        ${keys && html`
          <${Fact} title="Customer managed keys">
            <strong><a href=${href('keys')}>${keys.Total.toLocaleString('en')} ${keys.Total === 1 ? 'key' : 'keys'}</a></strong>
            <small>in this account and Region${keys.Hidden > 0 && `, and ${keys.Hidden.toLocaleString('en')} that you do not have permission to view`}</small>
          <//>`}
        ${output?.Temporary && html`
          <${Fact} title="Temporary test server">
            <strong>For tests only</strong>
            <small>All keys are deleted when <code>keyward dev</code> exits.</small>
          <//>`}
        ${output && !output.Temporary && html`<${LastBackup} of=${output} /><${Exposure} of=${output} /><${Machines} of=${output} />`}
      </div>`}`
}

/** @param {{ title: string, children: any }} props */
const Fact = ({ title, children }) => html`<section class="block" aria-label=${title}><h2>${title}</h2>${children}</section>`

/** @param {Props} props */
function LastBackup({ of: { LastBackupTime: at, BackedUpElsewhere, BackupOverdue, HasNodes } }) {
  const when = BackedUpElsewhere ? 'Not tracked' : at ? fromNow(at, now()) : 'None yet'
  return html`
    <${Fact} title="Last installation backup">
      <strong>${BackupOverdue ? html`<${Status} is="atRisk">${when}<//>` : when}</strong>
      <small>
        ${BackedUpElsewhere ? 'An operator has marked backups as managed outside keyward.'
    : at ? html`<${Time} at=${at} /><br />Restoring the installation from a backup also updates this time.` : html`Create one with <code>keyward admin backup <span>--to .</span> <span>--passphrase-file</span> passphrase.txt${HasNodes && html` <span>--database-from-env</span>`}</code>`}
      </small>
    <//>`
}

/** @param {Props} props */
function Exposure({ of: { Exposure: exposure, HasNodes } }) {
  if (!exposure) return null

  const { Keys, ChangesSinceTime: since, Continuous, Behind, FileMissing, FileConfirmed, DelaySeconds } = exposure
  const unconfirmed = Continuous && !since && !FileConfirmed
  const doctor = html`Run <code>keyward doctor</code>.`

  const unsaved = FileMissing ? 'Backup missing'
    : Keys ? `${Keys.toLocaleString('en')} ${Keys === 1 ? 'key' : 'keys'}`
      : since ? 'Some changes'
        : unconfirmed ? 'Unknown' : 'None'
  const enabledBy = HasNodes
    ? html`<code>keyward setup --node</code> or the Helm chart's <code>backup</code> values`
    : html`<code>keyward setup</code>`
  const advice = Behind ? html`Continuous backups have fallen behind. ${doctor}`
    : FileMissing ? 'The destination has lost the newest backup. The job will try to write another.'
      : unconfirmed ? html`The backup job has not confirmed that its file still exists. ${doctor}`
        : !Continuous ? html`Enable continuous backups with ${enabledBy}.`
          : DelaySeconds ? `At this size, changes other than new keys are saved within ${DelaySeconds / 60} minutes.`
            : 'Continuous backups are enabled.'

  return html`
    <${Fact} title="Changes not backed up">
      <strong>${Behind ? html`<${Status} is="atRisk">${unsaved}<//>` : unsaved}</strong>
      <small>${since && html`Since <${Time} at=${since} /><br />`}${advice}</small>
    <//>`
}

/** @param {Props} props */
function Machines({ of: { HasNodes, Machines: all } }) {
  if (!HasNodes) return html`<${Fact} title="HSM hosts"><strong>Single host</strong><small><code>keyward up</code> runs the API and all HSMs.</small><//>`
  if (!all.length) return html`<${Fact} title="HSM hosts"><strong>None</strong><small>To run HSMs on a node, start it with <code>--hsms</code>.</small><//>`
  const ready = all.filter(isReady).length
  return html`
    <${Fact} title="HSM hosts">
      <strong>${ready < all.length ? html`<${Status} is="atRisk">${ready} of ${all.length} ready<//>` : `${ready} of ${all.length} ready`}</strong>
      <ul>
        ${all.map(machine => html`
          <li>
            <bdi>${machine.Label ?? machine.Name}</bdi> <${MachineState} of=${machine} />
            ${' '}<small>${machine.Fault?.Remedy ?? `${machine.HsmIds.length} ${machine.HsmIds.length === 1 ? 'HSM' : 'HSMs'}`}</small>
          </li>`)}
      </ul>
    <//>`
}
