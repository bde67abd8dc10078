// The dialogs of repair steps. Their scripts load when they open.
import { later } from '../../later.js'

/** RestoreMaterial is the dialog of a step that restores key material. */
export const RestoreMaterial = later(async () => (await import('./restore.js')).RestoreDialog)

/** UpdatePassword is the dialog for a key store that needs only its password. */
export const UpdatePassword = later(async () => (await import('./password.js')).PasswordDialog)
