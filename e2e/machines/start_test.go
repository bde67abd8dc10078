//go:build long

package machines

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/typist"
	"keyward/internal/storage/postgrestest"
)

// TestGettingStarted starts three machines at once on an empty database, and types docs/hsms/create-key-store.md. Each request goes to another node.
func TestGettingStarted(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	all := keywardtest.Balance(t, keywardtest.Nodes(t, postgrestest.Database(t, ""), 3, keywardtest.Options{Machines: t.TempDir(), Race: true}))
	var zones []string
	all.Await("three machines", func() bool {
		zones = regexp.MustCompile(`\w +ready`).FindAllString(all.Shell(t.TempDir(), "keyward admin hsm-hosts", ""), -1)
		return len(zones) == 3
	})
	if slices.Sort(zones); len(slices.Compact(zones)) != 3 {
		t.Errorf("machines share a zone: %q", zones)
	}
	env := all.Shell(t.TempDir(), "export -p | grep AWS_", "") // instead of the page's first step
	if err := os.WriteFile(filepath.Join(all.Data, "env"), []byte(env+"export HOME=$PWD\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := typist.NewReader(t, all)
	r.Excerpts = true
	r.Follow(t, "../../docs/hsms/create-key-store.md", "getting-started")
	if strings.Contains(all.Log(), "level=ERROR") {
		t.Errorf("a first day with errors:\n%s", all.Log())
	}
}
