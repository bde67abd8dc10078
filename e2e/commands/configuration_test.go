//go:build long

package commands

import (
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

// startAndStop defines a shell function that runs keyward until it is ready, and prints its log.
const startAndStop = `umask 077
	up() {
		coproc { exec keyward up --empty --listen 127.0.0.1:0 "$@" 2>log; }
		local pid=$COPROC_PID
		read -r <&"${COPROC[0]}" || { cat log >&2; false; }
		kill $pid; wait $pid; cat log
	}
	`

// stoppedInstallation returns an installation, and a function that runs scripts with its env file.
func stoppedInstallation(t *testing.T) (*keywardtest.Installation, func(script string) string) {
	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	i.Stop()
	return i, func(script string) string { return i.Shell(dir, startAndStop+script, "") }
}

func TestCommandLineSealBeatsTheFile(t *testing.T) {
	t.Parallel()
	_, run := stoppedInstallation(t)

	run(`echo 'a long passphrase' >phrase; echo 'seal-passphrase-file: phrase' >seal.yaml`)
	keywardtest.WantTexts(t, run(`up --data new --config seal.yaml --seal-key typed.key`),
		`seal="1 (key file)"`, "/typed.key", "/new/keyward.db")

	run(`up --data old --config seal.yaml`)
	log := run(`up --data old --config seal.yaml --seal-key typed.key`)
	keywardtest.WantTexts(t, log, `seal="1 (passphrase)"`, "both --seal-key and seal-passphrase-file")
	keywardtest.WantTexts(t, run(`fails keyward up --check --data old --seal-key typed.key 2>&1`), "does not open")
}

func TestConfigFileDoesNotSeedAnotherInstallation(t *testing.T) {
	t.Parallel()
	i, run := stoppedInstallation(t)

	run(`echo 'keys: [{aliases: [alias/test]}]' >seed.yaml
			printf 'data: test-data\nseed: seed.yaml\n' >test.yaml
			printf 'data: test-data\ndev: true\n' >dev.yaml
			fails keyward up --config dev.yaml --check`)
	for range 2 {
		keywardtest.WantTexts(t, run(`up --config test.yaml`), "seed (test.yaml:2) is ignored")

		// A container's KEYWARD_DATA may always have overridden the file.
		if log := run(`KEYWARD_DATA=volume up --config test.yaml`); strings.Contains(log, "never seeded") {
			t.Errorf("the file's own installation lost its settings:\n%s", log)
		}
	}

	i.Up()
	if listed, err := i.KMS().ListKeys(t.Context(), nil); err != nil || len(listed.Keys) > 0 {
		t.Errorf("the real installation was seeded: %v, %v", listed, err)
	}
}
