/** download lets the browser save a file. @param {string} name @param {BlobPart} contents */
export function download(name, contents) {
  const link = document.createElement('a')
  link.href = URL.createObjectURL(new Blob([contents]))
  link.download = name
  link.click()
  URL.revokeObjectURL(link.href)
}
