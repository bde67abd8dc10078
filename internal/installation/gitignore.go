package installation

import (
	"path/filepath"
	"slices"

	"keyward/internal/base/gitignore"
)

// These patterns match everything that keyward creates in its directories. The packages above this
// one create the names that have no constant here.
var (
	// HSMNames are in a node's directory for HSMs.
	HSMNames = []string{
		LockFile, KnownSealsFile, "host", "hsms", "hsm-addresses.json", "hsm-roots", "manufacturer", "scratch",
	}
	// EndpointNames are in a node's endpoint directory.
	EndpointNames = []string{NodeEnvFile, NodeServedFile, "endpoint.crt"}

	dataNames = slices.Concat(HSMNames, EndpointNames, []string{
		SQLiteFile + "*", URLFile, RootKeyFile + "*", SealKeyFile, reserveFile, socketFile,
		EnvFile, EnvFile + "-[0-9]*", ServedFile, EventsDir, "events.db*", TrailDir, TrailDir + ".restoring",
		BackupDir, "backups", "drill", "seeded", "hsm-audit", "ExampleKeyStore", "key-stores", "cloudhsm-cli",
		RestoringFile, "restored-from", "restored-without", "replaced-*", "moved-to-nodes",
	})
)

// HideFromGit makes Git ignore keyward's files in a data directory, including those of the seal.
func (d Dir) HideFromGit(seal SealConfig) error {
	var seals []string
	for _, file := range []string{seal.SealKey, seal.SealPassphraseFile} {
		if file != "" && filepath.Dir(absolute(file)) == absolute(string(d)) {
			seals = append(seals, gitignore.Literal(filepath.Base(file)))
		}
	}
	return gitignore.Directory(string(d), append(seals, dataNames...)...)
}
