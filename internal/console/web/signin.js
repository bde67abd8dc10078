import { codeOf } from './address.js'
import { Unreachable } from './aws/client.js'
import { Button } from './kit/button.js'
import { Command } from './kit/copy.js'
import { TextField } from './kit/fields.js'
import { Notice } from './kit/notice.js'
import { bare } from './kit/pasted.js'
import { leaveFor, listProviders, otherAddress } from './openid.js'
import { MissingUrl } from './pages/access/missingurl.js'
import { Problem } from './problem.js'
import * as session from './session.js'
import { html, useEffect, useState } from './vendor/preact.js'

/**
 * The fields, with the names that they have in a shell, in a credentials file and in the JSON of `aws sts assume-role`.
 *
 * @type {{ name: keyof typeof none, label: string, known: string, type?: 'password', hint?: string }[]}
 */
const fields = [
  { name: 'accessKeyId', label: 'Access key ID', known: 'aws_access_key_id|AccessKeyId' },
  { name: 'secretAccessKey', label: 'Secret access key', known: 'aws_secret_access_key|SecretAccessKey', type: 'password' },
  { name: 'sessionToken', label: 'Session token', known: 'aws_session_token|SessionToken', type: 'password', hint: 'Only for temporary credentials' },
  { name: 'region', label: 'Region', known: 'aws_region|aws_default_region|region' },
]
const none = { accessKeyId: '', secretAccessKey: '', sessionToken: '', region: 'us-east-1' }

/** parseCredentials finds credentials in a pasted text. @param {string} text @returns {Partial<typeof none>} */
export function parseCredentials(text) {
  const found = /** @type {Record<string, string>} */ ({})
  for (const { name, known } of fields) {
    const [, value] = new RegExp(`\\b(?:${known})["'”’]?\\s*[=:]\\s*([^\\s,;}]+)`, 'i').exec(text) ?? []
    if (value) found[name] = bare(value)
  }
  return found
}

/**
 * SignIn offers the identity providers, and asks for the link or code of `keyward console`, or for an access key.
 *
 * @param {{ failure?: Error }} props why a sign-in through a provider failed
 */
export function SignIn({ failure }) {
  const [providers, setProviders] = useState(/** @type {import('./openid.js').Provider[] | undefined} */ (undefined))
  const [withoutUrl, setWithoutUrl] = useState(/** @type {AWS.ProviderWithoutUrl[]} */ ([]))
  const [given, setGiven] = useState(none)
  const [code, setCode] = useState('')
  const [error, setError] = useState(failure)
  const [busy, setBusy] = useState(false)
  useEffect(() => {
    listProviders().then(listed => {
      setProviders(listed.providers)
      setWithoutUrl(listed.withoutUrl)
    }, () => setProviders([])) // the other ways work without the list
  }, [])

  const paste = (/** @type {ClipboardEvent} */ event) => {
    const found = parseCredentials(event.clipboardData?.getData('text') ?? '')
    if (!Object.keys(found).length) return
    event.preventDefault()
    setGiven({ ...given, ...found })
  }
  const attempt = async (/** @type {() => Promise<void>} */ signIn) => {
    if (busy) return
    setBusy(true)
    setError(undefined)
    await signIn().catch(setError)
    setBusy(false) // also after leaving for a provider, because Back can return to this page as it is
  }
  /** submit returns what a form does. @param {() => Promise<void>} signIn */
  const submit = signIn => (/** @type {Event} */ event) => {
    event.preventDefault()
    attempt(signIn)
  }
  const forms = html`
    <form onSubmit=${submit(() => session.signInWithCode(code))}>
      <h2>Sign in with a link</h2>
      <p>Run this command on the keyward host to get a sign-in link. Open the link, or paste it here:</p>
      <${Command}>keyward console<//>
      <div class="code">
        <${TextField} label="Link or code" value=${code} required autocomplete="off" onInput=${(/** @type {string} */ value) => setCode(codeOf(bare(value)))} />
        <${Button} busy=${busy}>Continue<//>
      </div>
    </form>
    <form onSubmit=${submit(() => session.signIn(given))}>
      <h2>Sign in with an access key</h2>
      <p>You can paste the contents of <code>keyward-data/env</code> or of a credentials file into any field.</p>
      ${fields.map(({ name, label, type, hint }) => html`
        <${TextField} ...${{ label, type, hint }} value=${given[name]} required=${name !== 'sessionToken'}
          autocomplete="off" onPaste=${paste} onInput=${(/** @type {string} */ value) => setGiven({ ...given, [name]: bare(value) })} />`)}
      <footer><${Button} primary=${!providers?.length} busy=${busy}>Sign in<//></footer>
    </form>`
  const choice = html`
    <section class="providers" aria-label="Your company's account">
      <p>Use your company's account.</p>
      ${providers?.map(provider => (otherAddress(provider) ? html`
        <a class="button primary" href=${`${otherAddress(provider)}/console/${location.hash}`}>Go to ${otherAddress(provider)} to sign in with ${provider.Name}</a>` : html`
        <${Button} primary busy=${busy} onClick=${() => attempt(() => leaveFor(provider))}>Sign in with ${provider.Name}<//>`))}
    </section>
    <details><summary>Other ways to sign in</summary>${forms}</details>`
  return html`
    <main class="signin">
      <h1 class="brand">Sign in to keyward</h1>
      ${session.ended && html`<${Notice} is="atRisk" title="Sign in again">${session.ended}<//>`}
      <${Problem} error=${error} title=${error instanceof Unreachable ? 'No connection' : 'Not signed in'} />
      ${withoutUrl.map(provider => html`<${MissingUrl} provider=${provider} />`)}
      ${providers && (providers.length ? choice : forms)}
    </main>`
}
