package keywrap_test

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/secret"
	"keyward/internal/services/kms/keywrap"
)

func pair(t testing.TB) (*rsa.PrivateKey, []byte) {
	t.Helper()
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.MarshalPKIXPublicKey(&private.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	return private, public
}

var all = []types.AlgorithmSpec{
	types.AlgorithmSpecRsaesOaepSha1, types.AlgorithmSpecRsaesOaepSha256,
	types.AlgorithmSpecRsaAesKeyWrapSha1, types.AlgorithmSpecRsaAesKeyWrapSha256,
}

// maxDirect has the most bytes that an RSA key of 2048 bits wraps without an AES key.
var maxDirect = map[types.AlgorithmSpec]int{types.AlgorithmSpecRsaesOaepSha1: 214, types.AlgorithmSpecRsaesOaepSha256: 190}

// TestRoundTrip uses lengths around multiples of a semiblock and checks that changed bytes are detected.
func TestRoundTrip(t *testing.T) {
	private, public := pair(t)
	for _, name := range all {
		for _, n := range []int{1, 7, 8, 9, 15, 16, 17, 24, 32, 190, 2400} {
			if most := maxDirect[name]; most > 0 && n > most {
				continue
			}
			material := make([]byte, n)
			_, _ = rand.Read(material)
			wrapped, err := keywrap.Wrap(name, public, secret.New(bytes.Clone(material)))
			if err != nil {
				t.Fatalf("%s, %d bytes: %v", name, n, err)
			}
			got, err := keywrap.Unwrap(name, private, wrapped)
			if err != nil || !bytes.Equal(got.Expose(), material) {
				t.Fatalf("%s, %d bytes: %v", name, n, err)
			}
			for _, at := range []int{0, len(wrapped) / 2, len(wrapped) - 1} {
				spoilt := bytes.Clone(wrapped)
				spoilt[at] ^= 1
				if _, err := keywrap.Unwrap(name, private, spoilt); !errors.Is(err, keywrap.ErrUnwrap) {
					t.Errorf("%s, %d bytes, byte %d changed: %v", name, n, at, err)
				}
			}
		}
	}
}

// FuzzUnwrap checks that data without a valid wrapping is rejected.
func FuzzUnwrap(f *testing.F) {
	private, public := pair(f)
	good, err := keywrap.Wrap(types.AlgorithmSpecRsaAesKeyWrapSha256, public, secret.New([]byte("material")))
	if err != nil {
		f.Fatal(err)
	}
	f.Add([]byte{})
	f.Add(good[:255])
	f.Add(good[:264])
	f.Add(append(bytes.Clone(good), make([]byte, 8)...))
	f.Fuzz(func(t *testing.T, wrapped []byte) {
		for _, name := range all {
			if got, err := keywrap.Unwrap(name, private, wrapped); err == nil || !errors.Is(err, keywrap.ErrUnwrap) {
				t.Errorf("%s: %d bytes, %v", name, got.Len(), err)
			}
		}
	})
}

// RSA ciphertexts must have the full length, even if they start with a zero byte.
func TestWrappedHasOneLength(t *testing.T) {
	private, public := pair(t)
	for _, name := range []types.AlgorithmSpec{types.AlgorithmSpecRsaesOaepSha1, types.AlgorithmSpecRsaesOaepSha256} {
		wrapped := []byte{1}
		for wrapped[0] != 0 {
			var err error
			if wrapped, err = keywrap.Wrap(name, public, secret.New([]byte("material"))); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := keywrap.Unwrap(name, private, wrapped[1:]); !errors.Is(err, keywrap.ErrUnwrap) {
			t.Errorf("%s: without its leading zero: %v", name, err)
		}
	}
}
