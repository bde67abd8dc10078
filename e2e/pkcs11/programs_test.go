//go:build long

package pkcs11

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/p11test"
	"keyward/internal/keywardtest/shell"
)

// TestPKCS11Programs runs programs of the table in docs/hsms/pkcs11.md.
func TestPKCS11Programs(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	p11test.NeedPrograms(t)
	i := keywardtest.Start(t, keywardtest.Options{Binary: keywardtest.BinaryWithLibrary(t)})
	u := newCryptoUser(t, i)
	check := func(name, tool, script, want string) {
		t.Run(name, func(t *testing.T) {
			if _, err := exec.LookPath(tool); err != nil {
				t.Skipf("%s is not installed: .ci/install", tool)
			}
			if printed := u.run(t, script); !strings.HasSuffix(printed, want) {
				t.Errorf("the output does not end with %q:\n%s", want, printed)
			}
		})
	}
	const java = "ECDH agrees: true\nAES-GCM with zeros: InvalidAlgorithmParameterException\nAES-GCM decrypts: secret\nAES-GCM encrypts: "
	check("OpenSSH", "ssh-agent", signWithOpenSSH, "the CA has signed\nthe agent has signed\n")
	check("pk12util and openssl cms", "pk12util", importAndUseForCMS, "signed\ndecrypted\n")
	t.Run("PyKCS11", func(t *testing.T) { testPyKCS11(t, u) }) // before the cluster has ML-DSA keys
	check("parameters", "python3", `python3 -B "$TESTDATA/parameters.py"`, "counting\nSP 800-108\nAES-GCM\nRSA-AES\nML-DSA\n")
	check("Java", "java", encryptWithJava, java+"sun.security.pkcs11.wrapper.PKCS11Exception: CKR_MECHANISM_PARAM_INVALID\n")

	u.run(t, `source "$TESTDATA/non-fips.sh"; `+createUser)
	check("Java outside of FIPS mode", "java", encryptWithJava, java+"secret\n")
}

// testPyKCS11 uses Debian's Python, because another one on the PATH lacks Debian's packages.
func testPyKCS11(t *testing.T, u cryptoUser) {
	if exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", "import PyKCS11").Run() != nil {
		t.Skip("PyKCS11 is not installed: .ci/install")
	}
	printed := u.run(t, `
list() { KEYWARD_PKCS11_LIST_ML_DSA=$1 /usr/bin/python3 -B "$TESTDATA/pykcs11.py"; }
list ''; list true; list maybe
keyward cloudhsm-cli key generate-asymmetric-pair ml-dsa --mldsa-algorithm ML-DSA-44 --public-label pq --private-label pq >&2
list ''; list false`)
	const without, with = "signed\n", "ML-DSA is listed\n"
	if want := without + with + without + with + without; printed != want {
		t.Errorf("got:\n%swant:\n%s", printed, want)
	}
}

const signWithOpenSSH = `
for name in other ca; do
  keyward cloudhsm-cli key generate-asymmetric-pair ec --curve prime256v1 --public-label $name --private-label $name --private-attributes sign=true
done
printf '#!/bin/sh\necho $CLOUDHSM_PIN\n' >askpass; chmod +x askpass
export SSH_ASKPASS=$PWD/askpass SSH_ASKPASS_REQUIRE=force
ssh-keygen -D "$KEYWARD_PKCS11_MODULE" | grep ' ca$' >ca.pub
ssh-keygen -q -t ed25519 -N '' -f user
ssh-keygen -s ca.pub -D "$KEYWARD_PKCS11_MODULE" -I alice user.pub
ssh-keygen -L -f user-cert.pub | grep -F "Signing CA: ECDSA $(ssh-keygen -l -f ca.pub | cut -d' ' -f2)"
echo the CA has signed
ssh-agent -P "$(realpath "$KEYWARD_PKCS11_MODULE")" sh -ec 'ssh-add -s "$KEYWARD_PKCS11_MODULE" >&2; ssh-add -T ca.pub'
echo the agent has signed
`

const importAndUseForCMS = `
openssl req -x509 -newkey rsa:2048 -nodes -keyout mail.key -out mail.crt -subj /CN=mail
openssl pkcs12 -export -inkey mail.key -in mail.crt -name mail -passout pass:secret -out mail.p12
mkdir nss; certutil -N -d nss --empty-password; modutil -force -dbdir nss -add hsms -libfile "$KEYWARD_PKCS11_MODULE"
pk12util -i mail.p12 -d nss -h hsm1 -K "$CLOUDHSM_PIN" -W secret
export PKCS11_MODULE_PATH=$KEYWARD_PKCS11_MODULE
KEY="-engine pkcs11 -keyform engine -inkey pkcs11:object=mail;type=private;pin-value=$CLOUDHSM_PIN"
echo signed | openssl cms -sign -binary -nodetach -signer mail.crt $KEY | openssl cms -verify -CAfile mail.crt
echo decrypted | openssl cms -encrypt -binary -aes256 -recip mail.crt -keyopt rsa_padding_mode:oaep | openssl cms -decrypt -recip mail.crt $KEY
`

const encryptWithJava = `
cat >java.cfg <<END
name = hsms
library = $KEYWARD_PKCS11_MODULE
slotListIndex = 0
attributes(*, CKO_PRIVATE_KEY, CKK_EC) = { CKA_DERIVE = true }
attributes(*, CKO_SECRET_KEY, CKK_AES) = { CKA_ENCRYPT = true CKA_DECRYPT = true }
attributes(generate, CKO_SECRET_KEY, CKK_GENERIC_SECRET) = { CKA_SENSITIVE = false }
END
java -XX:TieredStopAtLevel=1 "$TESTDATA/Ciphers.java" java.cfg
`

// cryptoUser runs scripts with the login of a crypto user.
type cryptoUser struct {
	installation *keywardtest.Installation
	dir, prelude string
}

const createUser = "as_admin user create --username app --role crypto-user --password app-password"

func newCryptoUser(t *testing.T, i *keywardtest.Installation) cryptoUser {
	testdata, err := filepath.Abs("testdata/programs")
	if err != nil {
		t.Fatal(err)
	}
	u := cryptoUser{i, t.TempDir(), `export CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=app:app-password TESTDATA='` + testdata + `'
as_admin() { CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password") keyward cloudhsm-cli "$@"; }
`}
	u.run(t, createUser)
	return u
}

// run returns the standard output of a script. The test fails if the script does.
func (u cryptoUser) run(t *testing.T, script string) string {
	t.Helper()
	bash := exec.CommandContext(t.Context(), "timeout", "3m", "bash", "-c", shell.Prelude+u.prelude+script)
	var messages strings.Builder
	bash.Dir, bash.Env, bash.Stderr = u.dir, u.installation.Env(), &messages
	printed, err := bash.Output()
	if err != nil {
		t.Fatalf("%v\n%s\n%s", err, printed, &messages)
	}
	return string(printed)
}
