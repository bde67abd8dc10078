//go:build !quickpassphrases

package rootkey

// iterations is the PBKDF2 iteration count for new files. Sealer.Kind includes it, so a later version can detect files
// with another count.
const iterations = 600_000
