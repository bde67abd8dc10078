import { address } from '../../address.js'
import { quote } from '../../command.js'
import { Command } from '../../kit/copy.js'
import * as session from '../../session.js'
import { html } from '../../vendor/preact.js'

/**
 * Procedure shows a `keyward key-store` command. It names the Region if that is not the shell's.
 *
 * @param {{ args: string[] }} props
 */
export function Procedure({ args }) {
  const words = ['keyward', 'key-store', ...args.map(quote)]
  if (address.region !== session.session?.region) words.unshift(`AWS_REGION=${quote(address.region)}`)
  return html`<${Command}>${words.join(' ')}<//>`
}
