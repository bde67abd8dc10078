// The inventory of keys as a file. The server selects the columns, as for "keyward admin key list --csv".
import { address } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { FoldedCommand } from '../../kit/copy.js'
import { Dialog } from '../../kit/dialog.js'
import { download } from '../../kit/download.js'
import { CheckField } from '../../kit/fields.js'
import { Notice } from '../../kit/notice.js'
import { spreadsheetOf } from '../../kit/spreadsheet.js'
import { useRead } from '../../live.js'
import { Problem } from '../../problem.js'
import * as session from '../../session.js'
import { html, useEffect, useRef, useState } from '../../vendor/preact.js'
import { Choices } from './choices.js'

const allAccountsAction = 'keyward:ListInstallationKeys'

const formats = [
  { value: 'xlsx', text: 'Spreadsheet (XLSX)', hint: 'For Excel and LibreOffice.' },
  { value: 'csv', text: 'CSV', hint: 'For programs. Spreadsheets change values such as 007 when they open it.' },
]

/** InventoryDialog stays open after the download if the file is incomplete. @param {{ onClose: () => void }} props */
export function InventoryDialog({ onClose }) {
  const [format, setFormat] = useState('xlsx')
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
      const input = { WithAccess: access, ...(format === 'csv' ? { AsCsv: true } : { AsRows: true }) }
      const pages = await readInventory(all, input, () => closed.current)
      if (closed.current) return

      const gaps = [...new Set(pages.flatMap(page => page.Gaps ?? []).map(gap => gap.Message))]
      const contents = format === 'csv' ? pages.map(page => page.Csv).join('') : await xlsxOf(pages)
      download(`${gaps.length ? 'keys-incomplete' : 'keys'}.${format}`, contents)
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
        <p>The file lists the keys of all Regions, with their aliases, tags, rotation and last use.</p>
        <${Choices} legend="Format" value=${format} onInput=${setFormat} options=${formats} />
        <${CheckField} label="Include who can use and manage each key" checked=${access} onInput=${setAccess} />
        <${CheckField} label="Include all accounts" checked=${all} onInput=${setAll}
          why=${!!output?.Denied.includes(allAccountsAction) && `Requires the installation-wide permission ${allAccountsAction}.`} />
        ${!!state.gaps?.length && html`
          <${Notice} is="unknown" title="The downloaded file is incomplete">
            <ul>${state.gaps.map(gap => html`<li>${gap}</li>`)}</ul>
          <//>`}
        ${format === 'csv' && html`<${FoldedCommand}>${command}<//>`}
        <footer>
          <${Problem} error=${state.error} />
          <${Button} onClick=${onClose}>Cancel<//>
          <${Button} primary busy=${state.busy}>Download<//>
        </footer>
      </form>
    <//>`
}

/** @param {boolean} all @param {AWS.InventoryRequest} input @param {() => boolean} isCancelled */
async function readInventory(all, input, isCancelled) {
  const name = all ? 'ListInstallationKeys' : 'ListKeyInventory'
  const pages = /** @type {AWS.InventoryPage[]} */ ([])

  do {
    const NextToken = pages.at(-1)?.NextToken
    pages.push(await session.call(operation('keyward', name, { ...input, ...(NextToken && { NextToken }) }), address.region))
  } while (pages.at(-1)?.NextToken && !isCancelled())

  return pages
}

/** @param {AWS.InventoryPage[]} pages */
function xlsxOf(pages) {
  // During a rolling upgrade, a node of the last release ignores AsRows.
  if (pages.some(page => !page.Rows)) {
    throw new Error('A node that has not been upgraded cannot create the spreadsheet. Try again, or choose CSV.')
  }
  return spreadsheetOf('Keys', pages.flatMap(page => page.Rows ?? []))
}
