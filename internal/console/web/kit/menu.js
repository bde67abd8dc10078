import { html, useEffect, useId, useRef, useState } from '../vendor/preact.js'
import { Icon } from './icon.js'

/**
 * @typedef {object} Item
 * @property {string} text
 * @property {() => void} onSelect
 * @property {string | false} [why] why it cannot be chosen now
 */

/** An action that the reader looked for. The page at the address has a menu with it. @type {{ text: string, menu: string, page: string } | null} */
let offered = null
const offers = new EventTarget()

/** offerAction opens the menu that has an action, as soon as the page shows one. @param {{ text: string, menu: string }} action */
export function offerAction(action) {
  offered = { ...action, page: location.hash }
  queueMicrotask(() => offers.dispatchEvent(new Event('offer'))) // a dialog that closes gives the focus back first
}

/** Menu is a button with a menu of actions below it. @param {{ label: any, items: Item[], plain?: boolean }} props */
export function Menu({ label, items, plain }) {
  const id = useId()
  const [open, setOpen] = useState(false)
  const button = useRef(/** @type {HTMLButtonElement | null} */ (null))
  const menu = useRef(/** @type {HTMLDivElement | null} */ (null))

  const show = (item = 0) => {
    if (!button.current || !menu.current) return
    menu.current.showPopover()
    const { bottom, right, left } = button.current.getBoundingClientRect()
    const width = menu.current.offsetWidth
    menu.current.style.top = `${bottom + 4}px`
    menu.current.style.left = `${Math.max(8, right - width > 8 ? right - width : left)}px`
    focusItem(menu.current, item)
  }
  useEffect(() => {
    const follow = () => {
      // The previous page may still be shown, and have an action of the same name.
      const item = offered?.page === location.hash && offered.menu === label ? items.findIndex(({ text }) => text === offered?.text) : -1
      if (item < 0) return
      offered = null
      show(item)
    }
    follow()
    offers.addEventListener('offer', follow)
    return () => offers.removeEventListener('offer', follow)
  })
  // The event "toggle" comes later, when fast readers have already pressed the next key.
  const toggle = (/** @type {Event} */ event) => {
    event.preventDefault()
    if (menu.current?.matches(':popover-open')) menu.current.hidePopover()
    else show()
  }
  const select = (/** @type {Item} */ item) => {
    if (item.why) return
    menu.current?.hidePopover()
    button.current?.focus() // a dialog gives the focus back to it
    item.onSelect()
  }
  return html`
    <button ref=${button} type="button" class=${plain ? 'plain' : ''} popovertarget=${id} aria-haspopup="menu" aria-expanded=${open} onClick=${toggle}
      onKeyDown=${(/** @type {KeyboardEvent} */ event) => { if (event.key === 'ArrowDown') toggle(event) }}>
      ${label}<${Icon} name="down" />
    </button>
    <div ref=${menu} id=${id} class="menu" popover="auto" role="menu" onToggle=${(/** @type {ToggleEvent} */ { newState }) => setOpen(newState === 'open')} onKeyDown=${move}>
      ${items.map((item, n) => html`
        <button type="button" role="menuitem" tabindex="-1" onClick=${() => select(item)}
          aria-disabled=${item.why ? 'true' : undefined} aria-describedby=${item.why ? `${id}-${n}` : undefined}>
          ${item.text}
        </button>
        ${item.why && html`<small id=${`${id}-${n}`}>${item.why}</small>`}`)}
    </div>`
}

/** @param {Element} menu @param {number} n */
function focusItem(menu, n) {
  const items = /** @type {NodeListOf<HTMLElement>} */ (menu.querySelectorAll('[role=menuitem]'))
  items[(n + items.length) % items.length]?.focus()
}

/** move moves the focus by the arrow keys. @param {On<Element, KeyboardEvent>} event */
function move(event) {
  const items = [...event.currentTarget.querySelectorAll('[role=menuitem]')]
  const at = items.indexOf(/** @type {Element} */ (document.activeElement))
  const target = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: -1 }[event.key]
  if (target === undefined) return
  event.preventDefault()
  focusItem(event.currentTarget, target)
}
