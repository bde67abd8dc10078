import { operation } from '../../aws/operation.js'
import { Table } from '../../kit/table.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { session } from '../../session.js'
import { html } from '../../vendor/preact.js'

/** typeOf says what a principal of a policy is. @param {string} arn */
function typeOf(arn) {
  const [, account, kind] = /^arn:[\w-]+:iam::(\d+):(user|role|root)/.exec(arn) ?? []
  if (!kind) return arn === '*' ? 'All accounts' : 'Deleted or other principal'
  return { user: 'User', role: 'Role', root: 'Account' }[kind] + (kind === 'root' || account === session?.account ? '' : ` in account ${account}`)
}

/** Columns of tables whose rows are ARNs of users and roles. @type {import('../../kit/table.js').Column<string>[]} */
export const peopleColumns = [
  { name: 'Name', value: arn => (arn === '*' ? 'Everyone' : arn.split('/').pop()) },
  { name: 'Path', value: arn => `/${arn.split('/').slice(1, -1).map(part => `${part}/`).join('')}` },
  { name: 'Type', value: typeOf },
]

/**
 * PeoplePicker lets the reader tick IAM users and roles of the account.
 *
 * @param {{ selected: Set<string>, onSelect: (arns: Set<string>) => void, without?: string[] }} props
 */
export function PeoplePicker({ selected, onSelect, without = [] }) {
  const users = useRead(operation('iam', 'ListUsers'))
  const roles = useRead(operation('iam', 'ListRoles'))
  const complete = (users.output || users.error) && (roles.output || roles.error)
  const arns = [...(users.output?.Users ?? []), ...(roles.output?.Roles ?? [])].map(one => one.Arn).filter(arn => !without.includes(arn))
  return html`
    <${Problem} error=${users.error ?? roles.error} />
    <${Table} title="Users and roles" level=${2} rows=${complete && arns} id=${(/** @type {string} */ arn) => arn} columns=${peopleColumns} ...${{ selected, onSelect }} empty="There are no other users and roles." />`
}
