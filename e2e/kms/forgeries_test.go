//go:build long

package kms

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
)

// forged is an invalid CreateKey request and the expected error.
type forged struct {
	name    string
	keyID   func(string) string
	secret  func(string) string
	at      time.Duration // the time of the signature, relative to now
	spoil   func(*http.Request)
	code    string
	message string
}

// TestForgedRequests sends requests with wrong signatures, which must not create a key.
func TestForgedRequests(t *testing.T) {
	t.Parallel()
	testForgedRequests(t, keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}}))
}

func testForgedRequests(t *testing.T, i *keywardtest.Installation) {
	same := func(s string) string { return s }
	before := apitest.CountKeys(t, i)
	for _, f := range []forged{
		{name: "wrong secret", keyID: same, secret: func(string) string { return strings.Repeat("x", 40) },
			code: "InvalidSignatureException", message: "The request signature we calculated does not match"},
		{name: "changed after signing", keyID: same, secret: same, spoil: func(r *http.Request) {
			r.Body = io.NopCloser(strings.NewReader(`{"Description":"b"}`))
		}, code: "InvalidSignatureException", message: "The request signature we calculated does not match"},
		{name: "unknown access key", keyID: func(string) string { return "AKIAIOSFODNN7EXAMPLE" }, secret: same,
			code: "UnrecognizedClientException", message: "The security token included in the request is invalid."},
		{name: "old", keyID: same, secret: same, at: -6 * time.Minute, code: "InvalidSignatureException", message: "Signature expired: "},
		{name: "from the future", keyID: same, secret: same, at: 6 * time.Minute, code: "InvalidSignatureException", message: "Signature not yet current: "},
		{name: "no signature", keyID: same, secret: same, spoil: func(r *http.Request) { r.Header.Del("Authorization") },
			code: "MissingAuthenticationTokenException", message: "Request is missing Authentication Token"},
	} {
		t.Run(f.name, func(t *testing.T) {
			status, code, message := f.send(t, i)
			if status != http.StatusBadRequest || code != f.code || !strings.HasPrefix(message, f.message) {
				t.Errorf("%d %s: %s; want 400 %s: %s…", status, code, message, f.code, f.message)
			}
		})
	}
	if after := apitest.CountKeys(t, i); after != before {
		t.Errorf("rejected requests created %d keys", after-before)
	}
}

func (f forged) send(t *testing.T, i *keywardtest.Installation) (status int, code, message string) {
	t.Helper()
	body := []byte(`{"Description":"a"}`)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, i.Endpoint+"/", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/x-amz-json-1.1")
	request.Header.Set("X-Amz-Target", "TrentService.CreateKey")
	credentials, err := i.Config().Credentials.Retrieve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	credentials = aws.Credentials{AccessKeyID: f.keyID(credentials.AccessKeyID), SecretAccessKey: f.secret(credentials.SecretAccessKey)}
	hash := sha256.Sum256(body)
	if err := v4.NewSigner().SignHTTP(t.Context(), credentials, request, hex.EncodeToString(hash[:]), "kms", "us-east-1", time.Now().Add(f.at)); err != nil {
		t.Fatal(err)
	}
	if f.spoil != nil {
		f.spoil(request)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	if response.Header.Get("x-amzn-RequestId") == "" {
		t.Error("the refusal has no request id")
	}
	var refusal struct {
		Type    string `json:"__type"`
		Message string `json:"message"`
	}
	if err := json.NewDecoder(response.Body).Decode(&refusal); err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, refusal.Type, refusal.Message
}

// TestSpoiledCiphertexts flips each bit of a ciphertext and changes its encryption context, for keys in the default and in a
// custom key store.
func TestSpoiledCiphertexts(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	client := i.KMS()
	ordinary, err := client.CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	for name, key := range map[string]string{"default store": aws.ToString(ordinary.KeyMetadata.KeyId), "key store": *exampletest.CreateKey(t, i)} {
		t.Run(name, func(t *testing.T) {
			context := map[string]string{"purpose": "test"}
			sealed, err := client.Encrypt(t.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte("marker"), EncryptionContext: context})
			if err != nil {
				t.Fatal(err)
			}
			decrypt := func(blob []byte, context map[string]string) error {
				_, err := client.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: blob, EncryptionContext: context})
				return err
			}
			if err := decrypt(sealed.CiphertextBlob, context); err != nil {
				t.Fatal(err)
			}
			for bit := range 8 * len(sealed.CiphertextBlob) {
				spoiled := bytes.Clone(sealed.CiphertextBlob)
				spoiled[bit/8] ^= 1 << (bit % 8)
				if err := decrypt(spoiled, context); !isInvalidCiphertext(err) {
					t.Errorf("bit %d flipped: %v", bit, err)
				}
			}
			for _, wrong := range []map[string]string{nil, {"purpose": "Test"}, {"Purpose": "test"}, {"purpose": "test", "more": ""}} {
				if err := decrypt(sealed.CiphertextBlob, wrong); !isInvalidCiphertext(err) {
					t.Errorf("context %v: %v", wrong, err)
				}
			}
		})
	}
}

func isInvalidCiphertext(err error) bool {
	var invalid *types.InvalidCiphertextException
	return errors.As(err, &invalid) && aws.ToString(invalid.Message) == ""
}
