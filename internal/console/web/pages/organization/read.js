import { operation } from '../../aws/operation.js'
import { useRead, useReads } from '../../live.js'
import { session } from '../../session.js'

/**
 * @typedef {{ Id: string, Name?: string, isRoot?: boolean, isManagement?: boolean, status?: string }} Target
 * @typedef {AWS.ControlPolicy & { targets: Target[] }} Guardrail
 * @typedef {{ guardrail: Guardrail, guardrails: Guardrail[], targets: Target[], onClose: () => void }} DialogProps
 */

export const types = { SERVICE_CONTROL_POLICY: 'SCP', RESOURCE_CONTROL_POLICY: 'RCP' }

/** This RCP is attached everywhere, cannot be detached and has no effect, so the page omits it. */
const fullRCP = 'p-RCPFullAWSAccess'

const collator = new Intl.Collator(undefined, { numeric: true })

/** useOrganization reads attachments by policy, because policies are usually fewer than accounts. */
export function useOrganization() {
  const roots = useRead(operation('organizations', 'ListRoots'))
  const accounts = useRead(operation('organizations', 'ListAccounts'))
  const lists = useReads(Object.keys(types).map(Filter => operation('organizations', 'ListPolicies', { Filter })))
  const policies = lists.flatMap(({ output }) => output?.Policies ?? []).filter(({ Id }) => Id !== fullRCP)
  const attached = useReads(policies.map(({ Id }) => operation('organizations', 'ListTargetsForPolicy', { PolicyId: Id })))

  // A policy that was just deleted is still listed for a moment.
  const answers = [roots, accounts, ...lists, ...attached]
  const error = answers.map(one => one.error).find(one => one && !('code' in one && one.code === 'PolicyNotFoundException'))
  if (!roots.output || !accounts.output || lists.some(({ output }) => !output)) return { error }

  const members = accounts.output.Accounts.map(({ Id, Name, State }) => ({
    Id, Name, isManagement: Id === session?.account, status: State === 'CLOSED' ? 'Closed' : 'Active',
  }))
  members.sort((a, b) => Number(b.isManagement) - Number(a.isManagement) || collator.compare(nameOf(a), nameOf(b)))
  /** @type {Target[]} */
  const targets = [{ ...roots.output.Roots[0], isRoot: true }, ...members]

  // Until its attachments are known, a guardrail would look unused.
  const guardrails = policies.flatMap((policy, n) => {
    const ids = attached[n].output?.Targets.map(({ TargetId }) => TargetId)
    return ids ? [{ ...policy, targets: targets.filter(({ Id }) => ids.includes(Id)) }] : []
  })
  return { targets, guardrails, complete: guardrails.length === policies.length, error }
}

/** nameOf returns a target's name and ID. @param {Target} target */
export const nameOf = ({ Id, Name }) => (Name ? `${Name} (${Id})` : Id)

/** membersOf returns the accounts that guardrails bind. @param {Target[]} targets */
export const membersOf = targets => targets.filter(({ isRoot, isManagement }) => !isRoot && !isManagement)
