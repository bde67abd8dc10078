import { usePerform } from '../../../action.js'
import { go, href } from '../../../address.js'
import { Id } from '../../../kit/copy.js'
import { useDraft } from '../../../kit/draft.js'
import { isJson } from '../../../kit/json.js'
import { Wizard } from '../../../kit/wizard.js'
import { notify } from '../../../notices.js'
import { Problem } from '../../../problem.js'
import { html, useState } from '../../../vendor/preact.js'
import { useAliases } from '../aliases.js'
import { Configure } from './configure.js'
import { inStore } from './kinds.js'
import { Labels } from './labels.js'
import { NameKey } from './name.js'
import { Administrators, Users } from './permissions.js'
import { Policy } from './policy.js'
import { Review, createOperation } from './review.js'
import { ChooseStore } from './store.js'

/**
 * What the reader entered. The policy is null unless the reader edits it.
 *
 * @typedef {import('./kinds.js').Kind & {
 *   accepted: boolean, store: string, externalKey: string, alias: string, description: string, tags: import('../tags.js').Tag[],
 *   administrators: string[], mayDelete: boolean, users: string[], accounts: string[], policy: string | null,
 * }} Given
 * @typedef {{ given: Given, change: (change: Partial<Given>) => void }} StepProps
 */

/** @type {Given} */
const defaults = {
  type: 'Symmetric', usage: 'ENCRYPT_DECRYPT', spec: 'SYMMETRIC_DEFAULT', origin: 'AWS_KMS', multiRegion: false, accepted: false, store: '', externalKey: '',
  alias: '', description: '', tags: [], administrators: [], mayDelete: true, users: [], accounts: [], policy: null,
}

/** @type {{ title: string, step: (props: StepProps) => any }[]} */
const steps = [
  { title: 'Configure key', step: Configure },
  { title: 'Choose a key store', step: ChooseStore },
  { title: 'Add labels', step: Labels },
  { title: 'Define key administrative permissions', step: Administrators },
  { title: 'Define key usage permissions', step: Users },
  { title: 'Edit key policy', step: Policy },
]

/** CreateKey is the wizard that creates a KMS key and its alias. @param {{ store?: string, type?: string }} props of the new key's store */
export function CreateKey({ store, type }) {
  /** @type {Given['origin']} */
  const origin = type === 'external' ? 'EXTERNAL_KEY_STORE' : 'AWS_CLOUDHSM'
  const [given, setGiven, finishDraft] = useDraft(store ? { ...defaults, origin, store } : defaults)
  const [id, setId] = useState('') // of the new key
  const { taken } = useAliases()
  const { perform, busy, error } = usePerform(([{ KeyMetadata }]) => {
    finishDraft()
    setId(KeyMetadata.KeyId)
  })
  if (id) return html`<${NameKey} id=${id} alias=${given.alias} onDone=${(/** @type {string} */ alias) => finish(id, alias, given)} />`

  const change = (/** @type {Partial<Given>} */ change) => setGiven(given => ({ ...given, ...change }))
  /** Why the reader cannot leave a step yet. @type {Record<string, string | false>} */
  const why = {
    'Add labels': taken(given.alias) && 'Choose another alias first.',
    'Edit key policy': given.policy !== null && !isJson(given.policy) && 'Correct the JSON first.',
  }
  const shown = steps.filter(({ step }) => step !== ChooseStore || inStore(given.origin))
  const review = (/** @type {(step: number) => void} */ goTo) => html`
    <${Review} given=${given} titles=${shown.map(({ title }) => title)} goTo=${goTo} /><${Problem} error=${error} />`
  return html`
    <h1 tabindex="-1">Create key</h1>
    <${Wizard} finish="Finish" busy=${busy} onCancel=${() => go('keys')} onFinish=${() => perform([createOperation(given)])}
      steps=${[...shown.map(({ title, step: Step }) => ({ title, why: why[title], content: html`<${Step} given=${given} change=${change} />` })), { title: 'Review', content: review }]} />`
}

/** finish leads to the list, or to the import of key material. @param {string} id @param {string} alias @param {Given} given */
function finish(id, alias, { origin }) {
  const isEmpty = origin === 'EXTERNAL'
  notify(`${alias} was created.`, html`<${Id} href=${href('keys', id)}>${id}<//> ${!isEmpty && html`<a href=${href('keys', id, 'try')}>Try it</a> · <a href=${href('application', id)}>Give an application this key</a>`}`)
  if (isEmpty) go('keys', id, 'import')
  else go('keys')
}
