import { Problem } from './problem.js'
import { html, useEffect, useState } from './vendor/preact.js'

// Browsers do not try a failed import again.
const notLoaded = 'This part of the console could not be loaded. Check that keyward is running, then reload the page.'

/**
 * later returns a component whose script the browser loads when it is shown.
 *
 * @template {object} Props
 * @param {() => Promise<(props: Props) => any>} load
 */
export const later = load => function Later(/** @type {Props} */ props) {
  const [{ component: Component, error }, set] = useState(/** @type {{ component?: (props: Props) => any, error?: Error }} */ ({}))
  useEffect(() => { load().then(component => set({ component }), cause => set({ error: new Error(notLoaded, { cause }) })) }, [])
  return Component ? html`<${Component} ...${props} />` : html`<${Problem} error=${error} />`
}
