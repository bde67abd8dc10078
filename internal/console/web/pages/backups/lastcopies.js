import { address, hrefIn } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Notice } from '../../kit/notice.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import { html } from '../../vendor/preact.js'
import { keysText } from '../keys/dialogs.js'

const maxLinks = 10

/** LastCopies names the KMS keys whose key material would be lost together with some backups. @param {{ backups: AWS.Backup[] }} props */
export function LastCopies({ backups }) {
  const BackupIds = backups.map(backup => backup.BackupId)
  const { output, error } = useRead(BackupIds.length > 0 && operation('keyward', 'FindLastCopies', { BackupIds }))
  if (error) return html`<${Notice} is="unknown" title="Could not check for the last copies of KMS keys"><${Problem} error=${error} /><//>`

  const keys = output?.Keys ?? []
  if (!keys.length) return null

  const these = backups.length === 1 ? BackupIds[0] : `these ${backups.length} backups`
  return html`
    <${Notice} is="broken" title=${`The last copy of ${keysText(keys.map(key => key.KeyId))} is in ${these}`}>
      <ul class="keynames">
        ${keys.slice(0, maxLinks).map(({ KeyId, Region, Alias }) => html`
          <li><a href=${hrefIn(Region, 'keys', KeyId)}>${Alias || KeyId}</a>${Region !== address.region && ` in ${Region}`}</li>`)}
        ${keys.length > maxLinks && html`<li>and ${keys.length - maxLinks} more</li>`}
      </ul>
      <p>No active HSM and no other cluster backup has this key material. Without it, the encrypted data cannot be decrypted.</p>
    <//>`
}
