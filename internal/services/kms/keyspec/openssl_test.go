//go:build long

package keyspec_test

import (
	"bytes"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/cryptotest"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest/must"
	"keyward/internal/services/kms/keyspec"
)

// publicFile writes the public key to a file for openssl.
func publicFile(t *testing.T, k *keyspec.Key) string {
	t.Helper()
	der, err := k.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return file(t, der)
}

// opensslKeys lists the specs that OpenSSL 3.0 supports.
var opensslKeys = []types.KeySpec{
	types.KeySpecRsa2048, types.KeySpecEccNistP256, types.KeySpecEccNistP384, types.KeySpecEccNistP521, types.KeySpecEccSecgP256k1,
	types.KeySpecEccNistEdwards25519,
}

// padding returns the openssl options for an algorithm.
func padding(a types.SigningAlgorithmSpec) []string {
	if a == types.SigningAlgorithmSpecEd25519Sha512 {
		return []string{"-rawin"}
	}
	name := string(a)
	options := []string{"-pkeyopt", "digest:sha" + name[len(name)-3:]}
	if strings.Contains(name, "PSS") {
		options = append(options, "-pkeyopt", "rsa_padding_mode:pss", "-pkeyopt", "rsa_pss_saltlen:digest")
	}
	return options
}

// openssl must accept our signatures, and we must accept openssl's.
func TestOpenSSLSigns(t *testing.T) {
	message := []byte("attack at dawn")
	for _, name := range opensslKeys {
		k := keyOf(t, name)
		private, public := file(t, materialOf(t, name)), publicFile(t, k)
		for _, a := range k.Spec.SigningAlgorithms() {
			if a == types.SigningAlgorithmSpecEd25519PhSha512 {
				continue // not supported by OpenSSL 3.0
			}
			given := message
			if a != types.SigningAlgorithmSpecEd25519Sha512 {
				given = hashed(hashOf(string(a)), message)
			}
			signature, err := k.Sign(a, types.MessageTypeRaw, message)
			if err != nil {
				t.Fatal(err)
			}
			in := file(t, given)
			verify := []string{"pkeyutl", "-verify", "-pubin", "-keyform", "DER", "-inkey", public, "-in", in, "-sigfile", file(t, signature)}
			openssl(t, append(verify, padding(a)...)...)
			theirs := openssl(t, append([]string{"pkeyutl", "-sign", "-keyform", "DER", "-inkey", private, "-in", in}, padding(a)...)...)
			if valid, err := k.Verify(a, types.MessageTypeRaw, message, theirs); !valid || err != nil {
				t.Errorf("%s: %v, %v", a, valid, err)
			}
		}
	}
}

// OAEP ciphertexts must work in both directions.
func TestOpenSSLEncrypts(t *testing.T) {
	k, plaintext := keyOf(t, types.KeySpecRsa2048), []byte("attack at dawn")
	private, public := file(t, materialOf(t, types.KeySpecRsa2048)), publicFile(t, k)
	for a, hash := range map[types.EncryptionAlgorithmSpec]string{
		types.EncryptionAlgorithmSpecRsaesOaepSha1: "sha1", types.EncryptionAlgorithmSpecRsaesOaepSha256: "sha256",
	} {
		options := []string{"-keyform", "DER", "-pkeyopt", "rsa_padding_mode:oaep", "-pkeyopt", "rsa_oaep_md:" + hash, "-pkeyopt", "rsa_mgf1_md:" + hash}
		theirs := openssl(t, append([]string{"pkeyutl", "-encrypt", "-pubin", "-inkey", public, "-in", file(t, plaintext)}, options...)...)
		if got, err := k.Decrypt(a, theirs); err != nil || !bytes.Equal(got, plaintext) {
			t.Errorf("%s: %v", a, err)
		}
		ours, err := k.Encrypt(a, plaintext)
		if err != nil {
			t.Fatal(err)
		}
		if got := openssl(t, append([]string{"pkeyutl", "-decrypt", "-inkey", private, "-in", file(t, ours)}, options...)...); !bytes.Equal(got, plaintext) {
			t.Errorf("%s: openssl decrypts %d bytes", a, len(got))
		}
	}
}

// Both sides of ECDH must derive the same secret.
func TestOpenSSLAgrees(t *testing.T) {
	for _, name := range []types.KeySpec{types.KeySpecEccNistP256, types.KeySpecEccNistP384, types.KeySpecEccNistP521} {
		k := keyOf(t, name)
		peer := made(t, k.Spec)
		der, err := peer.PublicKey()
		if err != nil {
			t.Fatal(err)
		}
		public, err := keyspec.ParsePublic(name, der)
		if err != nil {
			t.Fatal(err)
		}
		shared, err := k.Agree(public)
		if err != nil {
			t.Fatal(err)
		}
		theirs := openssl(t, "pkeyutl", "-derive", "-keyform", "DER", "-inkey", file(t, materialOf(t, name)),
			"-peerform", "DER", "-peerkey", publicFile(t, peer))
		if !bytes.Equal(theirs, shared) {
			t.Errorf("%s: openssl derives another secret", name)
		}
	}
}

// openssl must compute the same HMAC.
func TestOpenSSLAuthenticates(t *testing.T) {
	message := []byte("attack at dawn")
	in := file(t, message)
	for _, name := range []types.KeySpec{types.KeySpecHmac224, types.KeySpecHmac256, types.KeySpecHmac384, types.KeySpecHmac512} {
		k := keyOf(t, name)
		mac, err := k.MAC(k.Spec.MacAlgorithms()[0], message)
		if err != nil {
			t.Fatal(err)
		}
		key := "hexkey:" + hex.EncodeToString(materialOf(t, name)) // a key for this test only
		theirs := openssl(t, "dgst", "-sha"+string(name[len(name)-3:]), "-mac", "HMAC", "-macopt", key, "-binary", in)
		if !bytes.Equal(theirs, mac) {
			t.Errorf("%s: openssl makes another MAC", name)
		}
	}
}

