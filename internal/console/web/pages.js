import { later } from './later.js'
import { Keys } from './pages/keys/list.js'
import { KeyStore } from './pages/keystores/keystore.js'
import { Overview } from './pages/overview/overview.js'

// The pages of the console. To add one, write its component in pages/ and list it here, and in the navigation if it has no id.

/**
 * Pages by address. A part that begins with a colon is passed to the page as a property of that name; one that ends with a question mark
 * may be missing. Browsers load most pages when they are opened, because a first visit needs few of them.
 *
 * @type {{ at: string, page: (props: any) => any }[]}
 */
export const pages = [
  { at: '', page: Overview },
  { at: 'keys', page: Keys },
  { at: 'keys/create/:store?/:type?', page: later(async () => (await import('./pages/keys/create/create.js')).CreateKey) },
  { at: 'keys/:id/import/:material?', page: later(async () => (await import('./pages/keys/import.js')).ImportKeyMaterial) },
  { at: 'keys/:id/:tab?', page: later(async () => (await import('./pages/keys/key.js')).Key) },
  { at: 'key-stores', page: later(async () => (await import('./pages/keystores/list.js')).KeyStores) },
  { at: 'key-stores/create/:tab?/:cluster?', page: later(async () => (await import('./pages/keystores/create.js')).CreateKeyStore) },
  { at: 'key-stores/:id/:tab?', page: KeyStore },
  { at: 'clusters', page: later(async () => (await import('./pages/clusters/list.js')).Clusters) },
  { at: 'clusters/create/:backup?', page: later(async () => (await import('./pages/clusters/create.js')).CreateCluster) },
  { at: 'clusters/:id/initialize', page: later(async () => (await import('./pages/clusters/initialize.js')).InitializeCluster) },
  { at: 'clusters/:id/:tab?', page: later(async () => (await import('./pages/clusters/cluster.js')).Cluster) },
  { at: 'hsm-keys/:id?', page: later(async () => (await import('./pages/clusters/keys.js')).HsmKeys) },
  { at: 'backups/:id?', page: later(async () => (await import('./pages/backups/list.js')).Backups) },
  { at: 'network/:id?', page: later(async () => (await import('./pages/network/network.js')).Network) },
  { at: 'users', page: later(async () => (await import('./pages/access/users.js')).Users) },
  { at: 'users/:id/:tab?', page: later(async () => (await import('./pages/access/user.js')).User) },
  { at: 'groups', page: later(async () => (await import('./pages/access/groups.js')).Groups) },
  { at: 'groups/:id/:tab?', page: later(async () => (await import('./pages/access/group.js')).Group) },
  { at: 'roles', page: later(async () => (await import('./pages/access/roles.js')).Roles) },
  { at: 'roles/:id/:tab?', page: later(async () => (await import('./pages/access/role.js')).Role) },
  { at: 'policies', page: later(async () => (await import('./pages/access/policies.js')).Policies) },
  { at: 'policies/:id/:tab?', page: later(async () => (await import('./pages/access/policy.js')).Policy) },
  { at: 'application', page: later(async () => (await import('./pages/application/key.js')).ChooseKey) },
  { at: 'application/:id', page: later(async () => (await import('./pages/application/application.js')).Application) },
  { at: 'identity-providers', page: later(async () => (await import('./pages/access/providers.js')).Providers) },
  { at: 'invite', page: later(async () => (await import('./pages/access/invite.js')).Invite) },
  { at: 'end-dates', page: later(async () => (await import('./pages/endings/endings.js')).Endings) },
  { at: 'accounts', page: later(async () => (await import('./pages/organization/organization.js')).Organization) },
  { at: 'seals', page: later(async () => (await import('./pages/seals/seals.js')).Seals) },
  { at: 'events', page: later(async () => (await import('./pages/events/list.js')).EventHistory) },
  { at: 'events/:id', page: later(async () => (await import('./pages/events/event.js')).EventPage) },
  { at: 'events/:attribute/:value', page: later(async () => (await import('./pages/events/list.js')).EventHistory) },
]

/**
 * The navigation omits a page if the reader may not perform the action that it needs. Its address still opens it.
 *
 * @type {{ title?: string, items: { text: string, at: string, needs?: string }[] }[]}
 */
export const navigation = [
  {
    items: [
      { text: 'Overview', at: '' },
      { text: 'Customer managed keys', at: 'keys' },
      { text: 'Custom key stores', at: 'key-stores', needs: 'kms:DescribeCustomKeyStores' },
      { text: 'Expirations', at: 'end-dates', needs: 'keyward:ListEndings' },
    ],
  },
  {
    title: 'CloudHSM',
    items: [
      { text: 'Clusters', at: 'clusters', needs: 'cloudhsm:DescribeClusters' },
      { text: 'Keys in HSMs', at: 'hsm-keys', needs: 'keyward:InspectHsmKeys' },
      { text: 'Backups', at: 'backups', needs: 'cloudhsm:DescribeBackups' },
    ],
  },
  { title: 'VPC', items: [{ text: 'Your VPCs', at: 'network', needs: 'ec2:DescribeVpcs' }] },
  {
    title: 'Access',
    items: [
      { text: 'Users', at: 'users', needs: 'iam:ListUsers' },
      { text: 'User groups', at: 'groups', needs: 'iam:ListGroups' },
      { text: 'Roles', at: 'roles', needs: 'iam:ListRoles' },
      { text: 'Policies', at: 'policies', needs: 'iam:ListPolicies' },
      { text: 'Give an application a key', at: 'application', needs: 'iam:CreateUser' },
      { text: 'Identity providers', at: 'identity-providers', needs: 'iam:ListOpenIDConnectProviders' },
      { text: 'Invite a colleague', at: 'invite', needs: 'iam:CreateUser' },
    ],
  },
  { title: 'CloudTrail', items: [{ text: 'Event history', at: 'events', needs: 'cloudtrail:LookupEvents' }] },
  {
    title: 'Installation',
    items: [
      { text: 'Accounts and guardrails', at: 'accounts', needs: 'organizations:ListAccounts' },
      { text: 'Seals', at: 'seals', needs: 'keyward:ListSeals' },
    ],
  },
]

/** find returns the page of an address with its properties. @param {string[]} parts */
export function find(parts) {
  for (const { at, page } of pages) {
    const pattern = at.split('/')
    const props = /** @type {Record<string, string>} */ ({})
    const matches = parts.length <= pattern.length && pattern.every((wanted, n) => {
      if (!wanted.startsWith(':')) return wanted === (parts[n] ?? '')
      props[wanted.replace(/[:?]/g, '')] = parts[n]
      return parts[n] || wanted.endsWith('?')
    })
    if (matches) return { page, props }
  }
}
