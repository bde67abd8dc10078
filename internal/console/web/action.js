// Forms that change something through AWS's APIs. One object {service, name, input} makes both the call and the command that the
// reader sees, so they cannot differ.
import { address } from './address.js'
import { Refusal } from './aws/client.js'
import { commandOf } from './command.js'
import { Button } from './kit/button.js'
import { Command, FoldedCommand } from './kit/copy.js'
import { Dialog } from './kit/dialog.js'
import { TextField } from './kit/fields.js'
import { bare } from './kit/pasted.js'
import { useUnsaved } from './kit/unsaved.js'
import { hurry, isTemporary } from './live.js'
import { checkNothingDropped, checkSteps, hasSucceeded } from './preflight.js'
import { Problem } from './problem.js'
import { Progress } from './progress.js'
import { Removals } from './removals.js'
import * as session from './session.js'
import { html, useRef, useState } from './vendor/preact.js'

/** CommandFor shows the command that performs an operation. @param {{ operation: AWS.AnyOperation }} props */
export const CommandFor = ({ operation }) => html`<${CommandsFor} operations=${[operation]} />`

/** CommandsFor shows the commands that perform operations, a line for each. @param {{ operations: AWS.AnyOperation[] }} props */
export const CommandsFor = ({ operations }) => operations.length > 0 && html`<${Command}>${linesOf(operations)}<//>`

/** FormCommands is CommandsFor in a form, where the fields matter more. @param {{ operations: AWS.AnyOperation[] }} props */
export const FormCommands = ({ operations }) => operations.length > 0 && html`<${FoldedCommand}>${linesOf(operations)}<//>`

/** @param {AWS.AnyOperation[]} operations */
const linesOf = operations => operations.map(operation => commandOf(operation, address.region, session.session?.region)).join('\n')

/** A check gets the operations that are still to be done, and throws to prevent them. @typedef {(remaining: AWS.AnyOperation[]) => Promise<unknown>} Check */

/**
 * usePerform returns a function that checks operations and performs them one after another, with its state. While it runs, further calls do
 * nothing. After an error, the next attempt does not repeat operations that succeeded.
 *
 * @param {(outputs: any[]) => void} onDone
 * @param {Check} [check] runs before each attempt
 */
export function usePerform(onDone, check) {
  const [state, setState] = useState(/** @type {{ busy: boolean, error?: Error }} */ ({ busy: false }))
  const running = useRef(false) // the state changes only with the next rendering
  const done = useRef(/** @type {Map<string, { operation: AWS.AnyOperation, output?: any }>} */ (new Map()))
  const unanswered = useRef('')

  /** @param {AWS.AnyOperation[]} operations */
  const performRemaining = async operations => {
    const nameOf = JSON.stringify
    const lost = operations.slice(0, -1).find(operation => nameOf(operation) === unanswered.current)
    if (lost && await hasSucceeded(lost)) done.current.set(unanswered.current, { operation: lost })
    unanswered.current = ''

    const remaining = operations.filter(operation => !done.current.has(nameOf(operation)))
    checkNothingDropped([...done.current.values()].map(({ operation }) => operation), operations)
    await check?.(remaining)
    await checkSteps(remaining)

    for (const operation of remaining) {
      try {
        done.current.set(nameOf(operation), { operation, output: await session.call(/** @type {any} */ (operation), address.region) })
      } catch (error) {
        if (isTemporary(/** @type {Error} */ (error))) unanswered.current = nameOf(operation)
        throw error
      }
    }
    return operations.map(operation => done.current.get(nameOf(operation))?.output)
  }

  const perform = async (/** @type {AWS.AnyOperation[]} */ operations) => {
    if (running.current) return
    running.current = true
    setState({ busy: true })
    try {
      const outputs = await performRemaining(operations)
      done.current.clear()
      onDone(outputs)
      // onDone may open another page. Until it has replaced the form, the form must not count as unsaved again.
      await new Promise(resolve => { setTimeout(resolve) })
      setState({ busy: false })
    } catch (error) {
      setState({ busy: false, error: /** @type {Error} */ (error) })
    } finally {
      running.current = false
      hurry()
    }
  }
  const completed = state.error ? [...done.current.values()].map(({ operation }) => operation) : []
  return { perform, completed, ...state }
}

/**
 * @typedef {object} ActionProps
 * @property {AWS.AnyOperation[]} operations what the button does
 * @property {any} [command] is shown instead of the operations' commands, if one command does the whole task
 * @property {Check} [check] runs before the operations
 * @property {string} submit the text of the button
 * @property {string} [cancel] the text of the button that closes the form
 * @property {(outputs: any[]) => void} onDone
 * @property {() => void} onCancel
 * @property {boolean} [changed] the reader entered something
 * @property {string | false} [why] why the button cannot be used yet
 * @property {string} [confirm] a name that the reader must type, because the action cannot be undone
 * @property {string[]} [beside] codes of errors that a field shows
 * @property {any} [children] explanations and fields; a function gets the error of the last attempt, and returns them
 */

/** ActionForm performs operations after the reader filled in its fields. @param {ActionProps & { title?: string }} props the title is its dialog's */
export function ActionForm({ title, operations, command, check, submit, cancel = 'Cancel', onDone, onCancel, changed = false, why, confirm, beside = [], children }) {
  const { perform, busy, error, completed } = usePerform(onDone, check)
  const [typed, setTyped] = useState('')
  useUnsaved(changed && !busy)
  const send = (/** @type {Event} */ event) => {
    event.preventDefault()
    perform(operations)
  }
  return html`
    <form onSubmit=${send}>
      ${typeof children === 'function' ? children(error) : children}
      <${Removals} ...${{ operations, title }} />
      ${confirm && html`<${TextField} label=${`Type ${confirm} to confirm`} value=${typed} onInput=${setTyped} autocomplete="off" />`}
      ${command ?? html`<${FormCommands} operations=${operations} />`}
      ${completed.length > 0 && html`<${Progress} completed=${completed} />`}
      <footer>
        ${!(error instanceof Refusal && beside.includes(error.code)) && html`<${Problem} error=${error} />`}
        <${Button} onClick=${onCancel}>${cancel}<//>
        <${Button} primary busy=${busy} why=${why || (confirm && bare(typed) !== bare(confirm) && `Type ${confirm} first.`)}>${submit}<//>
      </footer>
    </form>`
}

/** ActionDialog is an ActionForm in a dialog. @param {ActionProps & { title: string }} props */
export const ActionDialog = props => html`
  <${Dialog} title=${props.title} onClose=${props.onCancel}><${ActionForm} ...${props} /><//>`
