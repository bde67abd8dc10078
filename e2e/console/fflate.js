// `make console-vendor` bundles this module to internal/console/web/vendor/fflate.js.
export { zipSync } from 'fflate'
