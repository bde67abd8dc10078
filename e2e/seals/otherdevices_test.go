//go:build long

package seals

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/tpmtest"
)

// TestSealInTPM2PKCS11 uses an RSA key through tpm2-pkcs11, which shares no code with SoftHSM2.
func TestSealInTPM2PKCS11(t *testing.T) {
	t.Parallel()
	libraries, _ := filepath.Glob("/usr/lib/*/pkcs11/libtpm2_pkcs11.so") // the pattern is valid
	if _, err := exec.LookPath("pkcs11-tool"); err != nil || len(libraries) == 0 {
		t.Skip("tpm2-pkcs11 is not installed: apt-get install libtpm2-pkcs11-1 opensc")
	}
	m := tpmtest.Start(t)
	env := []string{"TPM2_PKCS11_STORE=" + t.TempDir(), "TPM2_PKCS11_TCTI=swtpm:path=" + m.Socket, "TPM2_PKCS11_BACKEND=esysdb"}
	sealWith(t, libraries[0], env, `tool() { pkcs11-tool --module "$LIBRARY" --so-pin 12345678 "$@"; }
tool --init-token --slot-index 0 --label prod
tool --token-label prod --login --init-pin --pin my-secret-pin
pkcs11-tool --module "$LIBRARY" --token-label prod --login --pin my-secret-pin --keypairgen --key-type rsa:2048 --usage-decrypt --label keyward`,
		"keyward: RSA-2048, not extractable\n✓ scheme    RSA-OAEP with SHA-256\n")
}

// TestSealInNSS uses an AES key in the software token of NSS, which returns wrong numbers into buffers that are too large.
func TestSealInNSS(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("certutil"); err != nil {
		t.Skip("NSS is not installed: apt-get install libnss3-tools")
	}
	source, err := filepath.Abs("testdata/nss.c")
	if err != nil {
		t.Fatal(err)
	}
	sealWith(t, filepath.Join(t.TempDir(), "nss.so"), nil, `certutil -N -d sql:. -f pin
gcc -shared -fPIC -DNSS_DIR="\"$PWD\"" -o "$LIBRARY" '`+source+`' -ldl`,
		"keyward: AES-256, not extractable, newly created\n✓ scheme    AES-GCM\n")
}

// sealWith makes the key "keyward" of a library's token "prod" the only seal of an installation, and restarts that. The script prepare creates the
// token, and want is a part of the output of keyward device check.
func sealWith(t *testing.T, library string, env []string, prepare, want string) {
	t.Helper()
	binary, dir := keywardtest.BinaryWithDevice(t), t.TempDir()
	uri := "pkcs11:token=prod;object=keyward?module-path=" + library + "&pin-source=" + filepath.Join(dir, "pin")
	i := keywardtest.Start(t, keywardtest.Options{Binary: binary, Args: []string{"--empty"}})
	sealed := apitest.EncryptText(t, i, apitest.CreateKey(t, i))
	out := i.Shell(dir, "export "+strings.Join(env, " ")+" LIBRARY="+library+" HSM='"+uri+`'
umask 077; echo my-secret-pin >pin; echo wrong-pin >pin.wrong
`+prepare+`
keyward device check "$HSM" --create-key
keyward device check "$HSM.wrong" || echo status $?
keyward admin seal add --new-seal "$HSM"
keyward admin seal remove 1 --seal "$HSM" --yes`, "")
	if !strings.Contains(out, want) || !strings.Contains(out, "status 77") {
		t.Errorf("want %q, and status 77 for a wrong PIN:\n%s", want, out)
	}
	i.Stop()
	apitest.CheckDecrypts(t, keywardtest.Start(t, keywardtest.Options{Binary: binary, Data: i.Data, Args: []string{"--empty", "--seal", uri}, Env: env}), sealed)
}
