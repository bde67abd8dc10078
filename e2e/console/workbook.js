// Reads the XLSX files that the console writes.
import assert from 'node:assert/strict'
import { strFromU8, unzipSync } from 'fflate'

/**
 * cellsOf returns the rows of a file's sheet. It fails for cells that are not text, such as numbers and formulas.
 *
 * @param {import('playwright-core').Page} page has an XML parser @param {Uint8Array} file
 */
export async function cellsOf(page, file) {
  const parts = unzipSync(file)
  const texts = ['xl/sharedStrings.xml', 'xl/worksheets/sheet1.xml'].map(name => strFromU8(parts[name]))

  const blank = await page.context().newPage() // the console's pages may not parse untrusted XML
  const { rows, others } = await blank.evaluate(texts => {
    const [shared, sheet] = texts.map(text => new DOMParser().parseFromString(text, 'application/xml'))
    const strings = [...shared.querySelectorAll('si')].map(item => item.textContent)
    const textOf = (/** @type {Element} */ cell) => (cell.textContent ? strings[Number(cell.textContent)] : '')

    return {
      rows: [...sheet.querySelectorAll('row')].map(row => [...row.children].map(textOf)),
      others: [shared, sheet].flatMap(part => [...part.querySelectorAll('parsererror, f, c:not([t=s]) > v')]).length,
    }
  }, texts)
  await blank.close()

  assert.equal(others, 0, 'cells that are not text')
  return rows
}
