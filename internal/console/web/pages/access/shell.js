import { session } from '../../session.js'
import { quote } from '../../command.js'
import { Command } from '../../kit/copy.js'
import { html } from '../../vendor/preact.js'

/** isLocal reports whether only this machine can reach an address. @param {string} url */
export const isLocal = url => /^https?:\/\/(localhost|127\.|\[::1\])/.test(url)

/**
 * reset returns the commands that keep a shell's earlier variables from redirecting requests. They are those of
 * Reset in internal/base/shellenv, whose test compares them.
 *
 * @param {string} endpoint
 */
function reset(endpoint) {
  const lines = [
    "type unset >/dev/null 2>&1 || alias unset='set -eg';",
    'unset AWS_PROFILE AWS_DEFAULT_PROFILE AWS_ROLE_ARN AWS_WEB_IDENTITY_TOKEN_FILE;',
    'unset AWS_SESSION_TOKEN AWS_SECURITY_TOKEN AWS_CREDENTIAL_EXPIRATION;',
    'unset AWS_ENDPOINT_URL_KMS AWS_ENDPOINT_URL_IAM AWS_ENDPOINT_URL_CLOUDHSM_V2;',
  ]

  const [, name, ipv6] = /^https?:\/\/(?:([\w.-]+)|\[([\w.:]+)\])(?:[:/]|$)/.exec(endpoint) ?? []
  const hosts = ipv6 ? `${ipv6},[${ipv6}]` : name
  if (hosts && (endpoint.startsWith('http:') || isLocal(endpoint))) {
    lines.push(
      `eval 'test "$(printenv no_proxy || printenv NO_PROXY)" = "*" || export no_proxy="${hosts},$(printenv no_proxy || printenv NO_PROXY)"';`,
      `eval 'test "$(printenv NO_PROXY || printenv no_proxy)" = "*" || export NO_PROXY="${hosts},$(printenv NO_PROXY || printenv no_proxy)"';`,
    )
  }

  return [
    ...lines,
    "export AWS_IGNORE_CONFIGURED_ENDPOINT_URLS='false'",
    "export AWS_USE_FIPS_ENDPOINT='false'",
    "export AWS_USE_DUALSTACK_ENDPOINT='false'",
  ]
}

/**
 * ShellLines shows a new access key, or a profile's name, with everything else that a shell needs. The sign-in page accepts the lines, too.
 *
 * @param {{ accessKey?: { AccessKeyId: string, SecretAccessKey: string }, profile?: string, endpoint?: string, region?: string }} props
 */
export function ShellLines({ accessKey, profile, endpoint = location.origin, region = session?.region ?? '' }) {
  const variables = {
    AWS_ENDPOINT_URL: endpoint, AWS_ENDPOINT_URL_STS: endpoint, // AWS's SDK for Go needs both
    AWS_ACCESS_KEY_ID: accessKey?.AccessKeyId, AWS_SECRET_ACCESS_KEY: accessKey?.SecretAccessKey, AWS_PROFILE: profile, AWS_REGION: region, AWS_DEFAULT_REGION: region,
  }
  const lines = Object.entries(variables).flatMap(([name, value]) => (value === undefined ? [] : `export ${name}=${quote(value)}`))
  return html`<${Command} label="Copy environment variables">${[...reset(endpoint), ...lines].join('\n')}<//>`
}
