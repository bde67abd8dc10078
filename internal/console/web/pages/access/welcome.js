import { hrefIn } from '../../address.js'
import { Client, Refusal } from '../../aws/client.js'
import { operation } from '../../aws/operation.js'
import { DayOver } from '../../aws/sigv4.js'
import { Button } from '../../kit/button.js'
import { Problem } from '../../problem.js'
import * as session from '../../session.js'
import { html, useEffect, useRef, useState } from '../../vendor/preact.js'
import { decode } from './invitationcode.js'
import { ShellLines } from './shell.js'

/** @typedef {import('./invitationcode.js').Invitation} Invitation */
/** @typedef {{ AccessKeyId: string, SecretAccessKey: string }} AccessKey */

/** Welcome is what an invited colleague sees first. @param {{ code: string }} props */
export function Welcome({ code }) {
  const [invitation, setInvitation] = useState(/** @type {Invitation & { user: string } | null} */ (null))
  const [accessKey, setAccessKey] = useState(/** @type {AccessKey | null} */ (null))
  const [error, setError] = useState(/** @type {Error | undefined} */ (undefined))
  const [busy, setBusy] = useState(true)
  const created = useRef(/** @type {AccessKey | undefined} */ (undefined)) // survives a failed attempt
  const attempt = async (/** @type {() => Promise<void>} */ work) => {
    setBusy(true)
    setError(undefined)
    await work().catch(failure => setError(explained(failure)))
    setBusy(false)
  }
  useEffect(() => {
    attempt(async () => {
      const found = await decode(code)
      const { Arn } = await new Client(found.credentials, location.origin).call(operation('sts', 'GetCallerIdentity'), found.region)
      setInvitation({ ...found, user: session.userName(Arn) })
    })
  }, [])
  if (!invitation) {
    return html`
      <main class="signin">
        <h1>keyward</h1>
        ${!busy && html`<${Problem} error=${error} title="This invitation cannot be used" /><div><${Button} onClick=${() => location.reload()}>Go to the sign-in page<//></div>`}
      </main>`
  }

  const accept = () => attempt(async () => {
    created.current ??= await exchange(invitation)
    await withdraw(invitation)
    const { AccessKeyId: accessKeyId, SecretAccessKey: secretAccessKey } = created.current
    await session.signIn({ accessKeyId, secretAccessKey, sessionToken: '', region: invitation.region })
    setAccessKey(created.current)
  })
  const enter = () => {
    history.replaceState(null, '', hrefIn(invitation.region, ...invitation.at))
    location.reload()
  }
  if (accessKey) {
    return html`
      <main class="signin wide">
        <h1>You are signed in, ${invitation.user}</h1>
        <form onSubmit=${(/** @type {Event} */ event) => { event.preventDefault(); enter() }}>
          <p>This is your access key. Only you have seen it, and it will not be shown again. Save these lines in your password manager.</p>
          <${ShellLines} accessKey=${accessKey} region=${invitation.region} />
          <p>Your session expires at midnight UTC. To sign in again, paste the lines into any field on the sign-in page. To configure the AWS CLI, paste them into a shell.</p>
          <footer><${Button} primary>Go to the console<//></footer>
        </form>
      </main>`
  }
  return html`
    <main class="signin">
      <h1>Welcome, ${invitation.user}</h1>
      <form onSubmit=${(/** @type {Event} */ event) => { event.preventDefault(); accept() }}>
        <p>You have been invited to keyward, a key management service. Accept to get your own access key. The link works only once.</p>
        ${session.session && html`<p>You are signed in as ${session.session.user}. If you accept the invitation, that session ends.</p>`}
        <${Problem} error=${error} />
        <footer><${Button} primary busy=${busy}>Accept the invitation<//></footer>
      </form>
    </main>`
}

/**
 * exchange creates the user's own access key. An earlier attempt may have been interrupted after that, so that nobody knows the secret. Such a key
 * was never used, and is replaced.
 *
 * @param {Invitation} invitation @returns {Promise<AccessKey>}
 */
async function exchange({ credentials, region }) {
  const client = new Client(credentials, location.origin)
  const { AccessKeyMetadata } = await client.call(operation('iam', 'ListAccessKeys'), region)
  for (const { AccessKeyId } of AccessKeyMetadata) {
    if (AccessKeyId === credentials.accessKeyId) continue
    const { AccessKeyLastUsed } = await client.call(operation('iam', 'GetAccessKeyLastUsed', { AccessKeyId }), region)
    if (!AccessKeyLastUsed.LastUsedDate) await client.call(operation('iam', 'DeleteAccessKey', { AccessKeyId }), region)
  }
  return (await client.call(operation('iam', 'CreateAccessKey'), region)).AccessKey
}

const unknownKey = /^(UnrecognizedClientException|InvalidClientTokenId)$/

/** withdraw deletes the invitation's access key. If the answer to an earlier attempt was lost, the key is unknown now. @param {Invitation} invitation */
async function withdraw({ credentials, region }) {
  try {
    await new Client(credentials, location.origin).call(operation('iam', 'DeleteAccessKey', { AccessKeyId: credentials.accessKeyId }), region)
  } catch (error) {
    if (!(error instanceof Refusal && unknownKey.test(error.code))) throw error
  }
}

/** explained says what an error means for an invitation. @param {Error} error */
function explained(error) {
  if (error instanceof DayOver) return new Error('The invitation has expired. Ask for a new one.')
  if (error instanceof Refusal && unknownKey.test(error.code)) {
    return new Error('This link has already been used or was revoked. If you used it, sign in with your access key. If you did not, someone else may have used it, so tell your administrator immediately.')
  }
  return error
}
