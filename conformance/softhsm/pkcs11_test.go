package softhsm

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// p11Kit is the variable with the program that p11-kit's PKCS #11 library starts.
const p11Kit = "P11_KIT_SERVER_ADDRESS"

// peer is a token that programs reach through a library.
type peer struct{ library, address, pin, data string }

// newPeers starts an installation, and initialises a token of SoftHSM2.
func newPeers(t testing.TB) (keyward, softhsm peer) {
	t.Helper()
	initSoftHSM(t)
	keyward = startPeer(t, "")
	return keyward, peer{keyward.library, "|p11-kit remote " + library, softHSMPin, ""}
}

// startPeer starts an installation of a program, or of this version.
func startPeer(t testing.TB, program string) peer {
	t.Helper()
	i := keywardtest.Start(t, keywardtest.Options{Binary: program})
	const user, password = "tester", "tester-password"
	printed := i.Shell(t.TempDir(), `export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")
keyward cloudhsm-cli user create --role crypto-user --username `+user+` --password `+password+` >&2
echo "$KEYWARD_PKCS11_MODULE=$P11_KIT_SERVER_ADDRESS"`, "")
	module, address, _ := strings.Cut(strings.TrimSpace(printed), "=")
	if _, err := os.Stat(module); err != nil {
		t.Skipf("p11-kit's library is not installed: %v", err)
	}
	return peer{module, address, user + ":" + password, i.Data}
}

// ownLibrary builds keyward's PKCS #11 library beside the program, and returns its path.
func ownLibrary(t testing.TB) string {
	t.Helper()
	return filepath.Join(filepath.Dir(keywardtest.BinaryWithLibrary(t)), "libkeyward-pkcs11.so")
}

// BenchmarkPKCS11 signs in programs with 1 and 16 threads: through keyward's library, through p11-kit's, and with SoftHSM2 in the program.
func BenchmarkPKCS11(b *testing.B) {
	ours, _ := newPeers(b)
	baseline := baselineToken(b)
	b.Setenv("KEYWARD_DATA", ours.data)
	own := newToken(b, ownLibrary(b), ours.pin)
	forwarded, softhsm := ours.load(b), newToken(b, library, softHSMPin)
	for _, threads := range []int{1, callers} {
		for name, sign := range map[string]func(*token) work{"RSA-2048": (*token).signRSA, "P-256": (*token).signEC} {
			b.Run(fmt.Sprintf("%s/threads=%d", name, threads), func(b *testing.B) {
				all := []work{sign(own), sign(forwarded), sign(softhsm)}
				if baseline != nil {
					all = append(all, sign(baseline))
				}

				rates := takeTurns(b, threads, all...)
				if baseline != nil {
					b.ReportMetric(rates[0]/rates[3], "of-baseline")
				}
				b.ReportMetric(rates[0], "library/s")
				b.ReportMetric(rates[1], "p11-kit/s")
				b.ReportMetric(rates[2], "softhsm/s")
				b.ReportMetric(rates[0]/rates[1], "of-p11-kit")
				b.ReportMetric(rates[0]/rates[2], "of-softhsm")
			})
		}
	}
}

// baselineToken returns a token of the program in KEYWARD_BASELINE, or nil. The program's own library
// must be beside it, as after `make build`.
func baselineToken(b *testing.B) *token {
	program := os.Getenv("KEYWARD_BASELINE")
	if program == "" {
		return nil
	}

	p := startPeer(b, program)
	b.Setenv("KEYWARD_DATA", p.data)
	return newToken(b, filepath.Join(filepath.Dir(program), "libkeyward-pkcs11.so"), p.pin)
}

// load loads a copy of the library, because the library reads the address only once.
func (p peer) load(b *testing.B) *token {
	b.Helper()
	module := filepath.Join(b.TempDir(), "client.so")
	content, err := os.ReadFile(p.library)
	must.Do(b, err)
	must.Do(b, os.WriteFile(module, content, 0o600))
	b.Setenv(p11Kit, p.address)
	return newToken(b, module, p.pin)
}
