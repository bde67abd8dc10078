//go:build quickpassphrases

package rootkey

// iterations is for tests that make hundreds of backups. Releases have no build tags, and reject
// these seals, because Sealer.Kind includes the count.
const iterations = 1_000
