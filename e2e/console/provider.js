// A company's identity provider for tests: npm's oidc-provider on loopback, with a sign-in form that loads nothing else.
//
// Tests in JavaScript call startProvider. Tests in Go use internal/keywardtest/providertest, which runs this file: it prints the issuer, and then
// performs each line of its input, such as ["setPerson", "ada", {"groups": []}], and answers with a line.
import { generateKeyPairSync, randomUUID, sign } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import Provider from 'oidc-provider'

/** The public client that the provider knows. It must use PKCE. */
export const clientId = 'keyward'
/** The secret of the clients keyward-basic and keyward-post. Its characters need escaping. */
export const clientSecret = 'a+b/c=d~e %41:&'
/** Everybody's password. */
export const password = 'correct horse'
/** Matches the redirect URIs of keyward on any port of this machine, and at the address in docs/high-availability/example-deployment.md. */
const redirectUri = /^(https?:\/\/(127\.0\.0\.1|localhost):\d+|https:\/\/kms\.example\.com)\/(console\/|v1\/callback\/\w+)$/

/** @typedef {{ email?: string, email_verified?: boolean, name?: string, groups?: string[], realm_access?: { roles: string[] } }} Person */

/** @param {string} title @param {string} body */
const page = (title, body) => `<!doctype html><html lang="en"><link rel="icon" href="data:,"><title>${title}</title><main><h1>${title}</h1>${body}</main></html>`

const signInForm = page('Example Corp', `<form method="post"><label>User name <input name="login"></label>
  <label>Password <input name="password" type="password"></label><button>Sign in</button><button name="cancel" value="yes">Cancel</button></form>`)

/** startProvider starts a provider without people. Its clients have the redirect URIs that match redirectUri. */
export async function startProvider() {
  const server = createServer()
  const listen = (/** @type {number} */ port) => once(server.listen(port, '127.0.0.1'), 'listening')
  await listen(0)
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address())
  const issuer = `http://127.0.0.1:${port}`
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const people = /** @type {Map<string, Person>} */ (new Map())
  let overrides = {}
  let thinTokens = false

  const provider = new Provider(issuer, {
    clients: [{
      client_id: clientId, token_endpoint_auth_method: 'none', redirect_uris: ['http://127.0.0.1/callback'],
      grant_types: ['authorization_code', 'refresh_token'],
    }, .../** @type {const} */ (['basic', 'post']).map(method => ({
      client_id: `${clientId}-${method}`, client_secret: clientSecret, token_endpoint_auth_method: /** @type {const} */ (`client_secret_${method}`),
      redirect_uris: ['http://127.0.0.1/callback'], grant_types: ['authorization_code', 'refresh_token'],
    }))],
    jwks: { keys: [privateKey.export({ format: 'jwk' })] },
    cookies: { keys: [randomUUID()] },
    claims: { email: ['email', 'email_verified'], profile: ['name', 'realm_access'], groups: ['groups'] },
    conformIdTokenClaims: false, // ID tokens have these claims, as those of Keycloak, Okta and Dex do
    issueRefreshToken: (_, client, code) => client.clientId === clientId || code.scopes.has('offline_access'),
    rotateRefreshToken: true, // each works once
    findAccount: (_, name) => people.has(name)
      ? { accountId: name, claims: use => ({ sub: name, ...(thinTokens && use === 'id_token' ? {} : people.get(name)) }) }
      : undefined,
    ttl: { AccessToken: 600, IdToken: 600, Interaction: 600, Grant: 3600, RefreshToken: 3600, Session: 3600 },
    renderError: (context, out) => { context.body = page('Error', `<p>${out.error}</p>`) },
    features: {
      devInteractions: { enabled: false },
      rpInitiatedLogout: { enabled: false },
      revocation: { enabled: true },
    },
  })
  provider.Client.prototype.redirectUriAllowed = uri => redirectUri.test(uri)

  provider.use(async (context, next) => {
    await next()
    const body = /** @type {{ id_token?: string } | undefined} */ (context.body)
    if (body?.id_token && Object.keys(overrides).length) {
      const [header, payload] = body.id_token.split('.')
      const claims = { ...JSON.parse(Buffer.from(payload, 'base64url').toString()), ...overrides }
      const signed = `${header}.${Buffer.from(JSON.stringify(claims)).toString('base64url')}`
      body.id_token = `${signed}.${sign('sha256', Buffer.from(signed), privateKey).toString('base64url')}`
    }
  })

  /** interact shows the sign-in form, and grants the requested scopes without a question. @type {import('node:http').RequestListener} */
  async function interact(request, response) {
    const { prompt, session, params } = await provider.interactionDetails(request, response)
    const form = new URLSearchParams(await text(request))
    if (form.has('cancel')) return provider.interactionFinished(request, response, { error: 'access_denied', error_description: 'The person cancelled.' })
    const accountId = prompt.name === 'login' ? form.get('password') === password && form.get('login') : session?.accountId
    if (!accountId || !people.has(accountId)) return void response.setHeader('Content-Type', 'text/html; charset=utf-8').end(signInForm)
    const grant = new provider.Grant({ accountId, clientId: String(params.client_id) })
    grant.addOIDCScope(String(params.scope))
    return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } })
  }

  const protocol = provider.callback()
  server.on('request', async (request, response) => {
    try {
      await (request.url?.startsWith('/interaction/') ? interact : protocol)(request, response)
    } catch (error) {
      response.writeHead(400).end(String(error))
    }
  })

  return {
    issuer,
    /** setPerson adds or replaces a person, whose address is NAME@example.com by default. @param {string} name @param {Person} person */
    setPerson(name, person) { people.set(name, { email: `${name}@example.com`, email_verified: true, ...person }) },
    /** overrideClaims replaces claims, such as aud or exp, in all ID tokens from now on. Their signatures are valid. @param {object} claims */
    overrideClaims(claims) { overrides = claims },
    /** useThinTokens leaves a person's claims out of ID tokens, so that only the userinfo has them, as at Authelia. */
    useThinTokens() { thinTokens = true },
    /** stop closes the provider's port. Every test must call it at its end. */
    async stop() {
      const closed = once(server.close(), 'close')
      server.closeAllConnections()
      await closed
    },
    /** resume opens the port again after stop. Keys and sessions are the same. */
    async resume() { await listen(port) },
  }
}

if (process.argv[1] === import.meta.filename) {
  console.info = console.error // the library's notices are not answers
  const provider = await startProvider()
  console.log(provider.issuer)
  for await (const line of createInterface({ input: process.stdin })) {
    const [method, ...args] = JSON.parse(line)
    await Reflect.get(provider, method)(...args)
    console.log('done')
  }
  process.exit()
}
