import * as changes from './changes.js'
import { Problem } from './problem.js'
import { html, useEffect, useState } from './vendor/preact.js'

// Browsers do not try a failed import again.
const notLoaded = 'This part of the console could not be loaded. Check that keyward is running, then reload the page.'

/** Whether a script has failed to load while the connection was lost. */
let missed = false

/** reloadAfterOutage reloads the console when the connection has returned. It returns a function that stops waiting. */
function reloadAfterOutage() {
  const check = () => {
    if (changes.state.lost) missed = true
    else if (missed) {
      missed = false // the reader may decline, because of unsaved input
      location.reload()
    }
  }
  check()
  return changes.onState(check)
}

/**
 * later returns a component whose script the browser loads when it is shown.
 *
 * @template {object} Props
 * @param {() => Promise<(props: Props) => any>} load
 */
export const later = load => function Later(/** @type {Props} */ props) {
  const [{ component: Component, error }, set] = useState(/** @type {{ component?: (props: Props) => any, error?: Error }} */ ({}))
  useEffect(() => { load().then(component => set({ component }), cause => set({ error: new Error(notLoaded, { cause }) })) }, [])
  // Invitations and sign-ins have no page address, and would not survive a reload.
  useEffect(() => (error && location.hash.startsWith('#/') ? reloadAfterOutage() : undefined), [error])
  return Component ? html`<${Component} ...${props} />` : html`<${Problem} error=${error} />`
}
