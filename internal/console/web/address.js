// Addresses of pages: #/us-east-1/key-stores/cks-…
import { mayLeave } from './kit/unsaved.js'
import { isRegion } from './regions.js'
import { useEffect, useState } from './vendor/preact.js'

/** decode returns a part of an address. A stray % stays as it is. @param {string} part */
function decode(part) {
  try {
    return decodeURIComponent(part)
  } catch {
    return part
  }
}

/** @param {string} otherwise the Region of an address that begins with none @returns {{ region: string, parts: string[] }} */
function read(otherwise) {
  const parts = location.hash.replace(/\/$/, '').split('/').slice(1).map(decode)
  return isRegion(parts[0] ?? '') ? { region: parts[0], parts: parts.slice(1) } : { region: otherwise, parts }
}

/** address is the current page's. If it names no Region, the Region is empty until begin is called. */
export let address = read('')

/** href returns the address of a page in the current Region. @param {...string} parts */
export const href = (...parts) => hrefIn(address.region, ...parts)

/** hrefIn returns the address of a page in another Region. @param {string} region @param {...string} parts */
export const hrefIn = (region, ...parts) => '#/' + [region, ...parts].map(encodeURIComponent).join('/')

/** go opens a page of the current Region. @param {...string} parts */
export const go = (...parts) => { location.hash = href(...parts) }

/** @type {Set<(next: typeof address) => void>} */
const followers = new Set()

/** codeOf returns the code at the end of a link of `keyward console`. Other texts stay as they are. @param {string} text */
export const codeOf = text => text.replace(/^.*#signin=/, '')

const isLink = () => location.hash.startsWith('#signin=')

/** takeCode returns the code if the address is a link of `keyward console`. It puts the page's address back, so that the code does not stay in the history. */
export function takeCode() {
  if (!isLink()) return ''
  const code = codeOf(location.hash)
  history.replaceState(null, '', address.region ? hrefIn(address.region, ...address.parts) : location.pathname)
  return code
}

addEventListener('hashchange', () => {
  if (isLink()) return
  const previous = hrefIn(address.region, ...address.parts)
  if (location.hash !== previous && !mayLeave()) return history.replaceState(null, '', previous)
  address = read(address.region)
  for (const follow of followers) follow(address)
})

/** begin sets the Region, unless the address names one. @param {string} region */
export function begin(region) {
  if (address.region) return
  address = read(region)
  if (!address.parts.length) history.replaceState(null, '', hrefIn(region))
}

/** useAddress returns the address, and renders again when it changes. */
export function useAddress() {
  const [current, setCurrent] = useState(address)
  useEffect(() => {
    followers.add(setCurrent)
    setCurrent(address) // it may have changed since the component was rendered
    return () => { followers.delete(setCurrent) }
  }, [])
  return current
}
