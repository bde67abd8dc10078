import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Status } from '../../kit/status.js'
import { Time } from '../../kit/time.js'
import { later } from '../../later.js'
import { useRead } from '../../live.js'
import { Problem, missingAction } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { useEndings } from '../endings/read.js'
import { History } from '../events/history.js'
import { diagnosisOf, isChosen, LinkState, NotChecked, Unseen } from '../keystores/chain.js'
import { ConnectionState, isExternal } from '../keystores/state.js'
import { OwnKeys } from '../keys/own.js'
import { EndingKey, FurtherKeys, isRiskyDeletion, useEndingKeys } from './endingkeys.js'
import { Facts } from './facts.js'
import { causeOf, Clients, Failures, useFailures } from './failures.js'
import { FailingScopes, needsAttention, Scopes, useScopes } from './scopes.js'

const Activity = later(async () => (await import('./activity.js')).Activity)
const Minutes = later(async () => (await import('./minutes.js')).Minutes)

/** A table for each type of key store, with the links of the way to its key material by the doctor's names. */
const tables = [
  { title: 'AWS CloudHSM key stores', external: false, links: { 'key store': 'Key store', cluster: 'Cluster', network: 'Network', HSMs: 'HSMs', kmsuser: 'kmsuser', keys: 'KMS keys' } },
  { title: 'External key stores', external: true, links: { 'key store': 'Key store', proxy: 'Proxy', manager: 'Key manager', keys: 'KMS keys' } },
]

/** spanOf returns the columns that a link takes. An external key store has half as many links between its first and its last one. @param {string} name */
const spanOf = name => (name === 'proxy' || name === 'manager' ? 2 : 1)

/** Overview is the start page: what needs attention, the latest calls, and the state of the installation and its key stores. */
export function Overview() {
  const { output, error } = useRead(operation('keyward', 'DiagnoseKeyStore'))
  const described = useRead(operation('kms', 'DescribeCustomKeyStores'))
  const known = described.output?.CustomKeyStores // at once, while the doctor still examines them
  const stores = known?.map(store => ({ store, diagnosis: diagnosisOf({ output, error }, store.CustomKeyStoreId) }))
  if (missingAction(error) && missingAction(described.error)) return html`<${OwnOverview} error=${error} />`
  return html`
    <header class="title">
      <h1 tabindex="-1">Overview</h1>
      <div class="actions"><a class="button ${stores?.length === 0 ? 'primary' : ''}" href=${href('keys', 'create')}>Create key</a></div>
    </header>
    <${Problem} error=${error} title="Cannot check key stores" />
    <${Attention} diagnosis=${{ output, error }} />
    <${Minutes} diagnosis=${output} />
    <${Facts} />
    <${Scopes} />
    ${stores && tables.map(({ title, external, links }) => html`
      <${Stores} title=${title} links=${links} stores=${stores.filter(({ store }) => isExternal(store) === external)} examining=${!output && !error} />`)}
    <div class="columns">
      <div>
        <${Activity} />
        ${stores?.length === 0 && html`
          <section class="block invitation">
            <h2>Custom key stores</h2>
            <p>A custom key store keeps key material in HSMs that you own. It is optional: by default, keys use the standard key store.</p>
            <a class="button" href=${href('key-stores', 'create')}>Create key store</a>
          </section>`}
      </div>
      <${History} title="Latest changes" limit=${8} names=${new Map(known?.map(store => [store.CustomKeyStoreId, store.CustomKeyStoreName]))} />
    </div>`
}

/** OwnOverview is the start page of readers who use keys, and may not see key stores. @param {{ error: Error | undefined }} props */
function OwnOverview({ error }) {
  const { output } = useEndingKeys()
  return html`
    <h1 tabindex="-1">Overview</h1>
    ${output && html`<${Attention} diagnosis=${{ error }} />`}
    <${Minutes} />
    <${OwnKeys} />
    <${Activity} />
    <${Problem} error=${error} title="Cannot show key stores" />`
}

/**
 * Stores shows a line of signs for each key store.
 *
 * @param {{ title: string, links: object, stores: { store: AWS.KeyStore, diagnosis?: AWS.Diagnosis }[], examining: boolean }} props
 */
