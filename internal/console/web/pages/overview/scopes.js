// The accounts and Regions that are in use. Their stored states appear immediately, and the doctor's verdicts follow (verdicts.js).
import { address, hrefIn } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { quote } from '../../command.js'
import { Button } from '../../kit/button.js'
import { Command } from '../../kit/copy.js'
import { Status } from '../../kit/status.js'
import { Table } from '../../kit/table.js'
import { refresh, useRead } from '../../live.js'
import { missingAction } from '../../problem.js'
import { html, useEffect } from '../../vendor/preact.js'
import { number } from './chart.js'
import { useExaminations, useVerdicts } from './verdicts.js'

const list = operation('keyward', 'ListScopes')

/** Failed calls and lost connections are no changes, so the list is read again after this time, in milliseconds. */
const refreshTime = 30_000

/** The table has the other failing scopes. */
const maxFailing = 5

/** @typedef {AWS.Scope & { isOwnAccount: boolean, isHere: boolean, verdict?: import('./verdicts.js').Verdict }} Scope */

/** @param {Scope} scope */
const isBroken = scope => !!scope.UnusableKeyStores?.length || scope.verdict?.output?.Status === 'broken'

/** needsAttention ignores failed calls, which may be the mistakes of their callers. @param {Scope} scope */
export const needsAttention = scope => isBroken(scope) || scope.verdict?.output?.Status === 'at risk'

/** useScopes returns the scopes, the other ones that report a failure, and what the list lacks. */
export function useScopes() {
  const { output, error } = useRead(list)
  const verdictOf = useVerdicts()

  const all = (output?.Scopes ?? []).map(scope => {
    const isOwnAccount = scope.Account === output?.Account
    return { ...scope, isOwnAccount, isHere: isOwnAccount && scope.Region === address.region, verdict: verdictOf(scope) }
  })
  const others = all.filter(scope => !scope.isHere)
  const failing = others
    .filter(scope => needsAttention(scope) || scope.FailedCalls > 0)
    .toSorted((a, b) => Number(isBroken(b)) - Number(isBroken(a)) || Number(needsAttention(b)) - Number(needsAttention(a)))
  const omissions = error ? [`other accounts and Regions: ${error.message}`] : output?.Omissions ?? []

  return { output, error, all, others, failing, omissions, onlyThis: !others.length && !omissions.length }
}

/** @param {number} count @param {string} noun */
const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? '' : 's'}`

/** @param {{ of: Scope }} props */
const Account = ({ of }) => html`${of.Account}${of.AccountName && html` (<bdi>${of.AccountName}</bdi>)`}`

/** Region leads to its overview. The console cannot enter another account. @param {{ of: Scope }} props */
const Region = ({ of }) => (of.isOwnAccount && !of.isHere ? html`<a href=${hrefIn(of.Region)}>${of.Region}</a>` : of.Region)

/** problemOf returns the first reason for a verdict. @param {Scope} scope */
function problemOf({ verdict }) {
  const [first = '', ...others] = verdict?.output?.Problems ?? []
  const sentence = first.replace(/[^.]$/, '$&.').replace(/^./, letter => letter.toUpperCase())
  return others.length ? `${sentence} The doctor found ${counted(others.length, 'more problem')}.` : sentence
}

/** FailingScopes continues the list of what needs attention. @param {{ of: Scope[] }} props */
export const FailingScopes = ({ of }) => html`
  ${of.slice(0, maxFailing).map(scope => html`
    <li key=${scope.Account + scope.Region}>
      <${Status} is=${isBroken(scope) ? 'broken' : 'atRisk'}>Account <${Account} of=${scope} />, Region <${Region} of=${scope} /><//>
      ${scope.UnusableKeyStores?.map(({ Id, Name, Problem }) => html` Key store <bdi>${Name || Id}</bdi> ${Problem}.`)}
      ${!scope.UnusableKeyStores?.length && needsAttention(scope) && ` ${problemOf(scope)}`}
      ${scope.FailedCalls > 0 && ` ${counted(scope.FailedCalls, 'call')} failed in the last ten minutes.`}
      ${!scope.isOwnAccount && html`<${Command}>${`keyward doctor --account ${quote(scope.Account)} --region ${quote(scope.Region)}`}<//>`}
    </li>`)}
  ${of.length > maxFailing && html`<li>Failures are reported in ${of.length - maxFailing} more. See the table of accounts and Regions.</li>`}`

/** @param {Scope} scope @returns {[import('../../kit/status.js').State | '', string]} */
function health(scope) {
  const { UnusableKeyStores: unusable, FailedCalls, isHere, verdict } = scope
  const status = verdict?.output?.Status

  if (unusable?.length) return ['broken', counted(unusable.length, 'unusable key store')]
  if (isHere) return ['', 'See above']
  if (status === 'broken') return ['broken', 'Broken']
  if (status === 'at risk') return ['atRisk', 'At risk']
  if (FailedCalls > 0) return ['atRisk', counted(FailedCalls, 'failed call')]
  if (status === 'well') return ['well', 'Healthy']
  if (status) return ['unknown', 'Not fully checked']
  return verdict?.pending ? ['busy', 'Checking'] : ['unknown', 'Not checked']
}

/** Scopes has a row for each scope, unless this is the only one. */
export function Scopes() {
  const { error, all, others } = useScopes()
  const { examineAll, why } = useExaminations(others)
  useEffect(() => {
    if (missingAction(error)) return
    const timer = setInterval(() => document.hidden || refresh(list), refreshTime)
    return () => clearInterval(timer)
  }, [!missingAction(error)])
  if (!others.length) return

  const columns = /** @type {import('../../kit/table.js').Column<Scope>[]} */ ([
    {
      name: 'Account and Region',
      value: scope => `${scope.Account} ${scope.AccountName} ${scope.Region}`,
      cell: scope => html`${scope.Account} <span class="region"><${Region} of=${scope} /></span> <small><bdi>${scope.AccountName}</bdi></small>`,
    },
    {
      name: 'Health',
      value: scope => health(scope)[1],
      cell: scope => {
        const [state, text] = health(scope)
        const reason = scope.verdict?.error?.message ?? problemOf(scope)
        return state ? html`<span title=${reason || undefined}><${Status} is=${state}>${text}<//></span>` : text
      },
    },
    { name: 'KMS keys', value: scope => scope.Keys, cell: scope => number(scope.Keys) },
    { name: 'Custom key stores', value: scope => scope.KeyStores },
  ])
  return html`
    <div class="scopes">
      <${Table} title="Accounts and Regions" level=${2} rows=${all} columns=${columns} empty=""
        id=${(/** @type {Scope} */ scope) => scope.Account + scope.Region}
        actions=${html`<${Button} why=${why} onClick=${examineAll}>Check all now<//>`} />
    </div>`
}
