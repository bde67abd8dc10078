// Tables as XLSX files. Every cell is text, so that 007, 1/2 and =1+1 stay as they are.

/** Excel's limits for a sheet's rows, and for a cell's UTF-16 code units. */
const maxRows = 1_048_576
const maxCell = 32_767

/** The library would drop most of these characters, and the others reorder the text around them. */
const hidden = /(?![\t\n])[\p{Cc}\p{Cs}\p{Bidi_Control}\p{Noncharacter_Code_Point}\ufffd]/gu

/** escape returns a character in JSON's notation, such as \u001b. @param {string} character */
const escape = character =>
  character.split('').map(unit => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`).join('')

/** partsOf splits a text into cells, but never within a character. @param {string} text */
function partsOf(text) {
  const parts = []
  let rest = text.replaceAll('\r\n', '\n').replace(hidden, escape)

  while (rest.length > maxCell) {
    const end = rest.slice(0, maxCell).isWellFormed() ? maxCell : maxCell - 1
    parts.push(rest.slice(0, end))
    rest = rest.slice(end)
  }
  return [...parts, rest]
}

/** columnsOf returns the cells of each column. Texts that are too long continue in additional columns. @param {string[][]} table */
function columnsOf([names, ...rows]) {
  return names.flatMap((name, column) => {
    const texts = rows.map(row => partsOf(row[column]))
    const length = texts.reduce((most, parts) => Math.max(most, parts.length), 1)

    return Array.from({ length }, (_, n) => [n ? `${name} (part ${n + 1})` : name, ...texts.map(parts => parts[n] ?? '')])
  })
}

/** widthOf returns a column's width in characters. It fits an ARN. @param {string[]} cells */
const widthOf = cells => Math.min(cells.reduce((most, text) => Math.max(most, text.length), 0) + 2, 80)

/** spreadsheetOf returns an XLSX file. @param {string} sheet its name @param {string[][]} table the first row has the column names */
export async function spreadsheetOf(sheet, table) {
  if (table.length > maxRows) {
    throw new Error(`A spreadsheet is limited to ${maxRows.toLocaleString('en')} rows. Download the CSV file instead.`)
  }
  const { writeXlsxFile } = await import('../vendor/xlsx.js')

  const columns = columnsOf(table)
  const rows = table.map((_, row) => columns.map(cells => ({
    value: cells[row], type: String, format: '@', // it also stays text after editing
    ...(row === 0 && { fontWeight: /** @type {const} */ ('bold') }),
  })))

  const widths = columns.map(cells => ({ width: widthOf(cells) }))
  return writeXlsxFile(rows, { sheet, columns: widths, stickyRowsCount: 1 }).toBlob()
}