const Stores = ({ title, links, stores, examining }) => stores.length > 0 && html`
  <section class="table stores">
    <header><h2>${title}</h2></header>
    <div class="scroll" tabindex="0" role="group" aria-label=${title}>
      <table>
        <thead><tr><th scope="col">Name</th>${Object.entries(links).map(([name, title]) => html`<th scope="col" colspan=${spanOf(name)}>${title}</th>`)}</tr></thead>
        <tbody>
          ${stores.map(({ store, diagnosis }) => html`
            <tr key=${store.CustomKeyStoreId}>
              <th scope="row"><a href=${href('key-stores', store.CustomKeyStoreId)}>${store.CustomKeyStoreName}</a></th>
              ${Object.entries(links).map(([name, label]) => {
                const link = diagnosis?.Links.find(({ Name }) => Name === name)
                if (link && diagnosis) return html`<td data-label=${label} colspan=${spanOf(name)} title=${link.Text}><${LinkState} link=${link} diagnosis=${diagnosis} /></td>`
                if (name === 'key store') return html`<td data-label=${label}><${ConnectionState} store=${store} /></td>`
                return html`<td data-label=${label} colspan=${spanOf(name)}>${examining && html`<${Status} is="busy">Checking<//>`}</td>`
              })}
            </tr>`)}
        </tbody>
      </table>
    </div>
  </section>`

/** withWholeDates keeps the dates in a sentence from wrapping at their hyphens. @param {string} text */
const withWholeDates = text => text.split(/(\d{4}-\d\d-\d\d)/).map((part, n) => (n % 2 ? html`<time>${part}</time>` : part))

const maxKeys = 20 // that are seen at once
const maxEndings = 5 // their page has the others

/**
 * dueEndings returns the endings that need attention. It leaves out keys, whose own lines also have their last use, and endings that
 * the doctor already reports.
 *
 * @param {AWS.Ending[]} endings @param {AWS.EndingRef[]} reported
 */
const dueEndings = (endings, reported) => endings
  .filter(({ State, Kind }) => State === 'at risk' && Kind !== 'imported-material')
  .filter(ending => !('LastUsed' in ending))
  .filter(({ Kind, End }) => !reported.some(one => one.Kind === Kind && Number(one.End) === Number(End)))

/** skippedChecks describes the optional checks that a report lacks. @param {import('./failures.js').Report} report */
const skippedChecks = ({ KeyStores, Clients, Clusters = [], ClusterSummaries = [], Unchecked = [] }) => [
  ...KeyStores.flatMap(({ Name, Unknown }) => Unknown.filter(one => one.Optional).map(({ Why }) => `${Name}: ${Why}`)),
  ...[...Clients?.Unknown ?? [], ...Unchecked].map(({ Why }) => Why),
  ...[...Clusters, ...ClusterSummaries].filter(({ Label }) => Label === 'unchecked').map(({ Name, Text }) => `${Name}: ${Text}`),
]

/**
 * Attention lists what is wrong, and what ends soon. Callers who may not examine key stores see the keys.
 *
 * @param {{ diagnosis: import('../../live.js').Answer<AWS.Output<'keyward', 'DiagnoseKeyStore'>> }} props
 */
