import { Status } from '../../kit/status.js'
import { html } from '../../vendor/preact.js'

/** isDenial reports whether an error code means that the caller lacked a permission. @param {string} code */
export const isDenial = code => /AccessDenied|UnauthorizedOperation/.test(code)

/** Outcome marks a call that did not succeed. The error of a dry run means that it would have. @param {{ code: string | undefined }} props */
export function Outcome({ code }) {
  if (!code) return
  if (code.includes('DryRunOperation')) return html`<span class="outcome"><${Status} is="cutOff">Dry run<//></span>`
  return html`<span class="outcome refused" title=${code}><${Status} is="broken">${isDenial(code) ? 'Denied' : 'Failed'}<//> ${code}</span>`
}