// TestForeignMaterial imports PKCS #8 keys from openssl. Valid keys of other specs must be rejected.
func TestForeignMaterial(t *testing.T) {
	for _, c := range []struct {
		spec    types.KeySpec
		options string
		good    bool
	}{
		{types.KeySpecRsa2048, "RSA rsa_keygen_bits:2048", true},
		{types.KeySpecRsa2048, "RSA rsa_keygen_bits:2048 rsa_keygen_pubexp:3", false},
		{types.KeySpecRsa2048, "RSA rsa_keygen_bits:2048 rsa_keygen_primes:3", false},
		{types.KeySpecRsa2048, "RSA rsa_keygen_bits:1024", false},
		{types.KeySpecRsa2048, "RSA rsa_keygen_bits:2040", false},
		{types.KeySpecRsa2048, "RSA-PSS rsa_keygen_bits:2048", false},
		{types.KeySpecEccNistP256, "EC ec_paramgen_curve:P-256", true},
		{types.KeySpecEccNistP256, "EC ec_paramgen_curve:P-256 ec_param_enc:explicit", false},
		{types.KeySpecEccNistP256, "EC ec_paramgen_curve:P-384", false},
		{types.KeySpecEccNistP384, "EC ec_paramgen_curve:P-384", true},
		{types.KeySpecEccNistP521, "EC ec_paramgen_curve:P-521", true},
		{types.KeySpecEccSecgP256k1, "EC ec_paramgen_curve:secp256k1", true},
		{types.KeySpecEccSecgP256k1, "EC ec_paramgen_curve:P-256", false},
		{types.KeySpecEccNistEdwards25519, "ED25519", true},
		{types.KeySpecEccNistEdwards25519, "X25519", false},
		{types.KeySpecEccNistEdwards25519, "ED448", false},
	} {
		fields := strings.Fields(c.options)
		args := []string{"genpkey", "-outform", "DER", "-algorithm", fields[0]}
		for _, option := range fields[1:] {
			args = append(args, "-pkeyopt", option)
		}
		// genpkey writes RSA and EC keys in their own formats, so convert them to PKCS #8.
		der := openssl(t, "pkcs8", "-topk8", "-nocrypt", "-inform", "DER", "-outform", "DER", "-in", file(t, openssl(t, args...)))
		s, _ := keyspec.Of(c.spec)
		k, err := s.Parse(der)
		if c.good != (err == nil) || err != nil && !errors.Is(err, keyspec.ErrMaterial) {
			t.Errorf("%s of %s: %v", c.spec, c.options, err)
			continue
		}
		if err == nil {
			public := openssl(t, "pkey", "-inform", "DER", "-in", file(t, der), "-pubout", "-outform", "DER")
			if got, err := k.PublicKey(); err != nil || !bytes.Equal(got, public) {
				t.Errorf("%s: another public key than openssl's, %v", c.spec, err)
			}
		}
	}
}

func openssl(t testing.TB, args ...string) []byte {
	t.Helper()
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("openssl is not installed")
	}
	var stderr strings.Builder
	cmd := exec.Command("openssl", args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("openssl %s: %v: %s", strings.Join(args, " "), err, stderr.String())
	}
	return out
}

func file(t testing.TB, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// openssl must be able to parse the keys, and must derive the same public key.
func TestOpenSSLReadsOurKeys(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("openssl is not installed")
	}
	for _, name := range []types.KeySpec{
		types.KeySpecRsa2048, types.KeySpecEccNistP256, types.KeySpecEccNistP384, types.KeySpecEccNistP521,
		types.KeySpecEccSecgP256k1, types.KeySpecEccNistEdwards25519,
	} {
		k := keyOf(t, name)
		material, err := k.Material()
		if err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(t.TempDir(), "key.der")
		if err := os.WriteFile(file, material.Expose(), 0o600); err != nil {
			t.Fatal(err)
		}
		public, err := exec.Command("openssl", "pkey", "-inform", "DER", "-in", file, "-pubout", "-outform", "DER").Output()
		if want, _ := k.PublicKey(); err != nil || !bytes.Equal(public, want) {
			t.Errorf("%s: openssl derives another public key, %v", name, err)
		}
	}
}

func TestSignaturesWithRepeatingRandomness(t *testing.T) {
	for _, name := range opensslKeys {
		if name == types.KeySpecRsa2048 {
			continue
		}
		key := keyOf(t, name)
		algorithm := key.Spec.SigningAlgorithms()[0]

		nonce := func(message string) string {
			cryptotest.SetGlobalRandom(t, 1)
			signed := []byte(message)
			signature := must.Get(key.Sign(algorithm, types.MessageTypeRaw, signed))

			r := signature[:32]
			if algorithm != types.SigningAlgorithmSpecEd25519Sha512 {
				var parsed struct{ R, S asn1.RawValue }
				must.Get(asn1.Unmarshal(signature, &parsed))
				r = parsed.R.Bytes
				signed = hashed(hashOf(string(algorithm)), signed)
			}

			verify := []string{
				"pkeyutl", "-verify", "-pubin", "-keyform", "DER", "-inkey", publicFile(t, key),
				"-in", file(t, signed), "-sigfile", file(t, signature),
			}
			openssl(t, append(verify, padding(algorithm)...)...)
			return string(r)
		}

		if first := nonce("first"); nonce("first") != first || nonce("second") == first {
			t.Errorf("%s: the nonce must repeat for the same message, and only then", name)
		}
	}
}
