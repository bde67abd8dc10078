//go:build long

package xks

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/xks"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/p11test"
)

// TestReplacedExternalKey gives a label to a second key, and accepts that key in the proxy and in the KMS.
func TestReplacedExternalKey(t *testing.T) {
	t.Parallel()
	p11test.NeedPrograms(t)
	p := keywardtest.NewProxy(t)
	p.InitDevice()
	p.PKCS11Tool("--keygen", "--key-type", "aes:32", "--label", "idle")
	p.Up()
	i := keywardtest.Start(t, keywardtest.Options{Args: append(p.Flags(), "--xks-timeout", "30s", "--empty")})
	key, c := p.CreateStoreWithKey(i, "payroll"), proxyCaller{p, p.KeyStore()}
	prints := func(script string, parts ...string) {
		t.Helper()
		out := strings.Join(strings.Fields(i.Shell(p.Dir, "exec 2>&1; KEY="+*key.KeyId+"\n"+script, "")), " ")
		for _, part := range parts {
			if !strings.Contains(out, part) {
				t.Errorf("%s\ndoes not print %q:\n%s", script, part, out)
			}
		}
	}
	encrypt := func() error {
		_, err := i.KMS().Encrypt(t.Context(), &kms.EncryptInput{KeyId: key.KeyId, Plaintext: []byte("m")})
		return err
	}
	i.Await("a test ciphertext of the key that nobody has used", func() bool {
		text, _ := os.ReadFile(filepath.Join(p.Data, "test-ciphertexts.json"))
		return strings.Contains(string(text), `"idle"`)
	})

	p.Stop()
	for _, label := range []string{"payroll", "idle"} {
		p.PKCS11Tool("--delete-object", "--type", "secrkey", "--label", label)
		c.fails("belonged to a key that no longer exists", "create-key", label)
	}
	p.Command("create-key", "payroll", "--reuse-label")
	p.PKCS11Tool("--keygen", "--key-type", "aes:32", "--label", "idle")
	if list := p.Command("list-keys"); strings.Count(list, "replaced: ") != 2 {
		t.Errorf("list-keys:\n%s", list)
	}
	p.Up()
	c.expect("idle", xks.InvalidKeyUsage)
	prints("fails keyward doctor", "was replaced", "keyward xks-proxy accept-key payroll", "keyward admin accept-external-key --key "+*key.KeyId)
	prints("fails keyward admin accept-external-key --key $KEY", "Nothing was changed", "keyward xks-proxy accept-key payroll")

	if out := p.Command("accept-key", "payroll"); !strings.HasPrefix(out, "accepted") || !strings.Contains(p.Audit(), `"call":"AcceptKey","externalKeyId":"payroll"`) {
		t.Errorf("accept-key printed %q, and the audit lines are:\n%s", out, p.Audit())
	}
	i.Await("the proxy to encrypt", func() bool { return c.roundTrip("payroll", "1") == nil })
	c.expect("idle", xks.InvalidKeyUsage)
	if err := encrypt(); err == nil || !strings.Contains(err.Error(), "was replaced") {
		t.Errorf("before the KMS has accepted the key: %v", err)
	}
	prints("keyward admin accept-external-key --key $KEY", "accepted the current key payroll", *key.Arn)
	i.Await("the KMS to encrypt", func() bool { return encrypt() == nil })
	prints("keyward doctor")
	if got := apitest.Callers(t, i, "AcceptExternalKey"); len(got) != 2 {
		t.Errorf("the trail has %q", got)
	}
}
