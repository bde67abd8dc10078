// Package p11test finds the programs that tests of PKCS #11 need.
package p11test

import (
	"os"
	"os/exec"
	"testing"

	"keyward/internal/installation"
)

// NeedPrograms skips the test if a program of Debian 12 is missing.
func NeedPrograms(t *testing.T) {
	t.Helper()
	const install = "apt-get install nginx-light libengine-pkcs11-openssl p11-kit-modules opensc"
	for _, tool := range []string{"nginx", "pkcs11-tool"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed: %s", tool, install)
		}
	}
	if _, err := os.Stat(installation.P11KitModule()); err != nil {
		t.Skipf("p11-kit's client is not installed: %s", install)
	}
	if out, err := exec.Command("openssl", "engine", "pkcs11").CombinedOutput(); err != nil {
		t.Skipf("OpenSSL's engine is not installed: %s\n%s", install, out)
	}
}