function Attention({ diagnosis }) {
  const { KeyStores: stores = [], Clients: clients, Warnings: warnings = [] } = diagnosis.output ?? {}
  const { output, error } = useEndingKeys()
  const { activity, failures, harmless } = useFailures(diagnosis.output)
  const endings = useEndings()
  const scopes = useScopes()
  const keys = (output?.Keys ?? []).toSorted((a, b) => Number(isRiskyDeletion(b)) - Number(isRiskyDeletion(a)))
  const keyItems = (/** @type {boolean} */ risky) => keys.slice(0, maxKeys)
    .filter(key => isRiskyDeletion(key) === risky)
    .map(key => html`<${EndingKey} key=${key.KeyId} of=${key} />`)
  const unseenKeys = error ? `Cannot list keys that are pending deletion: ${error.message}`
    : output?.Hidden && 'Some keys will be deleted or lose their imported key material. To see them, you need the permission kms:DescribeKey.'
  const findings = [
    ...stores.flatMap(store => store.Findings.map(finding => ({ finding, about: html`<a href=${href('key-stores', store.Id)}>${store.Name}</a>` }))),
    ...clients?.Findings.map(finding => ({ finding, about: html`<${Clients} of=${finding} />` })) ?? [],
  ]
  const unseen = stores.flatMap(store => store.Unknown.filter(one => !one.Optional).map(one => ({ store, one })))
  const changing = stores.filter(store => !store.Findings.length && ['CONNECTING', 'DISCONNECTING'].includes(store.ConnectionState))
  const due = dueEndings(endings.output?.Endings ?? [], diagnosis.output?.ReportedEndings ?? [])
  const unseenEndings = !missingAction(endings.error) && endings.error
  const count = [findings, unseen, changing, keys, warnings, due, scopes.failing.filter(needsAttention)].flat().length + [unseenKeys, unseenEndings, failures && !harmless].filter(Boolean).length
  const known = output && [diagnosis, activity, endings, scopes].every(answer => answer.output || answer.error)
  if (!count && !known) return html`<section class="panel attention" aria-label="Health" aria-busy="true"><h2>Checking …</h2><p>This check covers key stores, keys and the latest calls.</p></section>`
  const healthy = scopes.onlyThis ? 'Everything is healthy' : 'This account and Region are healthy'
  const where = scopes.onlyThis ? '' : ' in this account and Region'
  return html`
    <section class="panel attention ${count ? 'needed' : ''}" aria-label="Health">
      <h2>${count ? 'Needs attention' : diagnosis.error ? 'KMS keys' : failures ? 'Some calls failed, but no ongoing problem was found' : healthy}</h2>
      ${!count && html`<p>${!diagnosis.error && stores.length > 0 && `All key stores${where} are connected and passed their health checks. `}No KMS keys${where} are pending deletion.</p>`}
      <ul>
        ${findings.map(({ about, finding }) => html`
          <li>
            <${Status} is=${isChosen(finding) ? 'cutOff' : finding.Severity === 'broken' ? 'broken' : 'atRisk'}>${about}<//> ${withWholeDates(finding.Sentence)}
            ${causeOf(finding) && html`<small class="cause">${withWholeDates(causeOf(finding))}</small>`}
          </li>`)}
        ${failures && html`<li><${Status} is=${harmless ? 'unknown' : 'broken'}>Failed calls<//> <${Failures} of=${failures} /></li>`}
        <${FailingScopes} of=${scopes.failing} />
        ${keyItems(true)}
        ${warnings.map(warning => html`<li key=${warning}><${Status} is="atRisk">Installation<//> ${withWholeDates(warning.replaceAll('https://ADDRESS', location.origin))}</li>`)}
        ${due.slice(0, maxEndings).map(one => html`
          <li>
            <${Status} is=${one.RemainingSeconds > 0 ? 'atRisk' : 'broken'}>${one.What}<//>
            ${one.RemainingSeconds > 0 ? ' Expires ' : ' Expired '}${endings.distance(one)} (<${Time} at=${one.End} />).
            ${` Impact: ${one.Fails}`}
          </li>`)}
        ${unseenEndings && html`<li><${Status} is="unknown">Expirations<//> Cannot list expirations: ${unseenEndings.message}</li>`}
        ${unseen.map(({ store, one }) => html`<li><${Status} is="unknown"><a href=${href('key-stores', store.Id)}>${store.Name}</a><//> <${Unseen} what=${one} /></li>`)}
        ${changing.map(store => html`
          <li key=${store.Id}><${Status} is="busy"><a href=${href('key-stores', store.Id)}>${store.Name}</a><//> Its keys cannot be used while it is ${store.ConnectionState.toLowerCase()}.</li>`)}
        ${unseenKeys && html`<li><${Status} is="unknown">KMS keys<//> ${unseenKeys}</li>`}
        ${keyItems(false)}
        ${keys.length > maxKeys && html`<${FurtherKeys} keys=${keys.slice(maxKeys)} />`}
      </ul>
      ${diagnosis.output && html`<${NotChecked} reasons=${[...skippedChecks(diagnosis.output), ...scopes.omissions]} />`}
      ${!!endings.output?.Endings.length && html`<p><a href=${href('end-dates')}>All expirations</a></p>`}
    </section>`
}
