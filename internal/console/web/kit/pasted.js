// Texts as people paste and save them. Web pages, editors and JSON add invisible or unintended characters.

/** plain returns a text with ordinary spaces and line ends, and without byte order marks. @param {string} text */
export const plain = text => text.replace(/\ufeff/g, '').replace(/\r\n?/g, '\n').replace(/[\u00a0\u2007\u202f]/g, ' ')

/** bare returns an id or name without invisible characters, and without the spaces, quotation marks and commas around it. @param {string} text */
export const bare = text => plain(text).replace(/(?!\s)[\p{Cc}\p{Cf}]/gu, '').replace(/^[\s"'`“”„‘’«»,;]+|[\s"'`“”„‘’«»,;]+$/g, '')

/** decode returns the text of a file. Windows also saves texts as UTF-16. @param {Uint8Array} bytes */
export function decode(bytes) {
  const mark = bytes[0] << 8 | bytes[1]
  return new TextDecoder(mark === 0xfffe ? 'utf-16le' : mark === 0xfeff ? 'utf-16be' : 'utf-8').decode(bytes) // without the byte order mark
}
