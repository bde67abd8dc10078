//go:build long

package acme

import (
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/acmetest"
)

// TestReplacementWithoutCA replaces the secrets while the CA is down. The work goes on after kill -9, with a CA that has lost the old keys.
// e2e/rotation has a CA that works.
func TestReplacementWithoutCA(t *testing.T) {
	t.Parallel()
	ca := acmetest.Start(t, acmetest.Options{})
	i := keywardtest.Start(t, keywardtest.Options{Args: append(ca.Flags("localhost"), "--empty", "--listen", ca.Checked)})
	old := awaitCertificate(i, ca, "localhost")
	ca.Stop()
	out := i.Shell(t.TempDir(), "fails keyward admin replace-secrets --without-rotation 2>&1", "")
	if !strings.Contains(out, "not replaced yet; keyward keeps trying, and logs the result: the CA cannot be reached") || strings.Contains(out, "replaced the ACME") {
		t.Errorf("%s", out)
	}
	if !withoutName(t, i).Equal(old) {
		t.Error("the old certificate is not served meanwhile")
	}
	i.Kill()
	ca.Install()
	i.Up()
	awaitCertificate(i, ca, "localhost")
	awaitLog(i, "(?s)refuses to end.*deactivating the old account.*refuses to end.*revoking the old certificate")
}
