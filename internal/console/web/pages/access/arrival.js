import { Status } from '../../kit/status.js'
import { grantOf, redeem } from '../../openid.js'
import * as session from '../../session.js'
import { html, useEffect } from '../../vendor/preact.js'

/**
 * Arrival completes the sign-in of a person who returns from an identity provider.
 *
 * @param {{ answer: import('../../openid.js').Answer, onEnd: (error?: Error) => void }} props
 */
export function Arrival({ answer, onEnd }) {
  const arrive = async () => {
    const { credentials, arn, seconds } = await redeem(grantOf(answer))
    const [role, name] = session.userName(arn).split('/')
    await session.signIn(credentials, { name, role, seconds })
    onEnd()
  }
  useEffect(() => { arrive().catch(onEnd) }, [])
  return html`<main class="signin"><h1 class="brand">Sign in to keyward</h1><p role="status"><${Status} is="busy">Signing you in …<//></p></main>`
}
