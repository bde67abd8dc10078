// The doctor's verdicts on other accounts and Regions. Each costs a diagnosis, so they arrive in the background, and are kept for a while.
import { operation } from '../../aws/operation.js'
import { useMay } from '../../denied.js'
import { missingAction, needs } from '../../problem.js'
import * as session from '../../session.js'
import { useEffect, useReducer } from '../../vendor/preact.js'

/**
 * @typedef {object} Verdict
 * @property {AWS.Output<'keyward', 'DiagnoseScope'>} [output]
 * @property {Error} [error]
 * @property {boolean} [pending] a diagnosis is waiting or running
 * @property {number} [at] when the diagnosis ended, in the browser's time
 * @property {string} [stored] the stored state when it began
 */
/** @typedef {import('./scopes.js').Scope} Scope */

/** The number of scopes that are examined without a request. */
const maxAutomatic = 25
const parallel = 2
/** A verdict is renewed after this time, in milliseconds; sooner if the diagnosis was incomplete. */
const lifetime = 5 * 60_000
const retryTime = 25_000
const checkTime = 10_000

/** @type {Map<string, Verdict>} */
let verdicts = new Map()
/** @type {Scope[]} */
let queue = []
let running = 0
const changed = new EventTarget()

session.onChange(() => {
  verdicts = new Map()
  queue = []
})

/** @param {AWS.Scope} scope */
const idOf = scope => `${scope.Account} ${scope.Region}`

/** @param {AWS.Scope} scope */
const storedState = scope => JSON.stringify([scope.UnusableKeyStores, scope.KeyStores, scope.FailedCalls > 0])

/** isDue reports whether a scope needs a new verdict. Denied calls are not repeated. @param {Scope} scope */
function isDue(scope) {
  const { output, error, at = 0, stored } = verdicts.get(idOf(scope)) ?? {}
  if (missingAction(error)) return false
  return stored !== storedState(scope) || Date.now() - at > (output ? lifetime : retryTime)
}

/** byRisk puts the scopes first that fail or have the most to lose. @param {Scope} a @param {Scope} b */
const byRisk = (a, b) => Number(b.FailedCalls > 0) - Number(a.FailedCalls > 0) || b.KeyStores - a.KeyStores || b.Keys - a.Keys

/** @param {Scope[]} scopes */
function enqueue(scopes) {
  const added = scopes.filter(scope => !verdicts.get(idOf(scope))?.pending)
  if (!added.length) return

  for (const scope of added) verdicts.set(idOf(scope), { ...verdicts.get(idOf(scope)), pending: true })
  queue.push(...added)
  changed.dispatchEvent(new Event('change'))
  while (running < parallel && queue.length) work()
}

async function work() {
  running++
  for (let scope; (scope = queue.shift());) {
    const results = verdicts // another user may sign in meanwhile
    const answer = await examine(scope).then(output => ({ output }), error => ({ error }))
    results.set(idOf(scope), { ...answer, at: Date.now(), stored: storedState(scope) })
    changed.dispatchEvent(new Event('change'))
  }
  running--
}

/** @param {Scope} scope */
async function examine({ Account, Region, isOwnAccount }) {
  const caller = isOwnAccount ? session : await session.clientIn(Account, Region)
  return caller.call(operation('keyward', 'DiagnoseScope'), Region)
}

function cancelQueue() {
  for (const scope of queue.splice(0)) verdicts.set(idOf(scope), { ...verdicts.get(idOf(scope)), pending: false })
}

/** useVerdicts returns a function that finds the latest verdict on a scope. */
export function useVerdicts() {
  const [, draw] = useReducer(n => n + 1, 0)
  useEffect(() => {
    const listener = () => draw(0)
    changed.addEventListener('change', listener)
    return () => changed.removeEventListener('change', listener)
  }, [])
  return (/** @type {AWS.Scope} */ scope) => verdicts.get(idOf(scope))
}

/** useExaminations keeps the verdicts on the riskiest scopes current. why says why examineAll cannot be used. @param {Scope[]} scopes */
export function useExaminations(scopes) {
  const mayVisit = useMay('keyward:OpenAccountSession')
  const possible = scopes.filter(scope => scope.isOwnAccount || mayVisit).toSorted(byRisk)
  // A failure that has been reported stays under observation, so that its end is noticed.
  const watched = possible.filter(({ verdict }, n) => n < maxAutomatic || verdict?.output?.Problems?.length)

  useEffect(() => {
    const renew = () => { if (!document.hidden) enqueue(watched.filter(isDue)) }
    renew()
    const timer = setInterval(renew, checkTime)
    return () => clearInterval(timer)
  }, [watched.map(scope => idOf(scope) + storedState(scope)).join()])
  useEffect(() => cancelQueue, [])

  return { examineAll: () => enqueue(possible), why: !possible.length && needs('keyward:OpenAccountSession') }
}
