// What the HSMs of a cluster require besides passwords: approvals, MFA and client certificates.
import { now } from '../../changes.js'
import { quote } from '../../command.js'
import { Command } from '../../kit/copy.js'
import { Notice } from '../../kit/notice.js'
import { Time } from '../../kit/time.js'
import { html } from '../../vendor/preact.js'
import { expiryOf } from './certificate.js'

/** approvalsText describes a quorum value. @param {number} value */
const approvalsText = value => (value > 1 ? `Quorum of ${value} administrators` : 'No quorum')

/** Expiry says when a certificate expires or has expired. @param {{ of: string }} props */
const Expiry = ({ of }) => html`${Number(expiryOf(of)) < Number(now()) ? 'Expired' : 'Expires'} <${Time} at=${expiryOf(of)} />`

/** Rules shows the quorum values and the trust anchors. @param {{ listed: AWS.HsmUsers }} props */
export const Rules = ({ listed: { QuorumValues: values, TrustAnchors: anchors = [], MtlsEnforced } }) => values && html`
  <dl class="details">
    <div><dt>User management</dt><dd>${approvalsText(values.User)}</dd></div>
    <div><dt>Quorum value changes</dt><dd>${approvalsText(values.Quorum)}</dd></div>
    <div><dt>mTLS changes</dt><dd>${approvalsText(values.Cluster)}</dd></div>
    <div><dt>Client certificates</dt><dd>${MtlsEnforced ? 'Required' : 'Not required'}</dd></div>
    ${anchors.map(({ Reference, Certificate }) => html`<div><dt>Trust anchor ${Reference}</dt><dd><${Expiry} of=${Certificate} /></dd></div>`)}
  </dl>`

/** How long before its end a trust anchor is reported, in milliseconds. The doctor has the same limit. */
const warning = 90 * 24 * 60 * 60 * 1000

/** EndingAnchors warns of trust anchors that end soon. @param {{ listed: AWS.HsmUsers }} props */
export const EndingAnchors = ({ listed: { TrustAnchors = [] } }) =>
  TrustAnchors.filter(({ Certificate }) => Number(expiryOf(Certificate)) - Number(now()) <= warning).map(({ Reference, Certificate }) => html`
    <${Notice} key=${Reference} is="atRisk" title=${`Replace the trust anchor ${Reference} for client certificates`}>
      <${Expiry} of=${Certificate} />, along with the client certificates that it issued. Register a new trust anchor, reissue all client certificates from it, and then deregister the old one.
    <//>`)

/**
 * ChangeUser shows the steps around a command that changes a user with a role. They ask for the passwords, so that these stay out of the browser.
 *
 * @param {{ cluster: string, listed: AWS.HsmUsers, role: string, command: string }} props
 */
export function ChangeUser({ cluster, listed: { Users, QuorumValues = { User: 1, Quorum: 1, Cluster: 1 }, MtlsEnforced }, role, command }) {
  const approvals = role === 'admin' ? Math.max(...Object.values(QuorumValues)) : QuorumValues.User
  const approvers = Users.filter(user => user.Role === 'admin' && user.Approves).map(user => user.Username)
  const unlocked = Users.filter(user => user.Role === 'admin' && !user.LockedOn.length)
  const admin = unlocked.find(user => user.Username === 'admin') ?? unlocked.at(0)
  if (!admin) return html`<p>No administrator can currently log in to all HSMs.</p>`
  return html`
    ${MtlsEnforced && html`
      <p>The HSMs require a client certificate. If you have not configured one for CloudHSM CLI, run this command with your certificate and key files:</p>
      <${Command}>${`keyward cloudhsm-cli configure --cluster-id ${cluster} --client-cert-hsm-tls-file client.crt --client-key-hsm-tls-file client.key`}<//>`}
    <p>Start CloudHSM CLI in interactive mode, and enter the remaining commands at its prompt:</p>
    <${Command}>${`keyward cloudhsm-cli --cluster-id ${cluster} interactive`}<//>
    <${Command}>${`login --username ${quote(admin.Username)} --role admin${admin.Mfa ? ' mfa-token-sign --token login.token' : ''}`}<//>
    ${approvals > 1 && html`
      <${Command}>quorum token-sign generate --service user --token user.token<//>
      <p>Stay logged in while ${approvals} administrators (of ${approvers.join(', ')}) sign the token file, as <code>docs/hsms/quorum-mfa-mtls.md</code> describes.</p>`}
    <${Command}>${approvals > 1 ? `${command} --approval user.token` : command}<//>`
}
