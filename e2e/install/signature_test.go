//go:build long

package install

import (
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/shell"
)

// TestSignature follows docs/getting-started/install.md: it signs a release with a key in keyward, and verifies it with the public key alone.
func TestSignature(t *testing.T) {
	if _, err := exec.LookPath("cosign"); err != nil {
		t.Skip("cosign is not installed; make long-tests installs it")
	}
	if status := text(t, artefact(t, "STATUS.txt")); !strings.Contains(status, "UNSIGNED") {
		t.Errorf("without a key: %s", status)
	}
	i := keywardtest.Start(t, keywardtest.Options{Binary: filepath.Join(unpackArchive(t), "keyward"), Args: []string{"--empty"}})
	// Requests for other machines end here. Those for this one use no proxy.
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("a program tried to reach %s", r.Host)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer proxy.Close()
	clone, keys := cloneSource(t), t.TempDir()
	local := "unset no_proxy NO_PROXY; export HTTPS_PROXY=" + proxy.URL + " HTTP_PROXY=" + proxy.URL + " TUF_ROOT=" + keys + "/tuf VULNDB=off\n"
	i.Shell(keys, local+"cosign generate-key-pair --kms awskms:///alias/release-signing", "")
	sign := exec.Command("bash", "-c", shell.Prelude+local+typed(t, "sign")) // a build can take longer than Shell waits
	sign.Dir, sign.Env = clone, append(i.Env(), "MAKEFLAGS=TARGETS="+runtime.GOOS+"/"+runtime.GOARCH)
	if printed := run(t, sign); !strings.Contains(printed, "SHA256SUMS is signed") {
		t.Errorf("make release printed:\n%s", printed)
	}
	i.Stop()

	verify := func(change string) (string, error) {
		// Without -e, as in a terminal.
		bash := exec.Command("bash", "-c", local+`cp "$1"/dist/release/* "$2"/cosign.pub . || exit; `+change+"\n"+typed(t, "verify"), "verify", clone, keys)
		bash.Dir = t.TempDir()
		out, err := bash.CombinedOutput()
		return string(out), err
	}
	if out, err := verify("rm *.tar"); err != nil || !strings.Contains(out, "Verified OK") || !strings.Contains(out, ".cdx.json: OK") {
		t.Errorf("verifying some of the files: %v\n%s", err, out)
	}
	for change, want := range map[string]string{
		"echo >>$(ls *.deb)":                                       ".deb: FAILED",
		"echo >>$(ls *.deb); sha256sum *.deb >SHA256SUMS":          "signature",
		"rm cosign.pub; COSIGN_PASSWORD= cosign generate-key-pair": "signature",
	} {
		if out, err := verify(change); err == nil || !strings.Contains(out, want) {
			t.Errorf("after %s: %v\n%s", change, err, out)
		}
	}
}
