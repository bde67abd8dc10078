//go:build long

package xks

import (
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/p11test"
)

// TestMTLSClients checks that PKCS #11 and xks-proxy work under enforcement with a client certificate, and name the remedy without one.
func TestMTLSClients(t *testing.T) {
	t.Parallel()
	p11test.NeedPrograms(t)
	i := keywardtest.Start(t, keywardtest.Options{Binary: keywardtest.BinaryWithLibrary(t)})
	p := keywardtest.NewProxy(t)
	p.InitCluster(i)
	const files = " --client-cert-hsm-tls-file client.crt --client-key-hsm-tls-file client.key\n"
	i.Shell(p.Dir, `export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")
		openssl req -new -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout ca.key -out ca.crt
		openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=client -keyout client.key |
			openssl x509 -req -CA ca.crt -CAkey ca.key -out client.crt
		keyward cloudhsm-cli cluster mtls register-trust-anchor --path ca.crt
		keyward cloudhsm-cli cluster mtls set-enforcement --level cluster`+files, "")

	const tool = `pkcs11-tool --module "$KEYWARD_PKCS11_MODULE" --login --pin ` + keywardtest.ProxyUser + ":" + keywardtest.ProxySecret
	const remedy = "configure-cli --client-cert-hsm-tls-file"
	c := proxyCaller{p, p.KeyStore()}
	c.fails(remedy, "create-key", "payroll")
	for command, want := range map[string]string{tool + " --list-objects": "the client has no certificate", "keyward pkcs11 check": remedy} {
		if printed := i.Shell(p.Dir, "fails "+command+" 2>&1", ""); !strings.Contains(printed, want) {
			t.Errorf("%s lacks %q:\n%s", command, want, printed)
		}
	}

	i.Shell(p.Dir, "keyward cloudhsm-cli configure-cli"+files, "")
	i.Shell(t.TempDir(), tool+" --keypairgen --key-type EC:prime256v1 --usage-sign --id 01\n"+
		tool+" --sign --mechanism ECDSA-SHA256 --id 01 --output-file signature --input-file "+filepath.Join(p.Dir, "ca.crt"), "")
	p.Command("create-key", "payroll")
	p.Up()
	c.expect("payroll", "")
}
