import { begin, takeCode } from './address.js'
import * as changes from './changes.js'
import { Frame } from './frame.js'
import { code as invitation } from './invitation.js'
import { isolateTexts } from './kit/text.js'
import { later } from './later.js'
import { notify } from './notices.js'
import { takeAnswer } from './openid.js'
import * as session from './session.js'
import { SignIn } from './signin.js'
import { followHeading } from './title.js'
import { html, render } from './vendor/preact.js'

const Welcome = later(async () => (await import('./pages/access/welcome.js')).Welcome)
const Arrival = later(async () => (await import('./pages/access/arrival.js')).Arrival)

/** The answer of an identity provider, until its sign-in has ended. */
let answer = takeAnswer()
/** Why that sign-in failed, until somebody signs in. @type {Error | undefined} */
let failure

function draw() {
  if (invitation) return render(html`<${Welcome} code=${invitation} />`, document.body)
  if (answer) return render(html`<${Arrival} answer=${answer} onEnd=${arrived} />`, document.body)
  if (session.session) {
    begin(session.session.region)
    failure = undefined
  }
  render(session.session ? html`<${Frame} key=${session.caller()} />` : html`<${SignIn} key="signin" failure=${failure} />`, document.body)
}

/** arrived ends a sign-in through an identity provider. The reader stays signed in if it failed. @param {Error} [error] */
function arrived(error) {
  answer = undefined
  failure = error
  draw()
  if (error && session.session) notify(`You are still signed in as ${session.session.user}.`, error.message, 'atRisk')
}

/** useLink signs in with the code of a link. The reader stays signed in if that fails. @param {string} code */
async function useLink(code) {
  const before = session.session
  try {
    await session.signInWithCode(code)
    if (before) notify(`You are signed in as ${session.session?.user}.`)
  } catch (error) {
    const why = `The sign-in link did not work: ${/** @type {Error} */ (error).message}`
    await session.restore(why)
    if (session.session) notify(`You are still signed in as ${session.session.user}.`, why, 'atRisk')
  }
}

// A link that is pasted into an open tab changes only the part of the address after "#".
addEventListener('hashchange', () => {
  const code = takeCode()
  if (!code) return
  history.back() // to the previous page, with its input intact
  useLink(code)
})

isolateTexts()
followHeading()
const code = takeCode()
await (code ? useLink(code) : session.restore())
session.onChange(draw)
session.onChange(() => { if (!session.session && !session.ended) sessionStorage.clear() }) // the next user must not see what this one typed
draw()
changes.follow()
addEventListener('pageshow', event => { if (event.persisted) session.restore() }) // the browser may show a page of before the sign-out
