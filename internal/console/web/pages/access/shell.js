import { session } from '../../session.js'
import { quote } from '../../command.js'
import { Command } from '../../kit/copy.js'
import { html } from '../../vendor/preact.js'

/** isLocal reports whether only this machine can reach an address. @param {string} url */
export const isLocal = url => /^https?:\/\/(localhost|127\.|\[::1\])/.test(url)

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
  return html`<${Command} label="Copy environment variables">${lines.join('\n')}<//>`
}
