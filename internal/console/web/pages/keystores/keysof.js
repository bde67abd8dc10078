// The KMS keys of a custom key store, and when they were used last.
import { operation } from '../../aws/operation.js'
import { useRead } from '../../live.js'

/** useKeysOf returns the keys of a store that the reader may see, and the newest use of any of them. partial is set if keys are hidden. @param {string} store */
export function useKeysOf(store) {
  const { output, error } = useRead(operation('keyward', 'FindKeys', { CustomKeyStoreId: store, MaxResults: 5000 }))
  const keys = output?.Keys
  const [lastUse] = (keys ?? []).flatMap(key => key.LastUse ?? []).toSorted((a, b) => Number(b.Time) - Number(a.Time))
  return { keys, lastUse, partial: !!output?.Hidden, error }
}
