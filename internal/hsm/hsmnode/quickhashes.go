//go:build quickhashes

package hsmnode

// hashIterations is for the installations of tests, which make thousands of hashes. Releases have no build tags.
var hashIterations = quickIterations
