package rootkey

// iterations is the PBKDF2 iteration count for new files. Sealer.Kind includes it, so a later version can detect files
// with another count.
var iterations = 600_000

// UseQuickPassphrases makes passphrases cheap to hash, for tests that make hundreds of backups. It
// must be called before Passphrase. Releases do not contain this function, and reject such seals.
func UseQuickPassphrases() { iterations = 1_000 }
