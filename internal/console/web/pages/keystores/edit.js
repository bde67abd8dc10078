import { ActionDialog } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { secret } from '../../aws/values.js'
import { SelectField, TextField } from '../../kit/fields.js'
import { useRead } from '../../live.js'
import { notify } from '../../notices.js'
import { html, useState } from '../../vendor/preact.js'
import { isExternal } from './state.js'

/**
 * EditKeyStore changes the name, the cluster or the stored password of a key store.
 *
 * @param {{ store: AWS.KeyStore, cluster?: string, onClose: () => void, onSaved?: () => void }} props cluster is the one that is chosen at first
 */
export function EditKeyStore({ store, cluster: preset = store.CloudHsmClusterId, onClose, onSaved }) {
  const [name, setName] = useState(store.CustomKeyStoreName)
  const [cluster, setCluster] = useState(preset)
  const [password, setPassword] = useState('')
  const known = useRead(operation('cloudhsmv2', 'DescribeClusters')).output?.Clusters
  const clusters = known ?? []
  const backups = useRead(operation('cloudhsmv2', 'DescribeBackups')).output?.Backups ?? []
  const current = clusters.find(one => one.ClusterId === store.CloudHsmClusterId)
  const options = [
    { value: store.CloudHsmClusterId, text: current ? clusterText(current, backups) : `${store.CloudHsmClusterId}${known ? ' (deleted)' : ''}` },
    ...clusters.filter(one => isRelated(one, store, clusters)).map(one => ({ value: one.ClusterId, text: clusterText(one, backups) })),
    ...(known || preset === store.CloudHsmClusterId ? [] : [{ value: preset }]),
  ]

  const changes = [
    { what: 'name', member: 'NewCustomKeyStoreName', value: name !== store.CustomKeyStoreName && name },
    { what: 'cluster', member: 'CloudHsmClusterId', value: cluster !== store.CloudHsmClusterId && cluster },
    { what: 'kmsuser password', member: 'KeyStorePassword', value: password && secret(password, "kmsuser's password") },
  ].filter(change => change.value)
  const input = Object.fromEntries([['CustomKeyStoreId', store.CustomKeyStoreId], ...changes.map(({ member, value }) => [member, value])])
  const done = () => {
    onClose()
    notify(`${store.CustomKeyStoreName} was changed: ${changes.map(change => change.what).join(', ')}.`, store.ConnectionState === 'DISCONNECTED' && 'Connect it to use its KMS keys.')
    onSaved?.()
  }
  const why = store.ConnectionState === 'CONNECTED' ? 'Disconnect the key store to change this.' : ''
  return html`
    <${ActionDialog} title=${`Edit ${store.CustomKeyStoreName}`} submit="Save" operations=${[operation('kms', 'UpdateCustomKeyStore', input)]}
      changed=${changes.length > Number(preset !== store.CloudHsmClusterId)} why=${!changes.length && 'No changes to save.'} onCancel=${onClose} onDone=${done}>
      <${TextField} label="Custom key store name" value=${name} onInput=${setName} required maxlength="256" />
      <${SelectField} label="CloudHSM cluster ID" value=${cluster} onInput=${setCluster} why=${why} options=${options}
        hint="You can choose only a cluster that shares a backup history with the current cluster." />
      <${TextField} label="kmsuser password" type="password" value=${password} onInput=${setPassword} why=${why} autocomplete="off" pattern=".{7,32}" title="7 to 32 characters"
        hint="Updates the password stored in KMS. It does not change the password in the cluster." />
    <//>`
}

/**
 * isRelated reports whether a store can be moved to a cluster. Clusters that share a backup history have the same certificate.
 *
 * @param {AWS.Cluster} cluster @param {AWS.KeyStore} store @param {AWS.Cluster[]} clusters
 */
export function isRelated(cluster, store, clusters) {
  const current = clusters.find(one => one.ClusterId === store.CloudHsmClusterId)
  return !isExternal(store) && cluster !== current && cluster.State === 'ACTIVE' &&
    (!current || cluster.Certificates.ClusterCertificate === current.Certificates.ClusterCertificate) // that of a deleted cluster is unknown
}

/** clusterText describes a cluster in the list of choices. @param {AWS.Cluster} cluster @param {AWS.Backup[]} backups */
function clusterText({ ClusterId, Hsms, SourceBackupId }, backups) {
  const count = Hsms.filter(hsm => hsm.State === 'ACTIVE').length
  const backup = backups.find(one => one.BackupId === SourceBackupId)
  const source = backup ? `backup of ${backup.ClusterId ?? backup.SourceCluster}` : SourceBackupId
  return `${ClusterId} (${count === 1 ? '1 HSM' : `${count} HSMs`}${source ? `, ${source}` : ''})`
}
