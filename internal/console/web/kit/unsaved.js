// What readers entered and would lose if they left.
import { useLayoutEffect } from '../vendor/preact.js'

/** @type {Set<object>} */
const forms = new Set()

/** useUnsaved makes mayLeave ask while changed is true. @param {boolean} changed */
export function useUnsaved(changed) {
  useLayoutEffect(() => { // the next key may be Escape
    if (!changed) return
    const form = {}
    forms.add(form)
    return () => { forms.delete(form) }
  }, [changed])
}

/** mayLeave reports whether nothing would be lost, or the reader accepts that. */
export const mayLeave = () => forms.size === 0 || confirm('Leave this form? Your unsaved changes will be lost.')

addEventListener('beforeunload', event => { if (forms.size) event.preventDefault() })
