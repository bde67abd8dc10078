//go:build long

// Package runbooks causes the failures in docs/testing, and repairs them by following
// docs/troubleshooting in a fresh shell, beside an older key store that must serve every request.
package runbooks

import (
	"os"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/typist"
)

const (
	docs          = "../../docs/"
	scenariosPage = docs + "testing/failure-scenarios.md"
)

func TestMain(m *testing.M) {
	code := m.Run()
	keywardtest.Cleanup()
	os.Exit(code)
}

// This drill overloads the whole installation and its repair has no commands, so it runs without a
// second key store. It also covers the prelude's default for a single key store.
func TestExhaustedSessions(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)

	reader := typist.NewReader(t, keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}}))
	reader.Prepare = "source rehearsal/env\nsource docs/runbooks/prelude.sh"
	reader.Follow(t, scenariosPage, "sessions-exhausted")
}

func TestExternalKeyStore(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)

	reader := typist.NewReader(t, nil)
	reader.Excerpts = true
	reader.Follow(t, scenariosPage, "external")
}

func TestPreludeDoesNotChooseBetweenKeyStores(t *testing.T) {
	t.Parallel()
	s := newSite(t, typist.Bash)

	selected := "selected: " + s.storeID + " " + s.adminPassword
	for keyStore, want := range map[string]string{
		"":        "Set KEY_STORE",
		"Typo":    "Set KEY_STORE",
		storeName: selected,
		s.storeID: selected,
	} {
		output := s.Shell(docs, "KEY_STORE="+keyStore+` NO_KEY=1 STORE=stale CLUSTER=stale
			if source runbooks/prelude.sh 2>&1; then
				echo "selected: $STORE $ADMIN"
			else
				test -z "${STORE-}${CLUSTER-}"
			fi`, "")
		if !strings.HasPrefix(output, want) {
			t.Errorf("with KEY_STORE=%s, the prelude printed %q, want %q", keyStore, output, want)
		}
	}
}
