import { session, userName } from '../../session.js'
import { html } from '../../vendor/preact.js'
import { Principal } from '../access/principal.js'

/** otherAccount returns a name for an ARN that stands for the callers of another account, or else undefined. @param {string} arn */
function otherAccount(arn) {
  if (arn === '*') return 'All other accounts'
  const [, account] = /^arn:[\w-]+:iam::(\d{12}):(?:root|\*)$/.exec(arn) ?? []
  return account && account !== session?.account ? `Account ${account}` : undefined
}

/** callerColumn shows who can use a key, or who has used it. */
export const callerColumn = {
  name: 'Principal',
  value: (/** @type {{ PrincipalArn: string }} */ row) => otherAccount(row.PrincipalArn) ?? userName(row.PrincipalArn),
  cell: (/** @type {{ PrincipalArn: string }} */ row) => otherAccount(row.PrincipalArn) ?? html`<${Principal} arn=${row.PrincipalArn} />`,
}
