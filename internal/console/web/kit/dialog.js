import { html, useId, useLayoutEffect, useRef } from '../vendor/preact.js'
import { Button } from './button.js'
import { Opening, useNewOpening } from './facts.js'
import { mayLeave } from './unsaved.js'

/** What gets the focus first, unless a field has autofocus: a field, the place of an editor, or the main button, so that Enter presses it. */
const control = 'form :is(input:enabled, select:enabled, textarea:enabled, .editor > .loading, [type=submit]:enabled)'

/**
 * Dialog covers the page until it is closed. It gives the focus back to the element that had it. Its forms do not submit a form around it.
 * What it shows is read when it opens (facts.js).
 *
 * @param {{ title: string, onClose: () => void, children: any }} props
 */
export function Dialog({ title, onClose, children }) {
  const id = useId()
  const opening = useNewOpening()
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null))
  useLayoutEffect(() => {
    const opened = dialog.current
    const first = /** @type {HTMLElement | null | undefined} */ (opened?.querySelector('[autofocus]') ?? opened?.querySelector(control))
    opened?.showModal()
    first?.focus()
    return () => opened?.close()
  }, [])
  const cancel = (/** @type {Event} */ event) => {
    event.preventDefault()
    if (mayLeave()) onClose()
  }
  return html`
    <dialog ref=${dialog} aria-labelledby=${id} onCancel=${cancel} onSubmit=${(/** @type {Event} */ event) => event.stopPropagation()}>
      <header><h2 id=${id}>${title}</h2><${Button} icon="close" onClick=${() => mayLeave() && onClose()}>Close<//></header>
      <${Opening.Provider} value=${opening}>${children}<//>
    </dialog>`
}
