// A dialog states only facts that were read after it opened, and its button waits for them. live.js does the reading.
import { createContext, useContext, useLayoutEffect, useReducer, useState } from '../vendor/preact.js'

let ticks = 0

/** tick returns a number that is greater than all earlier ones. It orders the opening of dialogs and the start of reads. */
export const tick = () => ++ticks

/** Opening is the tick at which the surrounding dialog opened; 0 outside of dialogs. */
export const Opening = createContext(0)

/** Components that have begun their first rendering, and whose children have not finished it. @type {Set<{ opening: number }>} */
const mounting = new Set()

/** useNewOpening starts a dialog. The components that appear together with the dialog, such as the one that renders it, belong to it. */
export const useNewOpening = () => useState(() => {
  const opening = tick()
  for (const component of mounting) component.opening = opening
  return opening
})[0]

/** useOpening returns when the component's dialog opened, or 0. If the component renders the dialog, it is rendered again before it is shown. */
export function useOpening() {
  const around = useContext(Opening)
  const [, draw] = useReducer(n => n + 1, 0)
  const [component] = useState(() => {
    const added = { opening: 0 }
    mounting.add(added)
    return added
  })

  useLayoutEffect(() => {
    mounting.delete(component)
    if (component.opening) draw(0)
  }, [])
  return around || component.opening
}

/** The number of components that wait for facts. Dialogs are modal, so one count serves all. */
let waiting = 0
const changed = new EventTarget()

/** @param {number} by */
function count(by) {
  waiting += by
  changed.dispatchEvent(new Event('change'))
}

/** useAwaited makes the dialog's button wait while a fact is missing. @param {boolean} missing */
export function useAwaited(missing) {
  useLayoutEffect(() => {
    if (!missing) return
    count(1)
    return () => count(-1)
  }, [missing])
}

/** useWaiting reports whether a button must wait for the facts of its dialog. @param {boolean} submits */
export function useWaiting(submits) {
  const concerned = useContext(Opening) > 0 && submits
  const [, draw] = useReducer(n => n + 1, 0)

  useLayoutEffect(() => {
    if (!concerned) return
    const listener = () => draw(0)
    changed.addEventListener('change', listener)
    listener()
    return () => changed.removeEventListener('change', listener)
  }, [concerned])
  return concerned && waiting > 0
}
