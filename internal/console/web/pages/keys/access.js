import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Table } from '../../kit/table.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { pageOf } from '../access/principal.js'
import { Actions, named } from './accessactions.js'
import { Grants } from './accessgrants.js'
import { KeyUse } from './accessuse.js'
import { callerColumn } from './caller.js'

/** KeyAccess is the tab Access: who used the key, who may, and its grants. @param {import('./key.js').KeyProps} props */
export const KeyAccess = ({ metadata }) => html`
  <${KeyUse} metadata=${metadata} />
  <${Allowed} metadata=${metadata} />
  <${Grants} metadata=${metadata} />`

/** reason names the policy or grant that allows something. @param {AWS.KeyAccess} row */
const reason = ({ By, PolicyName, GrantId }) =>
  GrantId ? `Grant ${GrantId.slice(0, 12)}…` : PolicyName ? `IAM policy ${PolicyName.split('/').pop()}` : By.replace(/^resource policy "\w+"/, 'Key policy')

/** Allowed lists who may use the key, and why. @param {import('./key.js').KeyProps} props */
function Allowed({ metadata: { KeyId, AWSAccountId } }) {
  const { output, first, error } = useRead(operation('keyward', 'ListKeyAccess', { KeyId }))
  const rows = (output ?? first)?.Principals
  /** @type {import('../../kit/table.js').Column<AWS.KeyAccess>[]} */
  const columns = [
    {
      ...callerColumn,
      cell: row => html`
        ${callerColumn.cell(row)}
        ${!row.PrincipalArn.includes(`::${AWSAccountId}:`) && html`<small class="prose">${row.GrantId && !row.PrincipalArn.endsWith(':root') ? 'Unless the principal’s account denies access' : 'If the principal’s account also allows access'}</small>`}`,
    },
    { name: 'Allowed actions', value: row => named(row.Actions), cell: row => html`<${Actions} actions=${row.Actions} conditional=${row.Conditional} />` },
    { name: 'Allowed by', value: reason, cell: row => html`<span class="prose" title=${row.By}>${row.PolicyName ? html`<a href=${row.PolicyName.startsWith('arn:') ? href('policies', row.PolicyName) : pageOf(row.PrincipalArn)}>${reason(row)}</a>` : reason(row)}</span>` },
  ]
  return html`
    <${Problem} error=${error} />
    <${Table} title="Who can use this key" level=${2} rows=${rows} id=${(/** @type {AWS.KeyAccess} */ row) => [row.PrincipalArn, row.By, row.Conditional].join(' ')} columns=${columns} empty="No users, roles or accounts with access to this key were found."
      actions=${html`<a class="button" href=${href('application', KeyId)}>Give an application this key</a>`} />
    ${rows && html`
      <small class="covers">
        This list reflects explicit denies, permissions boundaries and guardrails. “Conditional” means that access depends on the
        request, on a session’s name or tags, or on which user or role of another account calls. IAM policies in other accounts are not evaluated, and may
        restrict access further. Anyone who can assume a listed role can also use the key, as
        can <a href=${href('users')}>administrators</a> who take over a listed user or role. A principal with
        PutKeyPolicy or CreateGrant can give itself more permissions.
      </small>`}`
}
