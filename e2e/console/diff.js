// `make console-vendor` bundles this module to internal/console/web/vendor/diff.js.
export { structuredPatch } from 'diff'
