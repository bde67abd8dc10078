//go:build long

package commands

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

// followCloudHSMGuide types the set-up of a cluster as in AWS's guide, testdata/cloudhsm-guide.sh. The tools are below /opt, which is
// empty and private to the script.
func followCloudHSMGuide(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	if out, err := exec.Command("unshare", "-rm", "mount", "-t", "tmpfs", "none", "/opt").CombinedOutput(); err != nil {
		t.Skipf("the commands of AWS's guide were not tried, because /opt cannot be replaced: %v %s", err, out)
	}
	guide, err := filepath.Abs(filepath.Join("testdata", "cloudhsm-guide.sh"))
	if err != nil {
		t.Fatal(err)
	}
	// Without a terminal, openssl reads pass phrases from its standard input.
	printed := i.Shell(t.TempDir(), "setsid -w unshare -rm bash -eu -o pipefail -c 'mount -t tmpfs none /opt && source "+guide+"'", "")
	for _, want := range []string{
		"_HsmCertificate.crt: OK", "_HsmCertificate.crt: OK", "unactivated-admin", "Cluster activation successful", `"role": "admin"`, "ACTIVE\nACTIVE\n",
		"Verified OK", "Verified OK", // signatures of the HSM, and of KMS with a key that came from the HSM
	} {
		_, rest, found := strings.Cut(printed, want)
		if !found {
			t.Fatalf("the output lacks %q:\n%s", want, printed)
		}
		printed = rest
	}
}
