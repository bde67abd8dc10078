import { address } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { now } from '../../changes.js'
import { commandOf } from '../../command.js'
import { Button } from '../../kit/button.js'
import { FoldedCommand } from '../../kit/copy.js'
import { Icon } from '../../kit/icon.js'
import { Notice } from '../../kit/notice.js'
import { Status } from '../../kit/status.js'
import { fromNow, Time } from '../../kit/time.js'
import * as session from '../../session.js'
import { html, useState } from '../../vendor/preact.js'
import { needsOnlyPassword } from './calls.js'
import { RestoreMaterial, UpdatePassword } from './repairdialogs.js'
import { NotChecked, Unseen } from './chain.js'
import { StepAction, WithLinks } from './step.js'

/**
 * Repair shows what is wrong with a key store, by what evidence, what has been done, and what comes next. All of that is in the doctor's
 * report, so every reader sees the same, also after a reload.
 *
 * @param {{ diagnosis: AWS.Diagnosis, checks?: AWS.Check[], skipped?: AWS.Unknown[], children?: any }} props checks are those of the key store's cluster
 */
export function Repair({ diagnosis, checks = [], skipped = [], children }) {
  const { Findings: findings, Repair: steps, Reached: reached = [], Links: links } = diagnosis
  const [restoring, setRestoring] = useState(/** @type {AWS.Step | null} */ (null))
  const [updating, setUpdating] = useState(false)
  const unseen = diagnosis.Unknown.filter(one => !one.Optional)
  const risks = checks.filter(({ State }) => State === 'at risk')
  const urgent = steps.filter(step => !step.Tidies)
  const fixable = urgent.some(step => step.Fixable)
  const tidying = steps.filter(step => step.Tidies)
  const works = diagnosis.ConnectionState === 'CONNECTED' && !findings.some(({ Severity }) => Severity === 'broken')
  const changing = links.find(({ State }) => State === 'busy')
  return html`
    <section class="repair">
      <div role="status"><h2>
        ${findings.length ? 'Diagnosis' : changing ? html`<${Status} is="busy">The key store is ${changing.Text}<//>` : unseen.length ? 'Some checks could not run'
    : risks.length ? "HSM users need attention" : html`<${Status} is="well">Everything is healthy<//>`}
      </h2></div>
      ${findings.map(finding => html`<${Finding} key=${finding.Sentence} finding=${finding} />`)}
      ${unseen.map(one => html`<p><${Icon} name="unknown" /> <${Unseen} what=${one} /></p>`)}
      ${urgent.length > 0 && html`
        <h2>Repair</h2>
        ${needsOnlyPassword(diagnosis) && html`
          <div class="fix">
            <p>If you know the current <code>kmsuser</code> password, you can repair the key store here.</p>
            <div><${Button} primary onClick=${() => setUpdating(true)}>Enter the password<//></div>
            <p>Otherwise, reset the password as follows.</p>
          </div>`}
        <${Steps} steps=${urgent} reached=${reached} store=${diagnosis} onRestore=${setRestoring} />
        ${fixable && html`<${Fix} store=${diagnosis} />`}`}
      ${tidying.length > 0 && html`
        <h2 class="apart">Clean up</h2>
        ${tidying.map(step => html`
          <div key=${step.Command ?? step.Purpose} class="tidy">
            <p><${WithLinks}>${step.Purpose}<//> <small>${step.Cost}</small></p>
            ${works ? html`<${StepAction} step=${step} store=${diagnosis} onRestore=${setRestoring} />` : html`<p><small>Repair the key store first.</small></p>`}
          </div>`)}`}
      ${risks.map(({ Text, Manual, Repair: advice = [] }) => html`
        <${Notice} is="atRisk">
          <p><${WithLinks}>${Text}<//></p>
          ${advice.map(({ Purpose }) => html`<p><small>${Purpose}</small></p>`)}
          <${Instructions} page=${Manual} />
        <//>`)}
      <${NotChecked} reasons=${[...diagnosis.Unknown.filter(one => one.Optional), ...skipped].map(({ Why }) => Why)} />
      ${children}
    </section>
    ${updating && html`<${UpdatePassword} id=${diagnosis.Id} onClose=${() => setUpdating(false)} />`}
    ${restoring && html`<${RestoreMaterial} step=${restoring} onClose=${() => setRestoring(null)} />`}`
}

/** isAction reports whether a step is more than advice. @param {AWS.Step} step */
const isAction = step => !!(step.Command || step.Waits)

/** Instructions names a page of the manual. @param {{ page: string | undefined }} props */
const Instructions = ({ page }) => page && html`<p><small>Repair instructions: <code>${page}</code></small></p>`

/** Fix offers the doctor's own repair. @param {{ store: AWS.Diagnosis }} props */
function Fix({ store: { Id, Environment } }) {
  const doctor = commandOf(operation('keyward', 'DiagnoseKeyStore', { CustomKeyStoreId: Id }), address.region, session.session?.region)
  return html`
    <div class="fix">
      <p>In a terminal${Environment && " on the keyward host"}, <code>keyward doctor --fix</code> runs these steps for you, and asks you to confirm each one.</p>
      <${FoldedCommand}>${[Environment, `${doctor} --fix`].filter(Boolean).join(' && ')}<//>
    </div>`
}

/**
 * Steps lists what has been done, the next step with its button or command, and those after it.
 *
 * @param {{ steps: AWS.Step[], reached: AWS.Evidence[], store: AWS.Diagnosis, onRestore: (step: AWS.Step) => void }} props
 */
function Steps({ steps, reached, store, onRestore }) {
  const next = steps.findIndex(isAction)
  return html`
    <ol>
      ${reached.map(({ At, Text }) => html`
        <li class="done"><span class="sign"><${Icon} name="well" /></span><p><${WithLinks}>${Text}<//> <small>${At && fromNow(At, now())}</small></p></li>`)}
      ${steps.map((step, n) => html`
        <li key=${step.Command ?? step.Purpose} class=${next >= 0 && n > next ? 'later' : ''} aria-current=${n === next ? 'step' : undefined}>
          <span class="sign">${n === next && step.Waits && step.Command ? html`<${Icon} name="busy" />` : reached.length + n + 1}</span>
          <p><${WithLinks}>${step.Purpose}<//> ${n <= next && html`<small>${step.Cost}</small>`}</p>
          ${n === next && !step.Waits && html`<${StepAction} ...${{ step, store, onRestore }} />`}
        </li>`)}
    </ol>`
}

/** @param {{ finding: AWS.Finding }} props */
const Finding = ({ finding }) => html`
  <div class="finding">
    <p>${finding.Sentence}</p>
    <details>
      <summary>Evidence</summary>
      <ul>${finding.Evidence.map(({ Source, At, Text }) => html`<li>${Text}<br /><small>${At && html`<${Time} at=${At} />, `}${Source}</small></li>`)}</ul>
      <${Instructions} page=${finding.Manual} />
      <p><small>See “${finding.Guide}” in the AWS documentation.</small></p>
    </details>
  </div>`
