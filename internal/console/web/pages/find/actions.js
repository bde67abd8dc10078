// Actions in the menus of pages, by AWS's words.

/** @typedef {{ at: string, page: string, menu: string, actions: Record<string, string> }} Place actions have other words that readers may type */

/** @type {Place[]} */
export const places = [
  {
    at: 'keys', page: 'Customer managed keys', menu: 'Key actions',
    actions: {
      Enable: '', Disable: '', 'Schedule key deletion': 'delete remove', 'Cancel key deletion': 'undelete restore', 'Add or edit tags': '',
      'Delete key material': '',
    },
  },
  {
    at: 'key-stores', page: 'Custom key stores', menu: 'Key store actions',
    actions: { Connect: '', Disconnect: '', Edit: 'rename password credential', Delete: 'remove' },
  },
  {
    at: 'clusters', page: 'Clusters', menu: 'Actions',
    actions: { Initialize: '', 'Change backup retention period': '', 'Delete cluster': 'remove' },
  },
  {
    at: 'backups', page: 'Backups', menu: 'Actions',
    actions: { 'Copy backup to another region': '', Delete: 'remove', Restore: 'undelete', 'Disable expiration': '', 'Use cluster retention policy': '' },
  },
  {
    at: 'accounts', page: 'Accounts and guardrails', menu: 'Guardrail actions',
    actions: { Edit: 'scp rcp', Attach: 'scp rcp', Detach: 'scp rcp', Delete: 'scp rcp' },
  },
]

/** Pages that create something. @type {{ text: string, parts: string[], also?: string }[]} */
export const creations = [
  { text: 'Create key', parts: ['keys', 'create'], also: 'new' },
  { text: 'Create key store', parts: ['key-stores', 'create'], also: 'new' },
  { text: 'Create external key store', parts: ['key-stores', 'create', 'external'], also: 'new xks proxy' },
  { text: 'Create cluster', parts: ['clusters', 'create'], also: 'new' },
  { text: 'Invite a colleague', parts: ['invite'], also: 'create user new person add access key' },
  { text: 'Create group', parts: ['groups'], also: 'new team' },
  { text: 'Give an application a key', parts: ['application'], also: 'create new user role access key credentials program service' },
  { text: 'Add an identity provider', parts: ['identity-providers'], also: 'sso single sign-on oidc openid login' },
  { text: 'Revoke a person', parts: ['identity-providers'], also: 'end sessions leaves unblock' },
  { text: 'Create role', parts: ['roles'], also: 'new' },
  { text: 'Create policy', parts: ['policies'], also: 'new' },
  { text: 'Create guardrail', parts: ['accounts'], also: 'new scp rcp service resource control policy organization' },
]

/** Actions on the tabs of a key's page. @type {{ text: string, tab: string, also?: string }[]} */
export const onKeys = [
  { text: 'Edit key policy', tab: 'policy' },
  { text: 'Who used this key', tab: 'access', also: 'may use access yesterday' },
  { text: 'Create grant', tab: 'access', also: 'grants revoke retire' },
  { text: 'Rotate key material', tab: 'rotations', also: 'rotation' },
  { text: 'Create alias', tab: 'aliases', also: 'aliases rename' },
]
