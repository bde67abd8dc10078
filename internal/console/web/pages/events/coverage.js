import { Time } from '../../kit/time.js'
import { html } from '../../vendor/preact.js'

/** Coverage says how far the event history reaches back. The retention or a restore can shorten it. @param {{ since?: Date }} props */
export const Coverage = ({ since }) => since
  ? html`<span>Event history goes back to <${Time} at=${since} />.</span>`
  : html`<span>Older events may have expired.</span>`
