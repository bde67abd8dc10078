//go:build long

package cloudtrail_test

import (
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
)

// TestOpenSSLVerifiesADigest verifies a digest with OpenSSL instead of keyward's code.
func TestOpenSSLVerifiesADigest(t *testing.T) {
	openssl, err := exec.LookPath("openssl")
	if err != nil {
		t.Skip("openssl is not installed")
	}
	w := newWorld(t)
	w.deliveries(2)
	i := slices.IndexFunc(w.files(), func(p string) bool { return strings.HasSuffix(p, ".sig") })
	digest := strings.TrimSuffix(w.files()[i+2], ".sig")
	var d struct{ DigestEndTime, DigestS3Bucket, DigestS3Object, PreviousDigestSignature string }
	text := w.read(digest)
	if err := json.Unmarshal(text, &d); err != nil || d.PreviousDigestSignature == "" {
		t.Fatal(err, d)
	}
	side, err := os.ReadFile(filepath.Join(w.trailDir(), digest+".sig"))
	if err != nil {
		t.Fatal(err)
	}
	var meta map[string]string
	if err := json.Unmarshal(side, &meta); err != nil {
		t.Fatal(err)
	}
	signature, err := hex.DecodeString(meta["x-amz-meta-signature"])
	if err != nil {
		t.Fatal(err)
	}
	keys, err := w.call("ListPublicKeys", &cloudtrail.ListPublicKeysInput{})
	if err != nil {
		t.Fatal(err)
	}
	der := keys.(*cloudtrail.ListPublicKeysOutput).PublicKeyList[0].Value
	dir := t.TempDir()
	toSign := d.DigestEndTime + "\n" + d.DigestS3Bucket + "/" + d.DigestS3Object + "\n" + sha256Hex(text) + "\n" + d.PreviousDigestSignature
	for name, data := range map[string][]byte{
		"text": []byte(toSign), "signature": signature,
		"key.pem": pem.EncodeToMemory(&pem.Block{Type: "RSA PUBLIC KEY", Bytes: der}),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("bash", "-c", `"$0" rsa -RSAPublicKey_in -in key.pem -pubout -out public.pem && "$0" dgst -sha256 -verify public.pem -signature signature text`, openssl)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "Verified OK") {
		t.Errorf("%v: %s", err, out)
	}
}
