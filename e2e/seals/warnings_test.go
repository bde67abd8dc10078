//go:build long

package seals

import (
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

func TestWeakPassphraseWarnings(t *testing.T) {
	t.Parallel()
	const warning = "the passphrase is short or repetitive"
	const variable = "KEYWARD_SEAL_PASSPHRASE=password1234"

	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}, Env: []string{variable}})
	keywardtest.WantTexts(t, i.Log(), warning)

	s := sealShell{i, t, t.TempDir()}
	s.says("echo password5678 >weak; echo 5d1c0e7a9b3f2c41e88a07d6b2f9134c >strong")
	s.says(variable+" keyward admin backup --to file.kwb --passphrase-file weak", warning, "status 0")
	s.says("keyward admin restore file.kwb --data copy --seal-passphrase-file weak", warning, "status 0")

	const add = variable + " keyward admin seal add --new-seal-passphrase-file "
	s.says(add+"weak", warning, "status 0")
	if out := s.says(add+"strong", "status 0"); strings.Contains(out, warning) {
		t.Errorf("a random passphrase causes a warning: %s", out)
	}
}

func TestFIPSOnlyModeIsExplained(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	i.Stop()
	s := sealShell{i, t, t.TempDir()}

	for _, command := range []string{"up --data new", `up --data "$KEYWARD_DATA"`, "admin seal list"} {
		s.says("GODEBUG=fips140=only keyward "+command, "set GODEBUG=fips140=on instead", "status 1")
	}
	s.says("GODEBUG=fips140=on keyward admin seal list", "status 0")
}
