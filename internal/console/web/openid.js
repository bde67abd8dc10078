// Signing in with a company's account: OAuth's authorization code flow, with PKCE (RFC 7636). The authorization server is the installation, as
// for `aws login`.
import { Client, request as send } from './aws/client.js'
import { operation } from './aws/operation.js'
import { fromBase64, toBase64 } from './aws/values.js'

/** @typedef {AWS.InstallationProvider & { Region: string }} Provider */
/** Request is what a tab keeps while it shows the provider's pages. @typedef {{ provider: Provider, state: string, verifier: string, page: string }} Request */
/** Answer has the parameters that the tab returned with, and the request if it has their state. @typedef {{ given: URLSearchParams, request?: Request }} Answer */
/** Grant is a request with the code that answers it. @typedef {Request & { code: string }} Grant */

const anonymous = new Client(null, location.origin)
/** The console's client ID at the installation (internal/services/identity/oauth). */
const clientId = 'arn:aws:signin:::console/keyward'
const keptAs = 'sign-in request'

/** redirectUri is the address to which the tab returns. */
const redirectUri = location.origin + location.pathname

/** @param {Uint8Array} bytes */
const base64url = bytes => toBase64(bytes).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')

const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)))

/**
 * listProviders returns the providers of the sign-in page. It does not wait while keyward throttles it.
 *
 * @returns {Promise<{ providers: Provider[], withoutUrl: AWS.ProviderWithoutUrl[] }>}
 */
export async function listProviders() {
  const { InstallationProviders, Providers, Region } = await anonymous.send(operation('keyward', 'ListSignInProviders'), '')
  const providers = InstallationProviders.map((/** @type {AWS.InstallationProvider} */ provider) => ({ ...provider, Region }))
  return { providers, withoutUrl: Providers }
}

/** otherAddress returns the installation's address if a provider works only there, and this page has another one. @param {Provider} provider */
export const otherAddress = provider => (provider.Url !== location.origin ? provider.Url : '')

/** leaveFor opens a provider's sign-in page. @param {Provider} provider */
export async function leaveFor(provider) {
  /** @type {Request} */
  const request = { provider, state: random(), verifier: random(), page: location.hash }
  const challenge = new Uint8Array(await crypto.subtle.digest('SHA-256', new TextEncoder().encode(request.verifier)))
  const url = new URL(`${provider.Url}/v1/authorize`)
  const parameters = {
    client_id: clientId, provider: provider.Id,
    response_type: 'code', redirect_uri: redirectUri, state: request.state, code_challenge: base64url(challenge), code_challenge_method: 'S256',
  }
  for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value)
  sessionStorage.setItem(keptAs, JSON.stringify(request))
  location.assign(url)
}

/**
 * takeAnswer returns the answer to a request if the address has one. It puts back the address of the page that the reader asked for, so that the
 * code does not stay in the history. A request accepts one answer.
 *
 * @returns {Answer | undefined}
 */
export function takeAnswer() {
  const given = new URLSearchParams(location.search)
  if (!given.has('code') && !given.has('error')) return undefined
  const kept = /** @type {Request | null} */ (JSON.parse(sessionStorage.getItem(keptAs) ?? 'null'))
  const request = kept && kept.state === given.get('state') ? kept : undefined
  if (request) sessionStorage.removeItem(keptAs)
  history.replaceState(null, '', location.pathname + (kept?.page ?? ''))
  return { given, request }
}

/** grantOf checks an answer, and returns its code. @param {Answer} answer @returns {Grant} */
export function grantOf({ given, request }) {
  // Anybody can write a link with an answer, so nothing of it is shown or used before its state is known.
  if (!request) throw new Error('The response does not match a sign-in started in this tab (state mismatch). Sign in again.')
  const { provider } = request
  if (given.get('iss') !== provider.Url) throw new Error(`The sign-in response did not come from ${provider.Url}. Sign in again.`) // RFC 9207
  if (given.has('error')) throw new Error(`${provider.Name} did not sign you in (${given.get('error')}). ${given.get('error_description') ?? ''}`)
  return { ...request, code: given.get('code') ?? '' }
}

/** redeem exchanges a code of the installation for the credentials of a session, and returns them with its ARN and duration. @param {Grant} grant */
export async function redeem({ code, verifier, provider }) {
  const body = JSON.stringify({ clientId, grantType: 'authorization_code', code, codeVerifier: verifier, redirectUri })
  const response = await send('/v1/token', { method: 'POST', headers: { 'content-type': 'application/json' }, body })
  const { accessToken, idToken, expiresIn, message } = await response.json().catch(() => ({})) // a proxy's error is not JSON
  if (!accessToken) throw new Error(message ?? `keyward or its proxy returned HTTP status ${response.status}. Sign in again.`)
  const { sub } = JSON.parse(new TextDecoder().decode(fromBase64(idToken.split('.')[1].replaceAll('-', '+').replaceAll('_', '/'))))
  return { credentials: { ...accessToken, region: provider.Region }, arn: sub, seconds: expiresIn }
}
