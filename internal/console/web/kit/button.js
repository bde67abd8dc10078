import { html, useId } from '../vendor/preact.js'
import { useWaiting } from './facts.js'
import { Icon } from './icon.js'

/**
 * Button is a button that can explain why it does nothing now. It stays reachable by keyboard then.
 *
 * @param {object} props
 * @param {any} props.children
 * @param {() => void} [props.onClick] without it, the button submits its form; in a dialog, only after its facts were read
 * @param {boolean} [props.primary]
 * @param {string | false} [props.why] why it cannot be used now
 * @param {boolean} [props.busy] its action is running
 * @param {Parameters<typeof Icon>[0]['name']} [props.icon] replaces the text, which becomes the label
 */
export function Button({ children, onClick, primary, why: given, busy, icon }) {
  const id = useId()
  const waiting = useWaiting(!onClick)
  const why = given || (waiting && !busy && 'Checking the current state …')
  const off = why || busy
  const click = (/** @type {Event} */ event) => {
    if (off || onClick) event.preventDefault()
    if (!off) onClick?.()
  }
  return html`
    <span class="button">
      <button type=${onClick ? 'button' : 'submit'} class=${icon ? 'plain' : primary ? 'primary' : ''} onClick=${click}
        aria-disabled=${off ? 'true' : undefined} aria-describedby=${why ? id : undefined} aria-busy=${busy ? 'true' : undefined}
        aria-label=${icon ? children : undefined} title=${icon && !why ? children : undefined}>
        ${icon ? html`<${Icon} name=${icon} />` : children}
      </button>
      ${why && html`<span class="why" role="tooltip" id=${id}>${why}</span>`}
    </span>`
}
