import { href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { quote } from '../../command.js'
import { Notice } from '../../kit/notice.js'
import { Status } from '../../kit/status.js'
import { Table } from '../../kit/table.js'
import { refresh, useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html, useEffect } from '../../vendor/preact.js'
import { isActivated, useStoresOf } from './clusters.js'
import { ChangeUser, EndingAnchors, Rules } from './rules.js'

/** usersOf returns the operation that lists the users of a cluster's HSMs, if one could answer. It needs no login. @param {AWS.Cluster} cluster */
export const usersOf = cluster =>
  isActivated(cluster) && cluster.Hsms.some(hsm => hsm.State === 'ACTIVE') && operation('keyward', 'ListHsmUsers', { ClusterId: cluster.ClusterId })

/** ClusterUsers is the tab HSM users. @param {{ cluster: AWS.Cluster }} props */
export function ClusterUsers({ cluster }) {
  const read = usersOf(cluster)
  const { output, error } = useRead(read)
  /** @type {import('../../kit/table.js').Column<AWS.HsmUser>[]} */
  const columns = [
    { name: 'Username', value: row => row.Username },
    { name: 'Role', value: row => row.Role },
    {
      name: 'Locked', value: row => (row.LockedOn.length ? row.LockedOn : 'No'),
      cell: row => (row.LockedOn.length ? html`<${Status} is="broken">On ${row.LockedOn.join(', ')}<//>` : 'No'),
    },
    { name: 'MFA', value: row => (row.Mfa ? 'Yes' : 'No') },
    { name: 'Quorum key', value: row => (row.Approves ? 'Registered' : '-') },
  ]
  return html`
    <${Problem} error=${error} />
    ${(output || !error) && html`
      <${Table} title="HSM users" level=${2} rows=${read ? output?.Users : []} columns=${columns} id=${(/** @type {AWS.HsmUser} */ row) => `${row.Role} ${row.Username}`}
        empty=${isActivated(cluster) ? 'Users cannot be listed without an active HSM. They are preserved in the cluster backups.' : 'Activate the cluster first. This creates the admin user.'} />`}
    ${output && html`<${Rules} listed=${output} />`}`
}

/** LockOuts says which users are locked out, and how to unlock them, and which trust anchors end soon. @param {{ cluster: AWS.Cluster }} props */
export function LockOuts({ cluster }) {
  const read = usersOf(cluster)
  const { output } = useRead(read)
  // HSMs do not report changes of their users. Reload on focus, so that changes made in a shell appear.
  useEffect(() => {
    const look = () => { if (read) refresh(read) }
    addEventListener('focus', look)
    return () => removeEventListener('focus', look)
  }, [!read])
  return output && html`
    ${output.Users.filter(user => user.LockedOn.length > 0).map(user => html`<${LockOut} key=${user.Role + user.Username} ...${{ cluster, user }} listed=${output} />`)}
    <${EndingAnchors} listed=${output} />`
}

/**
 * LockOut shows the commands that unlock a user. They ask for the passwords, so that these stay out of the browser.
 *
 * @param {{ cluster: AWS.Cluster, user: AWS.HsmUser, listed: AWS.HsmUsers }} props
 */
function LockOut({ cluster, user: { Username, Role, LockedOn }, listed }) {
  const [store] = useStoresOf(cluster.ClusterId) ?? []
  return html`
    <${Notice} is="broken" title=${`The HSM user ${Username} is locked out on ${LockedOn.join(' and ')}`}>
      ${Username === 'kmsuser' && store ? html`
        <p>KMS logs in as this user. Open <a href=${href('key-stores', store.CustomKeyStoreId)}>${store.CustomKeyStoreName}</a> for the steps to unlock the user and reconnect the key store.</p>` : html`
        <p>The user was locked after five consecutive failed login attempts. ${Role === 'admin' ? 'Another administrator' : 'An administrator'} can unlock the user by resetting the password.</p>
        <${ChangeUser} cluster=${cluster.ClusterId} listed=${listed} role=${Role} command=${`user change-password --username ${quote(Username)} --role ${Role}`} />
        ${Role === 'admin' && html`<p>If there is no other administrator, make sure that another HSM is active. Then delete the HSM on which the user is locked, and create a replacement. The user is not locked on a new HSM.</p>`}`}
    <//>`
}
