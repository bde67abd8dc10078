import { address, href, hrefIn, useAddress } from './address.js'
import * as changes from './changes.js'
import { useDenied } from './denied.js'
import { Icon } from './kit/icon.js'
import { Menu } from './kit/menu.js'
import { Notice } from './kit/notice.js'
import { timeText } from './kit/time.js'
import { forget, Notices } from './notices.js'
import { FindButton } from './pages/find/find.js'
import { find, navigation } from './pages.js'
import { regions } from './regions.js'
import * as session from './session.js'
import { html, useEffect, useLayoutEffect, useReducer, useRef } from './vendor/preact.js'

/** Frame shows the page of the address, with the navigation beside it. */
export function Frame() {
  const { region, parts } = useAddress()
  const main = useRef(/** @type {HTMLElement | null} */ (null))
  const first = useRef(true)
  const { tab } = find(parts)?.props ?? {}
  const place = hrefIn(region, ...(tab ? parts.slice(0, -1) : parts)) // readers keep their place when they open another tab
  const lost = useLost()
  useLayoutEffect(forget, [place])
  useLayoutEffect(() => {
    if (!first.current) {
      scrollTo(0, 0)
      main.current?.focus({ preventScroll: true }) // a screen reader begins to read the new page
    }
    first.current = false
  }, [place])
  return html`
    <a class="skip" href=${place} onClick=${(/** @type {Event} */ event) => { event.preventDefault(); main.current?.focus() }}>Skip to the content</a>
    <${TopBar} region=${region} />
    <div class="body">
      <${Navigation} current=${parts[0] ?? ''} />
      <main ref=${main} tabindex="-1" class=${lost ? 'stale' : ''}>
        ${lost && html`<${Notice} is="unknown">keyward has not responded since ${timeText(new Date(lost))}.<//>`}
        <${Notices} />
        <${Page} key=${place} parts=${parts} />
      </main>
    </div>`
}

/** useLost returns when the connection was lost, or undefined. */
function useLost() {
  const [, draw] = useReducer(n => n + 1, 0)
  useEffect(() => changes.onState(before => { if (before.lost !== changes.state.lost) draw(0) }), [])
  return changes.state.lost
}

/** @param {{ region: string }} props */
function TopBar({ region }) {
  const names = region in regions ? regions : { ...regions, [region]: '' }
  const { user, account, visit } = session.session ?? {}
  const choose = (/** @type {On<HTMLSelectElement>} */ event) => { location.hash = hrefIn(event.currentTarget.value, ...address.parts.slice(0, 1)) }
  return html`
    <header class="top">
      <a class="brand" href=${href()}>keyward</a>
      <${FindButton} />
      <select aria-label="Region" value=${region} onInput=${choose}>
        ${Object.entries(names).map(([id, name]) => html`<option value=${id}>${id} ${name && ` · ${name}`}</option>`)}
      </select>
      <${Menu} plain label=${html`<span class="user">${visit?.name ?? user}</span> <span class="account">${visit?.role ?? account}</span>`}
        items=${[{ text: 'Sign out', onSelect: () => session.signOut() }]} />
    </header>`
}

const wide = matchMedia('(min-width: 60rem)')

/** useNavigation returns keyward's version and the pages that the reader may use; all of them if keyward does not say. @param {string} current */
function useNavigation(current) {
  const { denied, version } = useDenied()
  if (!denied) return {}

  const parts = navigation
    .map(({ title, items }) => ({ title, items: items.filter(({ at, needs = '' }) => at === current || !denied.includes(needs)) }))
    .filter(({ items }) => items.length > 0)
  return { parts, version }
}

/** Navigation is folded in narrow windows. @param {{ current: string }} props the first part of the address */
function Navigation({ current }) {
  const { parts, version } = useNavigation(current)
  const [, draw] = useReducer(n => n + 1, 0)
  useEffect(() => {
    const redraw = () => draw(0)
    wide.addEventListener('change', redraw)
    return () => wide.removeEventListener('change', redraw)
  }, [])
  return html`
    <nav class="side" aria-label="Pages" aria-busy=${parts ? undefined : 'true'}>
      <details key=${current + wide.matches} open=${wide.matches}>
        <summary><${Icon} name="menu" />Pages</summary>
        ${parts?.map(({ title, items }) => html`
          ${title && html`<h2>${title}</h2>`}
          <ul>${items.map(({ text, at }) => html`<li><a href=${href(...at.split('/'))} aria-current=${at === current ? 'page' : undefined}>${text}</a></li>`)}</ul>`)}
        ${version && html`<p class="version"><small>keyward ${version}</small></p>`}
      </details>
    </nav>`
}

/** @param {{ parts: string[] }} props */
function Page({ parts }) {
  const found = find(parts)
  if (found) return html`<${found.page} ...${found.props} />`
  return html`<h1>There is no such page</h1><p>The page ${parts.join('/')} was not found. <a href=${href()}>Go to the overview</a></p>`
}
