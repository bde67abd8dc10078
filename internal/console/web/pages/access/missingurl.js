import { quote } from '../../command.js'
import { Command } from '../../kit/copy.js'
import { Notice } from '../../kit/notice.js'
import { html } from '../../vendor/preact.js'

/**
 * MissingUrl shows how to repair a provider that was registered without the installation's address.
 *
 * @param {{ provider: AWS.ProviderWithoutUrl }} props
 */
export const MissingUrl = ({ provider }) => html`
  <${Notice} is="atRisk" title=${`Users cannot sign in with ${provider.Name}`}>
    <p>This provider was registered without keyward's URL. An administrator must run this command with the URL that users open to reach keyward, and
      register the redirect URI that it prints with the provider.</p>
    <${Command}>${`keyward admin sign-in add --issuer ${quote(provider.Issuer)} --url ${quote(location.origin)}`}<//>
  <//>`
