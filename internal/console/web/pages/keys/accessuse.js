import { operation } from '../../aws/operation.js'
import { now } from '../../changes.js'
import { Table } from '../../kit/table.js'
import { Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useState } from '../../vendor/preact.js'
import { callerColumn } from './caller.js'

const day = 86_400_000

/** Periods by their names: the first day and the number of days, counted back from today. */
const periods = { Today: [0, 1], Yesterday: [1, 1], 'Last 7 days': [6, 7], 'Last 30 days': [29, 30] }

/** KeyUse shows who used the key, by day. @param {import('./key.js').KeyProps} props */
export function KeyUse({ metadata: { KeyId, CreationDate } }) {
  const [period, setPeriod] = useState(/** @type {keyof typeof periods} */ ('Today'))
  const [back, days] = periods[period]
  const today = Math.floor(now().getTime() / day) // days are UTC's, as in the answer
  const Since = new Date((today - back) * day)
  const { output, error } = useRead(operation('keyward', 'GetKeyUse', { KeyId, Since, Until: new Date((today - back + days) * day - 1000) }))
  const during = `${period.replace('Last', 'in the last').toLowerCase()} (UTC)`
  const partial = output && output.CountedSince > Since && Number(output.CountedSince) > Number(CreationDate) + 1000
  /** @type {import('../../kit/table.js').Column<AWS.DayOfUse>[]} */
  const columns = [
    callerColumn,
    { name: 'Operation', value: row => row.Operation },
    { name: 'Succeeded', value: row => row.Count },
    { name: 'Failed', value: row => row.Refused },
    { name: 'Last request', value: row => row.LastTime.toISOString(), cell: row => html`<${Time} at=${row.LastTime} />` },
    ...(days > 1 ? [{ name: 'Day', value: (/** @type {AWS.DayOfUse} */ row) => row.Day }] : []),
  ]
  return html`
    <${Problem} error=${error} />
    <${Table} title="Who used this key" level=${2} rows=${output?.Uses} id=${(/** @type {AWS.DayOfUse} */ row) => [row.Day, row.PrincipalArn, row.Operation].join(' ')}
      columns=${columns} order=${{ column: 'Last request', down: true }}
      empty=${html`<p>${partial ? `No use was recorded ${during}, but some of that time is unknown.` : `This key was not used ${during}.`}</p>`}
      actions=${Object.keys(periods).map(name => html`
        <button type="button" aria-pressed=${name === period} onClick=${() => setPeriod(/** @type {keyof typeof periods} */ (name))}>${name}</button>`)} />
    ${partial && html`<p><small>The counts are complete only since <${Time} at=${output.CountedSince} />.</small></p>`}`
}
