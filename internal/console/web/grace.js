// The exception to "within a second": nodes that answer calls for a while without the database (--outage-grace).
import { operation } from './aws/operation.js'
import { Notice } from './kit/notice.js'
import { useRead } from './live.js'
import { html } from './vendor/preact.js'

/** duration returns a text such as "2 minutes". @param {number} seconds */
const duration = seconds => (seconds >= 120 && seconds % 60 === 0 ? `${seconds / 60} minutes` : seconds === 1 ? 'a second' : `${seconds} seconds`)

/** Grace belongs in dialogs that end a permission. It shows nothing unless a node has a grace. */
export function Grace() {
  const { Seconds = 0, SilentNodes = [] } = useRead(operation('keyward', 'GetOutageGrace', {})).output ?? {}
  return html`
    ${Seconds > 0 && html`<p>A node that cannot reach the database does not receive this change. That node may keep serving cryptographic requests for up to ${duration(Seconds)}.</p>`}
    ${SilentNodes.map(warning => html`<${Notice} key=${warning} is="atRisk" title="A node may not receive this change">${warning}<//>`)}`
}
