//go:build long

package pkcs11

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

var samplesDir = flag.String("aws-samples", "", "the directory of a clone of github.com/aws-samples/aws-cloudhsm-pkcs11-examples")

// Patterns of what several samples print.
const (
	decrypted = `Decrypted ciphertext: plaintext payload to encrypt`
	unwrapped = `Wrapped [kK]ey: [0-9A-F]{80,}\nUnwrapped bytes as object [1-9]`
	verified  = `(?s)Verification successful.*Verification successful`
	agreed    = `Key Derivation successful`
)

var digested = fmt.Sprintf("Digest: %X", sha256.Sum256([]byte("Message requiring a digest")))

// samples has the pattern of each program's output. Some programs end with the status 0 after a failure.
var samples = map[string]string{
	"aes_cbc": decrypted, "aes_ctr": decrypted, "aes_gcm": decrypted, "aes_ecb": `Decrypted ciphertext: Data must be a 16 byte multiple\.`,
	"aes_wrapping": unwrapped, "aes_no_padding_wrapping": unwrapped, "aes_zero_padding_wrapping": unwrapped, "aes_gcm_wrapping": unwrapped,
	"sign": verified, "multi_part_sign": verified, "digest": digested, "multi_part_digest": digested, "ecdh": agreed, "ecdh_with_kdf": agreed,

	"rsa_wrapping":         `(?s)` + unwrapped + `.*RSA AES wrap.*` + unwrapped,
	"wrap_with_template":   `Successfully failed to wrap.*\nSuccessfully succeeded to wrap`,
	"unwrap_with_template": `(?s)invalid template with rv: 209\n.*Unwrap passed`, // CKR_TEMPLATE_INCONSISTENT
	"hmac_kdf":             `Derived AES key of size 32 bytes`,
	"aes_generate":         `AES key generated`,
	"ec_generate":          `prime256v1 key generated.*\nsecp384r1 key generated`,
	"rsa_generate":         `RSA key generated`,
	"generate_random":      `Random data generated: [0-9A-Fa-f]{16}`,
	"find_objects":         `(?s)Found label1.*Found label2.*Found 1 public key with modulus`,
	"certificate_storage":  `(?s)Found [1-9] certificates.*by subject.*Found [1-9] certificates.*deleted successfully`,
	"mechanism_info":       `Mechanism: CKM_CLOUDHSM_AES_GCM\n`,
	"login_state":          `(?s)expect all open sessions on the slot to be logged out.*session3: Connected to cluster: Not logged in`,
	"session_keys":         `because the key handle was invalid after session 1 was closed`,
	"attributes_cmd":       `CKA_LABEL:\n +0x 74 72 75 73 74 65 64 \n`, // trusted
	"destroy_cmd":          `^$`,
}

// failingSamples are explained in docs/reference/pkcs11-library.md.
var failingSamples = map[string]bool{"des_ecb": true, "tdes_generate": true, "aes_cmac_kdf": true}

// prepareSamples compiles the common code, and generates the keys that the programs get as arguments.
const prepareSamples = `
$CC -c "$SAMPLES"/src/{common/*,attributes/attributes,destroy/destroy}.c
for label in trusted doomed; do
  keyward cloudhsm-cli key generate-symmetric aes --key-length-bytes 32 --label $label --attributes wrap=true unwrap=true extractable=false |
    grep -o '0x[0-9a-f]\{16\}' >$label
done
PYTHONPATH=$TESTDATA python3 -B - <<END
from cryptoki import *
call("SetAttributeValue", log_in(), $(cat trusted), *template({UNWRAP_TEMPLATE: value(EXTRACTABLE, b"\1")}))
END
as_admin key set-attribute --filter attr.label=trusted --name trusted --value true
`

// TestAWSSamples compiles and runs AWS's sample programs for PKCS #11.
func TestAWSSamples(t *testing.T) {
	if *samplesDir == "" {
		t.Skip("needs the samples' source: -args -aws-samples=DIR (e2e/pkcs11/README.md)")
	}
	t.Parallel()
	u := newCryptoUser(t, keywardtest.Start(t, keywardtest.Options{Binary: keywardtest.BinaryWithLibrary(t)}))
	u.prelude += `SAMPLES='` + *samplesDir + `'
CC="cc -w -std=c99 -fno-signed-char -I$TESTDATA -I$SAMPLES/include/pkcs11/v2.40 -I$SAMPLES/src/common"
`
	u.run(t, prepareSamples)
	lists, err := filepath.Glob(filepath.Join(*samplesDir, "src/*/CMakeLists.txt"))
	more, _ := filepath.Glob(filepath.Join(*samplesDir, "src/*/*/CMakeLists.txt")) // the pattern is valid if the first one is
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, list := range append(lists, more...) {
		text, err := os.ReadFile(list)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`add_executable\((\w+) (.*)\)`).FindAllStringSubmatch(string(text), -1) {
			found++
			t.Run(m[1], func(t *testing.T) { runSample(t, u, filepath.Dir(list), m[1], m[2]) })
		}
	}
	if want := len(samples) + len(failingSamples); found != want {
		t.Errorf("found %d programs instead of %d", found, want)
	}
	if left := u.run(t, "keyward cloudhsm-cli key list"); strings.Contains(left, "doomed") {
		t.Error("destroy_cmd did not delete its key")
	}
}

func runSample(t *testing.T, u cryptoUser, dir, name, sources string) {
	object := "trusted"
	if name == "destroy_cmd" {
		object = "doomed"
	}
	printed := u.run(t, fmt.Sprintf(`(here=$PWD; cd '%s'; $CC %s "$here"/*.o -ldl -lcrypto -o "$here/sample") 2>&1 &&
./sample --library "$KEYWARD_PKCS11_MODULE" --pin "$CLOUDHSM_PIN" --wp_key trusted --object-id "$(cat %s)" 2>messages || { echo "status $?"; cat messages; }`,
		dir, sources, object))
	failed := regexp.MustCompile(`(?m)status \d+$`).MatchString(printed)
	if pattern, known := samples[name]; failed != failingSamples[name] || !failed && (!known || !regexp.MustCompile(pattern).MatchString(printed)) {
		t.Error("unexpected result")
	}
	t.Log(printed)
}
