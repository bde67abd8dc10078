import { CommandFor } from '../../action.js'
import { go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Command, Id } from '../../kit/copy.js'
import { Tabs } from '../../kit/tabs.js'
import { Time } from '../../kit/time.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { BackupTable } from '../backups/table.js'
import { ClusterActions } from './actions.js'
import { ClusterCertificate } from './certificate.js'
import { isActivated, useCluster, useStoresOf } from './clusters.js'
import { modeOf } from './configuration.js'
import { ClusterHistory } from './history.js'
import { ClusterHsms } from './hsms.js'
import { ClusterKeys } from './keys.js'
import { Setup } from './setup.js'
import { State } from './state.js'
import { ClusterTags } from './tags.js'
import { ClusterUsers, LockOuts } from './users.js'

const tabs = [
  { id: 'hsms', text: 'HSMs', content: ClusterHsms },
  { id: 'users', text: 'HSM users', content: ClusterUsers },
  { id: 'keys', text: 'Keys', content: ClusterKeys },
  { id: 'backups', text: 'Backups', content: (/** @type {Props} */ { cluster }) => html`<${BackupTable} cluster=${cluster.ClusterId} />` },
  { id: 'tags', text: 'Tags', content: ClusterTags },
  { id: 'commands', text: 'Commands', content: Commands },
]

/** @typedef {{ cluster: AWS.Cluster }} Props */

/** Cluster is the page of a cluster. @param {{ id: string, tab?: string }} props */
export function Cluster({ id, tab = 'hsms' }) {
  const { cluster, error } = useCluster(id)
  const stores = useStoresOf(id)
  if (!cluster) return html`<h1 tabindex="-1">${id}</h1><${Problem} error=${error} />`
  const { content: Content } = tabs.find(one => one.id === tab) ?? tabs[0]
  return html`
    <header class="title">
      <h1 tabindex="-1">${id}</h1>
      <${State} state=${cluster.State} />
      <div class="actions"><${ClusterActions} clusters=${[cluster]} onDeleted=${() => go('clusters')} /></div>
    </header>
    <${Problem} error=${error} />
    ${cluster.State === 'DEGRADED' && html`<p>${cluster.StateMessage}</p>`}
    <${LockOuts} cluster=${cluster} />
    <div class="columns even">
      <div>
        ${stores && !stores.length && html`<${Setup} cluster=${cluster} />`}
        <${General} cluster=${cluster} stores=${stores ?? []} />
      </div>
      <${ClusterHistory} id=${id} />
    </div>
    <${Tabs} label="Details" tabs=${tabs.map(one => ({ text: one.text, href: href('clusters', id, one.id), current: one.content === Content }))} />
    <${Content} cluster=${cluster} />`
}

/** General shows the configuration of a cluster. @param {Props & { stores: AWS.KeyStore[] }} props */
function General({ cluster, stores }) {
  const subnets = useRead(operation('ec2', 'DescribeSubnets')).output?.Subnets
  const free = (/** @type {string} */ id) => {
    const subnet = subnets?.find(one => one.SubnetId === id)
    return subnet ? `${subnet.AvailableIpAddressCount} available IP addresses` : subnets && 'This subnet was deleted.'
  }
  return html`
    <dl class="details">
      <div><dt>Custom key store</dt><dd>${stores.length ? stores.map(store => html`<a href=${href('key-stores', store.CustomKeyStoreId)}>${store.CustomKeyStoreName}</a>`) : '-'}</dd></div>
      <div><dt>HSM type</dt><dd>${cluster.HsmType}, ${modeOf[cluster.Mode]}</dd></div>
      <div><dt>Backup retention period</dt><dd>${cluster.BackupRetentionPolicy.Value} days</dd></div>
      <div><dt>Creation date</dt><dd><${Time} at=${cluster.CreateTimestamp} /></dd></div>
      ${cluster.SourceBackupId && html`<div><dt>Created from backup</dt><dd><${Id} href=${href('backups', cluster.SourceBackupId)}>${cluster.SourceBackupId}<//></dd></div>`}
      <${ClusterCertificate} cluster=${cluster} />
      <div><dt>VPC</dt><dd><${Id} href=${href('network', cluster.VpcId)}>${cluster.VpcId}<//></dd></div>
      <div><dt>Security group</dt><dd><${Id} href=${href('network', cluster.SecurityGroup)}>${cluster.SecurityGroup}<//></dd></div>
      <div class="wide"><dt>Subnets</dt>
        ${Object.entries(cluster.SubnetMapping).sort().map(([zone, id]) => html`<dd>${zone} <${Id} href=${href('network', id)}>${id}<//> <small>${free(id)}</small></dd>`)}
      </div>
    </dl>`
}

/** Commands has the commands that read what the page shows, and those for the users of the HSMs. @param {Props} props */
function Commands({ cluster }) {
  const id = cluster.ClusterId
  return html`
    <section class="commands">
      <h2>Equivalent CLI commands</h2>
      <${CommandFor} operation=${operation('cloudhsmv2', 'DescribeClusters', { Filters: { clusterIds: [id] } })} />
      <${CommandFor} operation=${operation('cloudhsmv2', 'DescribeBackups', { Filters: { clusterIds: [id] } })} />
      ${isActivated(cluster) && html`
        <h2>Manage users and keys</h2>
        <${Command}>${`keyward cloudhsm-cli --cluster-id ${id} user list`}<//>
        <${Command}>${`keyward cloudhsm-cli --cluster-id ${id} interactive`}<//>`}
    </section>`
}
