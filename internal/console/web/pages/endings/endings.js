// Everything that ends on a date. The server has the kinds, their states and their advice (internal/diagnosis/endings.go).
import { CommandFor } from '../../action.js'
import { address } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Notice } from '../../kit/notice.js'
import { Status } from '../../kit/status.js'
import { Table } from '../../kit/table.js'
import { Time } from '../../kit/time.js'
import { placeOf } from '../../places.js'
import { Problem } from '../../problem.js'
import * as session from '../../session.js'
import { html } from '../../vendor/preact.js'
import { useEndings } from './read.js'

/** Endings is the page of the list. */
export function Endings() {
  const { output, error, distance } = useEndings()
  /** @type {import('../../kit/table.js').Column<AWS.Ending>[]} */
  const columns = [
    { name: 'Resource', value: one => [one.What, whereOf(one)].filter(Boolean), cell: one => html`<${What} of=${one} /><small>${whereOf(one)}</small>` },
    { name: 'Status', value: one => stateOf(one).word, cell: one => html`<${Status} is=${stateOf(one).is}>${stateOf(one).word}<//>` },
    { name: 'Expires', value: one => one.End.toISOString(), cell: one => html`${distance(one)} <small><${Time} at=${one.End} /></small>` },
    { name: 'Impact', cell: one => html`<span class="fails">${one.Fails}</span>${one.State !== 'well' && html`<small>${one.Advice}</small>`}` },
  ]
  return html`
    <${Problem} error=${error} />
    ${output?.Problem && html`<${Notice} is="unknown" title="The list is incomplete">${output.Problem}<//>`}
    <div class="endings">
      <${Table} title="Expirations" rows=${output?.Endings} id=${idOf} columns=${columns} order=${{ column: '', down: false }}
        empty="No upcoming expirations. This page lists the certificates, imported key material and scheduled deletions that you have permission to view." />
    </div>
    <section class="commands">
      <h2>Equivalent CLI commands</h2>
      <p>The following command lists the same expirations as this page, plus the HSM client certificates on the host where you run the command.</p>
      <${CommandFor} operation=${operation('keyward', 'ListEndings')} />
    </section>`
}

/** @param {AWS.Ending} ending */
const idOf = ({ Kind, What, End }) => [Kind, What, Number(End)].join()

/** @param {AWS.Ending} ending @returns {{ is: import('../../kit/status.js').State, word: string }} */
function stateOf({ State, RemainingSeconds }) {
  if (State === 'well') return { is: 'well', word: 'OK' }
  if (State === 'remark') return { is: 'cutOff', word: 'Note' }
  return RemainingSeconds > 0 ? { is: 'atRisk', word: 'Expires soon' } : { is: 'broken', word: 'Expired' }
}

/** whereOf names the node, the account and the Region of an entry, if they are not the page's. @param {AWS.Ending} ending */
function whereOf({ Node, Account, Region }) {
  const otherAccount = Account && Account !== '*' && Account !== session.session?.account
  return [Node && `Node ${Node}`, otherAccount && `Account ${Account}`, Region !== address.region && Region].filter(Boolean).join(', ')
}

/** What names the thing that ends. IDs of the page's account and Region lead to their pages. @param {{ of: AWS.Ending }} props */
function What({ of }) {
  if (whereOf(of)) return of.What
  return of.What.split(/([ ,])/).map(word => (placeOf(word).href ? html`<a href=${placeOf(word).href}>${word}</a>` : word))
}
