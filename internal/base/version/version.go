// Package version names the release that this source is, or will be, released as.
package version

// Release is also the first heading of CHANGELOG.md.
const Release = "0.12.0"
