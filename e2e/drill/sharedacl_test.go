//go:build long

package drill

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestSharedNetworkACL starts drills on an installation with a second key store in the same VPC.
func TestSharedNetworkACL(t *testing.T) {
	t.Parallel()
	seed := filepath.Join(t.TempDir(), "seed.yaml")
	if err := os.WriteFile(seed, []byte("keyStores: [{name: ExampleKeyStore}, {name: Payments}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := start(t, "--seed", seed)

	if _, stderr, status := s.drill("start", "disconnected"); status != 0 || strings.Contains(stderr, "Payments") {
		t.Errorf("want no warning, got status %d:\n%s", status, stderr)
	}
	s.must("stop")

	if _, stderr, status := s.drill("start", "acl-answers"); status != 0 || !strings.Contains(stderr, "ACL: Payments\n") {
		t.Errorf("want a warning about Payments only, got status %d:\n%s", status, stderr)
	}
}
