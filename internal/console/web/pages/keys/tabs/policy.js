import { operation } from '../../../aws/operation.js'
import { Button } from '../../../kit/button.js'
import { Command } from '../../../kit/copy.js'
import { later } from '../../../later.js'
import { useRead } from '../../../live.js'
import { Problem } from '../../../problem.js'
import { html, useState } from '../../../vendor/preact.js'
import { beginsWithDefaultView, parse, whyNoDefaultView } from '../statements.js'
import { DefaultView } from './defaultview.js'

const EditPolicy = later(async () => (await import('./editpolicy.js')).EditPolicy)

/** KeyPolicy is the tab Key policy. @param {import('../key.js').KeyProps} props */
export function KeyPolicy({ metadata }) {
  const { output, error } = useRead(operation('kms', 'GetKeyPolicy', { KeyId: metadata.KeyId }))
  const [chosen, setChosen] = useState(/** @type {boolean | null} */ (null))
  const [editing, setEditing] = useState(false)
  if (!output) return html`<${Problem} error=${error} />`
  const policy = parse(output.Policy)
  const simple = !whyNoDefaultView(policy) && (chosen ?? beginsWithDefaultView(policy))
  const why = (editing && 'Save or cancel your changes first.') || whyNoDefaultView(policy)
  return html`
    <section class="block" aria-label="Key policy">
      <header>
        <h2>Key policy</h2>
        <div class="actions">
          ${!simple && !editing && html`<${Button} onClick=${() => setEditing(true)}>Edit<//>`}
          <${Button} why=${why} onClick=${() => setChosen(!simple)}>${simple ? 'Switch to policy view' : 'Switch to default view'}<//>
        </div>
      </header>
      <${Problem} error=${error} />
      ${simple && policy ? html`<${DefaultView} metadata=${metadata} policy=${policy} />`
        : editing ? html`<${EditPolicy} metadata=${metadata} policy=${output.Policy} onClose=${() => setEditing(false)} />`
          : html`<${Command} label="Copy policy">${JSON.stringify(JSON.parse(output.Policy), null, 2)}<//>`}
    </section>`
}
