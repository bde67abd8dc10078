import { href } from '../../address.js'
import { Icon } from '../../kit/icon.js'
import { Status } from '../../kit/status.js'
import { html } from '../../vendor/preact.js'
import { isExternal } from './state.js'

/** @type {Record<AWS.Link['State'], import('../../kit/status.js').State>} */
const states = { well: 'well', 'at risk': 'atRisk', broken: 'broken', 'cut off': 'cutOff', busy: 'busy', unknown: 'unknown' }

/** isChosen reports whether a finding is no fault: somebody disconnected the key store, or has not connected it yet. @param {AWS.Finding} finding */
export const isChosen = ({ Id }) => Id === 'disconnected'

/** stateOf returns the sign and the word of a link. @param {AWS.Link} link @param {AWS.Diagnosis} diagnosis */
function stateOf({ Name, State, Label }, { Findings }) {
  if (Label === 'unchecked' || State === 'unknown') return { is: states[State], word: 'Not checked' }
  if (State === 'broken' && Findings.some(finding => finding.Link === Name && isChosen(finding))) return { is: states['cut off'], word: 'Disconnected' }
  if (State === 'cut off') return { is: states[State], word: 'Unavailable' }
  return { is: states[State], word: State === 'well' ? 'Healthy' : State[0].toUpperCase() + State.slice(1) }
}

/**
 * diagnosisOf returns the diagnosis of a key store. After a failed refresh, the previous report no
 * longer proves that anything is healthy.
 *
 * @param {import('../../live.js').Answer<AWS.Output<'keyward', 'DiagnoseKeyStore'>>} answer
 * @param {string} id @returns {AWS.Diagnosis | undefined}
 */
export function diagnosisOf({ output, error }, id) {
  const diagnosis = output?.KeyStores.find(({ Id }) => Id === id)
  if (!diagnosis || !error) return diagnosis

  return {
    ...diagnosis,
    Links: diagnosis.Links.map(link => (link.State === 'well' ? { ...link, State: 'unknown' } : link)),
    Unknown: [...diagnosis.Unknown, { Link: 'key store', Why: 'the latest check could not be completed' }],
  }
}

/** LinkState shows the state of a link. @param {{ link: AWS.Link, diagnosis: AWS.Diagnosis }} props */
export function LinkState({ link, diagnosis }) {
  const { is, word } = stateOf(link, diagnosis)
  return html`<${Status} is=${is}>${word}<//>`
}

/** Unseen says what the doctor could not examine, and how it can. @param {{ what: AWS.Unknown }} props */
export const Unseen = ({ what: { Link, Why = '', Remedy } }) =>
  html`${Link}: ${Why.replace(/\.$/, '')}.${Remedy && ` To run this check, ${Remedy}.`}`

/** NotChecked lists the optional checks that the doctor skipped. @param {{ reasons: string[] }} props */
export const NotChecked = ({ reasons }) => reasons.length > 0 && html`
  <details class="not-checked">
    <summary>Not checked (${reasons.length})</summary>
    ${reasons.map(reason => html`<p><small>${reason}</small></p>`)}
  </details>`

/**
 * Chain shows the way that a request takes from the key store to the key material. The doctor finds the states; the console has no rules
 * of its own about faults.
 *
 * @param {{ store: AWS.KeyStore, diagnosis?: AWS.Diagnosis }} props without a diagnosis, the store is still being examined
 */
export function Chain({ store, diagnosis }) {
  const cluster = store.CloudHsmClusterId
  const id = store.CustomKeyStoreId
  const parts = [
    { name: 'key store', title: 'Key store', at: ['key-stores', id, 'settings'] },
    ...isExternal(store) ? [
      { name: 'proxy', title: 'Proxy', at: ['key-stores', id, 'settings'] },
      { name: 'manager', title: 'Key manager', at: ['key-stores', id, 'commands'] },
    ] : [
      { name: 'cluster', title: 'Cluster', at: ['clusters', cluster] },
      { name: 'network', title: 'Network', at: ['network', cluster] },
      { name: 'HSMs', title: 'HSMs', at: ['clusters', cluster, 'hsms'] },
      { name: 'kmsuser', title: 'kmsuser', at: ['key-stores', id, 'commands'] },
    ],
    { name: 'keys', title: 'KMS keys', at: ['key-stores', id, 'keys'] },
  ]
  const backups = diagnosis?.Links.find(({ Name }) => Name === 'backups')
  return html`
    <section class="chain" aria-label="Request path" aria-busy=${diagnosis ? undefined : 'true'}>
      <ol>
        ${parts.map(({ name, title, at }) => {
          const link = diagnosis?.Links.find(({ Name }) => Name === name)
          if (diagnosis && !link) return
          const { is, word } = diagnosis && link ? stateOf(link, diagnosis) : { is: states.busy, word: 'Checking' }
          return html`
            <li class=${is}>
              <span class="sign"><${Icon} name=${is} /></span>
              <h3><a href=${href(...at)}>${title}</a></h3>
              <strong>${word}</strong>
              <p>${link?.Text}</p>
            </li>`
        })}
      </ol>
      ${diagnosis && backups && html`<p class="backups"><a href=${href('backups')}>Backups</a> <${LinkState} link=${backups} diagnosis=${diagnosis} /> ${backups.Text}</p>`}
    </section>`
}
