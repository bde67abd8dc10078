// `make console-vendor` bundles this module to internal/console/web/vendor/xlsx.js.
// The library's other entry points start workers, which the Content-Security-Policy does not allow.
export { default as writeXlsxFile } from 'write-excel-file/universal-single-thread'
