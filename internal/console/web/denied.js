// What the reader may not do at all. One call serves the navigation, and the pages that would otherwise make denied calls.
import { operation } from './aws/operation.js'
import { useRead } from './live.js'
import { navigation } from './pages.js'
import * as session from './session.js'

/** The actions that are checked, besides those of the navigation. */
const others = /** @type {const} */ (['kms:ListKeys', 'keyward:DescribeInstallation', 'keyward:OpenAccountSession'])

/** useDenied returns the denied actions once they are known, and keyward's version. If keyward does not say, nothing is denied. */
export function useDenied() {
  const Actions = [...new Set(navigation.flatMap(({ items }) => items.flatMap(({ needs }) => needs ?? []))), ...others]
  const { output, error } = useRead(operation('keyward', 'GetCallerPermissions', { Actions }), session.session?.region)
  return { denied: output?.Denied ?? (error && []), version: output?.Version }
}

/** useMay reports whether an action is worth trying. It is false until that is known. @param {typeof others[number]} action */
export function useMay(action) {
  const { denied } = useDenied()
  return !!denied && !denied.includes(action)
}
