//go:build long

package keywrap_test

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/services/kms/keywrap"
)

// The test wraps material with openssl, following the instructions in the AWS KMS Developer Guide.
func TestOpenSSLWraps(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("openssl is not installed")
	}
	private, public := pair(t)
	dir := t.TempDir()
	write := func(name string, b []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	run := func(args ...string) []byte {
		out, err := exec.Command("openssl", args...).Output()
		if err != nil {
			t.Fatalf("openssl %v: %v", args, err)
		}
		return out
	}
	key := write("public.der", public)
	material, aesKey := make([]byte, 121), make([]byte, 32)
	_, _ = rand.Read(material)
	_, _ = rand.Read(aesKey)
	for name, hash := range map[types.AlgorithmSpec]string{
		types.AlgorithmSpecRsaAesKeyWrapSha1: "sha1", types.AlgorithmSpecRsaAesKeyWrapSha256: "sha256",
	} {
		oaep := func(plain []byte) []byte {
			return run("pkeyutl", "-encrypt", "-in", write("plain", plain), "-pubin", "-keyform", "DER", "-inkey", key,
				"-pkeyopt", "rsa_padding_mode:oaep", "-pkeyopt", "rsa_oaep_md:"+hash, "-pkeyopt", "rsa_mgf1_md:"+hash)
		}
		padded := run("enc", "-id-aes256-wrap-pad", "-K", hex.EncodeToString(aesKey), "-iv", "A65959A6", "-in", write("material", material))
		got, err := keywrap.Unwrap(name, private, append(oaep(aesKey), padded...))
		if err != nil || !bytes.Equal(got.Expose(), material) {
			t.Errorf("%s: %v", name, err)
		}
		direct := types.AlgorithmSpec("RSAES_OAEP_" + map[string]string{"sha1": "SHA_1", "sha256": "SHA_256"}[hash])
		if got, err := keywrap.Unwrap(direct, private, oaep(aesKey)); err != nil || !bytes.Equal(got.Expose(), aesKey) {
			t.Errorf("%s: %v", direct, err)
		}
	}
}
