import { CommandFor, usePerform } from '../../../action.js'
import { operation } from '../../../aws/operation.js'
import { toBase64 } from '../../../aws/values.js'
import { Button } from '../../../kit/button.js'
import { AreaField, SelectField, TextField } from '../../../kit/fields.js'
import { Notice } from '../../../kit/notice.js'
import { bare } from '../../../kit/pasted.js'
import { refresh } from '../../../live.js'
import { Problem } from '../../../problem.js'
import { html, useState } from '../../../vendor/preact.js'
import { contextOf } from '../encryptioncontext.js'
import { algorithmsOf } from './cryptography.js'
import { trials } from './trials.js'

/** @typedef {{ operation: AWS.AnyOperation, say: (output: any) => string, began: number, answer?: string }} Attempt */

/** TryKey proves that a key works, or shows AWS's error. @param {import('../key.js').KeyProps} props */
export function TryKey({ metadata }) {
  const trial = trials[metadata.KeyUsage]
  const [, algorithms] = algorithmsOf(metadata)
  const [text, setText] = useState('Hello')
  const [algorithm, setAlgorithm] = useState(algorithms[0])
  const [context, setContext] = useState('')
  const [product, setProduct] = useState('')
  const [attempt, setAttempt] = useState(/** @type {Attempt | null} */ (null))
  const { perform, busy, error } = usePerform(([output]) => {
    setAttempt(last => last && { ...last, answer: `${last.say(output)} (${Math.round(performance.now() - last.began)} ms)` })
    refresh(operation('kms', 'GetKeyLastUsage', { KeyId: metadata.KeyId }))
  })

  const encoded = bare(product).replace(/-----[^-]+-----|\s/g, '')
  const given = { KeyId: metadata.KeyId, text, algorithm, product: encoded, context: contextOf(context) }
  const wrong = { product: isBase64(encoded) ? '' : 'Enter valid base64.', context: context && !given.context ? 'Use the format {"name": "value"}.' : '' }
  const start = (/** @type {AWS.AnyOperation} */ call, /** @type {Attempt['say']} */ say) => {
    setAttempt({ operation: call, say, began: performance.now() })
    perform([call])
  }
  const make = () => start(trial.making(given), output => {
    setProduct(toBase64(trial.made(output)))
    return 'The request succeeded'
  })
  return html`
    <section class="block" aria-label="Try it">
      <h2>Try it</h2>
      ${trial.text && html`<${TextField} label=${trial.text} value=${text} exact onInput=${setText} maxlength="4096" />`}
      ${algorithms.length > 1 && html`<${SelectField} label="Algorithm" value=${algorithm} onInput=${setAlgorithm} options=${algorithms.map(value => ({ value }))} />`}
      ${metadata.KeySpec === 'SYMMETRIC_DEFAULT' && html`
        <${TextField} label="Encryption context" value=${context} onInput=${setContext} error=${wrong.context} hint=${'Optional, for example {"app": "shop"}. Decryption requires the same context.'} />`}
      <div><${Button} busy=${busy} why=${wrong.context} onClick=${make}>${trial.make}<//></div>
      <${AreaField} label=${trial.product} value=${product} onInput=${setProduct} rows="4" error=${wrong.product} hint="Base64-encoded. You can also paste an existing value." />
      <div><${Button} busy=${busy} why=${(!encoded && `Generate or paste the ${trial.product.toLowerCase()} first.`) || wrong.product || wrong.context} onClick=${() => start(trial.using(given), trial.used)}>${trial.use}<//></div>
      ${attempt?.answer && html`<${Notice} is="well">${attempt.answer}<//>`}
      <${Problem} error=${error} />
      ${attempt && html`<${CommandFor} operation=${attempt.operation} />`}
    </section>`
}

/** @param {string} text */
function isBase64(text) {
  try {
    return atob(text) !== null
  } catch {
    return false
  }
}
