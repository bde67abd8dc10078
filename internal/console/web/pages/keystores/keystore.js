import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Status } from '../../kit/status.js'
import { Tabs } from '../../kit/tabs.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { Chain, diagnosisOf } from './chain.js'
import { ClusterHistory } from '../clusters/history.js'
import { History } from '../events/history.js'
import { KeyStoreActions } from './actions.js'
import { StoreCommands, StoreKeys, StoreSettings } from './tabs.js'
import { ConnectionState, isExternal } from './state.js'
import { Repair } from './repair.js'
import { TryProxy, TryStore } from './try.js'

const tabs = [
  { id: 'keys', text: 'KMS keys', content: StoreKeys },
  { id: 'settings', text: 'Settings', content: StoreSettings },
  { id: 'commands', text: 'Commands', content: StoreCommands },
]

/** KeyStore is the page of a custom key store: the way to its key material, what is wrong on it, and what happened. @param {{ id: string, tab?: string }} props */
export function KeyStore({ id, tab = 'keys' }) {
  const { output, error } = useRead(operation('kms', 'DescribeCustomKeyStores', { CustomKeyStoreId: id }))
  const diagnosis = useRead(operation('keyward', 'DiagnoseKeyStore', { CustomKeyStoreId: id }))
  const store = output?.CustomKeyStores[0]
  if (!store) return html`<h1 tabindex="-1">${id}</h1><${Problem} error=${error} />`
  const examined = diagnosisOf(diagnosis, id)
  const examining = !examined && !diagnosis.error // takes seconds if something does not answer
  const Try = isExternal(store) ? TryProxy : TryStore
  const { content: Content } = tabs.find(one => one.id === tab) ?? tabs[0]
  return html`
    <header class="title">
      <h1 tabindex="-1">${store.CustomKeyStoreName}</h1>
      <${ConnectionState} store=${store} diagnosis=${examined} />
      <div class="actions"><${KeyStoreActions} stores=${[store]} onDeleted=${() => go('key-stores')} /></div>
    </header>
    <${Problem} error=${error ?? diagnosis.error} />
    ${(examined || examining) && html`<${Chain} store=${store} diagnosis=${examined} />`}
    <div class="columns even">
      <div>
        ${examining && html`<section class="repair"><h2><${Status} is="busy">Checking the key store<//></h2></section>`}
        ${examined && html`<${Repair} diagnosis=${examined} checks=${diagnosis.output?.Clusters} skipped=${diagnosis.output?.Unchecked}>${store.ConnectionState === 'CONNECTED' && html`<${Try} store=${store} />`}<//>`}
      </div>
      ${isExternal(store) ? html`<${History} ids=${[id]} />` : html`<${ClusterHistory} id=${store.CloudHsmClusterId} store=${id} />`}
    </div>
    <${Tabs} label="Details" tabs=${tabs.map(one => ({ text: one.text, href: href('key-stores', id, one.id), current: one.content === Content }))} />
    <${Content} store=${store} />`
}
