import { ActionForm } from '../../action.js'
import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { equal } from '../../aws/values.js'
import { Id } from '../../kit/copy.js'
import { SelectField, TextField } from '../../kit/fields.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { session } from '../../session.js'
import { html, useState } from '../../vendor/preact.js'
import { userName } from '../access/users.js'
import { Choices } from '../keys/choices.js'
import { StatusOf } from '../keys/status.js'
import { Configuration, KeyAdded } from './configuration.js'
import { Existing } from './existing.js'
import { checkUnchanged, create, permit, useNamesake } from './identity.js'
import { actionsOf, usesFor } from './uses.js'

/** @typedef {import('./configuration.js').Given} Given */

/** Application is the second step of "Give an application a key". @param {{ id: string }} props of the key */
export function Application({ id }) {
  const { output, error } = useRead(operation('kms', 'DescribeKey', { KeyId: id }))
  const aliases = useRead(operation('kms', 'ListAliases', { KeyId: id }))
  const [given, setGiven] = useState(/** @type {Given | null} */ (null))
  if (given?.added) return html`<${KeyAdded} ...${given} />`
  if (given) return html`<${Configuration} ...${given} />`
  return html`
    <h1 tabindex="-1">Give an application a key</h1>
    <${Problem} error=${error} />
    ${output && (aliases.output || aliases.error) && html`
      <p>Step 2 of 2: name the application. Its user or role can use only the keys that you give it.</p>
      <div class="panel"><${IdentityForm} metadata=${output.KeyMetadata} alias=${aliases.output?.Aliases[0]?.AliasName} onDone=${setGiven} /></div>`}`
}

/** Why the form cannot be submitted. @type {Partial<Record<import('./identity.js').Namesake['is'], string>>} */
const obstacles = {
  unknown: 'The name has not been checked yet.',
  edited: 'Choose another name first.',
  other: 'Choose another name first.',
}

/**
 * IdentityForm creates the user or role, or adds the key to an existing application. After an
 * interrupted attempt, it performs only the remaining operations.
 *
 * @param {{ metadata: AWS.KeyMetadata, alias?: string, onDone: (given: Given) => void }} props
 */
function IdentityForm({ metadata, alias = '', onDone }) {
  const suggested = alias.replace(/.*\//, '').slice(0, userName.maxlength)
  const [name, setName] = useState(suggested)
  const [kind, setKind] = useState(/** @type {Given['kind']} */ ('User'))
  const [trusted, setTrusted] = useState('')
  const [chosen, setChosen] = useState('')

  const { arn, is, permissions = [], error } = useNamesake({ kind, name }, metadata)
  const identity = { kind, name: arn?.replace(/.*\//, '') ?? name } // as IAM spells it
  const noun = kind.toLowerCase()
  const adding = is === 'application'
  const exists = adding || is === 'ours'
  const kept = permissions.filter(({ key }) => key !== metadata.Arn)

  // For an existing application, the default must not allow more than it may do already.
  const uses = usesFor(metadata)
  const asBefore = uses.find(use => adding && permissions.every(({ actions }) => equal(actions, actionsOf(use))))
  const use = uses.find(({ text }) => text === chosen) ?? asBefore ?? uses[0]
  const undecided = exists && !chosen && !asBefore && uses.length > 1

  const operations = obstacles[is] ? [] : [
    ...(exists ? [] : [create(identity, metadata, trusted)]),
    permit(identity, [...kept, { key: metadata.Arn, actions: actionsOf(use) }]),
    // Last, so that no failure loses its secret.
    ...(kind === 'User' && !adding ? [operation('iam', 'CreateAccessKey', { UserName: name })] : []),
  ]
  const check = exists ? () => checkUnchanged({ kind, name }, permissions) : undefined
  const done = (/** @type {any[]} */ outputs) => onDone({
    ...identity,
    metadata,
    use,
    added: adding,
    arn: arn ?? `arn:aws:iam::${session?.account}:${noun}/${name}`,
    accessKey: outputs.at(-1)?.AccessKey,
  })

  return html`
    <${ActionForm} submit=${adding ? `Add key to existing ${noun}` : exists ? 'Continue' : `Create ${noun}`}
      operations=${operations} changed=${name !== suggested} onCancel=${() => go('keys', metadata.KeyId)} onDone=${done}
      check=${check} why=${obstacles[is] || (undecided && 'Choose the permissions first.')}>
      <dl class="facts">
        <div><dt>Key</dt><dd><${Id} href=${href('keys', metadata.KeyId)}>${alias || metadata.KeyId}<//></dd></div>
        <div><dt>Status</dt><dd><${StatusOf} ...${metadata} /></dd></div>
      </dl>
      <${TextField} label="Application name" value=${name} onInput=${setName} ...${userName} autocomplete="off"
        hint=${`Used as the IAM ${noun} name. To add this key to an existing application, enter that application's name.`}
        error=${is === 'other' && `Another ${noun} has this name.`} />
      ${uses.length > 1 && html`
        <${Choices} legend="The application may" value=${undecided ? '' : use.text} onInput=${setChosen} options=${uses.map(({ text, hint }) => ({ value: text, text, hint }))} />`}
      ${!undecided && html`<dl class="facts"><div class="wide"><dt>Allowed actions</dt><dd>${use.actions.join(', ')}</dd></div></dl>`}
      <${Choices} legend="The application gets" value=${kind} onInput=${setKind} options=${[
        { value: 'User', text: 'a user with an access key', hint: 'Works with every client. The access key is valid until you deactivate it.' },
        { value: 'Role', text: 'a role', hint: 'No new secret: the application assumes the role with credentials that it already has.' },
      ]} />
      ${kind === 'Role' && !exists && html`<${TrustedField} value=${trusted} onInput=${setTrusted} />`}
      <${Existing} ...${identity} is=${is} otherKeys=${kept.map(({ key }) => key)} />
      <${Problem} error=${error} title=${`Cannot check the existing ${noun}`} />
    <//>`
}

/** TrustedField selects who may assume the role. @param {{ value: string, onInput: (arn: string) => void }} props */
function TrustedField({ value, onInput }) {
  const users = useRead(operation('iam', 'ListUsers'))
  const roles = useRead(operation('iam', 'ListRoles'))
  const options = [...(users.output?.Users ?? []), ...(roles.output?.Roles ?? [])].map(({ Arn }) => ({ value: Arn, text: Arn.replace(/.*:/, '') }))
  return html`
    <${SelectField} label="Who may assume the role" value=${value} onInput=${onInput} required options=${[{ value: '', text: 'Choose a user or role' }, ...options]}
      hint="Users and roles created by this wizard cannot assume roles. To let a workload assume the role with a Kubernetes or CI token, edit the role's trust policy afterwards." />
    <${Problem} error=${users.error ?? roles.error} />`
}
