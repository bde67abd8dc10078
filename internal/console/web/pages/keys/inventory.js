// The inventory of keys as a file. The server formats it, as for "keyward admin key list --csv".
import { address } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { FoldedCommand } from '../../kit/copy.js'
import { Dialog } from '../../kit/dialog.js'
import { download } from '../../kit/download.js'
import { CheckField } from '../../kit/fields.js'
import { Notice } from '../../kit/notice.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import * as session from '../../session.js'
import { html, useEffect, useRef, useState } from '../../vendor/preact.js'

const allAccountsAction = 'keyward:ListInstallationKeys'

/** DownloadInventory is a button that opens the dialog. */
export function DownloadInventory() {
  const [open, setOpen] = useState(false)
  return html`
    <${Button} onClick=${() => setOpen(true)}>Download inventory<//>
    ${open && html`<${InventoryDialog} onClose=${() => setOpen(false)} />`}`
}

/** InventoryDialog stays open after the download if the file is incomplete. @param {{ onClose: () => void }} props */
function InventoryDialog({ onClose }) {
  const [all, setAll] = useState(false)
  const [access, setAccess] = useState(false)
  const [state, setState] = useState(/** @type {{ busy?: boolean, error?: Error, gaps?: string[] }} */ ({}))
  const { output } = useRead(operation('keyward', 'GetCallerPermissions', { Actions: [allAccountsAction] }))
  const closed = useRef(false)
  useEffect(() => () => { closed.current = true }, [])

  const save = async (/** @type {Event} */ event) => {
    event.preventDefault()
    if (state.busy) return
    setState({ busy: true })

    try {
      const { csv, gaps } = await readInventory(all, access, () => closed.current)
      if (closed.current) return

      download(gaps.length ? 'keys-incomplete.csv' : 'keys.csv', csv)
      setState({ gaps })
      if (!gaps.length) onClose()
    } catch (error) {
      setState({ error: /** @type {Error} */ (error) })
    }
  }

  const command = `keyward admin key list${all ? ' --all' : ''}${access ? ' --access' : ''} --csv`
  return html`
    <${Dialog} title="Download inventory" onClose=${onClose}>
      <form onSubmit=${save}>
        <p>The CSV file lists the keys of all Regions, with their aliases, tags, rotation and last use.</p>
        <${CheckField} label="Include who can use and manage each key" checked=${access} onInput=${setAccess} />
        <${CheckField} label="Include all accounts" checked=${all} onInput=${setAll}
          why=${!!output?.Denied.includes(allAccountsAction) && `Requires the installation-wide permission ${allAccountsAction}.`} />
        ${!!state.gaps?.length && html`
          <${Notice} is="unknown" title="The downloaded file is incomplete">
            <ul>${state.gaps.map(gap => html`<li>${gap}</li>`)}</ul>
          <//>`}
        <${FoldedCommand}>${command}<//>
        <footer>
          <${Problem} error=${state.error} />
          <${Button} onClick=${onClose}>Cancel<//>
          <${Button} primary busy=${state.busy}>Download<//>
        </footer>
      </form>
    <//>`
}

/** @param {boolean} all @param {boolean} WithAccess @param {() => boolean} isCancelled */
async function readInventory(all, WithAccess, isCancelled) {
  const name = all ? 'ListInstallationKeys' : 'ListKeyInventory'
  const gaps = /** @type {Set<string>} */ (new Set())
  let csv = ''
  let NextToken = /** @type {string | undefined} */ (undefined)

  do {
    /** @type {AWS.InventoryPage} */
    const page = await session.call(operation('keyward', name, { AsCsv: true, WithAccess, ...(NextToken && { NextToken }) }), address.region)
    csv += page.Csv
    for (const gap of page.Gaps ?? []) gaps.add(gap.Message)
    NextToken = page.NextToken
  } while (NextToken && !isCancelled())

  return { csv, gaps: [...gaps] }
}
