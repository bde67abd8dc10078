// Package apitest makes the API calls that tests of many topics need: for keys, events and metrics.
package apitest

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// CreateKey creates a symmetric key in the default key store, and returns its ID.
func CreateKey(t *testing.T, i *keywardtest.Installation) *string {
	t.Helper()
	made, err := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
	must.Do(t, err)
	return made.KeyMetadata.KeyId
}

// CountKeys returns the number of keys on the first page of ListKeys.
func CountKeys(t *testing.T, i *keywardtest.Installation) int {
	t.Helper()
	page, err := i.KMS().ListKeys(t.Context(), &kms.ListKeysInput{})
	must.Do(t, err)
	return len(page.Keys)
}

// EncryptText returns a ciphertext for CheckDecrypts.
func EncryptText(t *testing.T, i *keywardtest.Installation, key *string) []byte {
	t.Helper()
	out, err := i.KMS().Encrypt(t.Context(), &kms.EncryptInput{KeyId: key, Plaintext: []byte("text")})
	must.Do(t, err)
	return out.CiphertextBlob
}

// CheckDecrypts checks that a ciphertext of EncryptText decrypts.
func CheckDecrypts(t *testing.T, i *keywardtest.Installation, sealed []byte) {
	t.Helper()
	out, err := i.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: sealed})
	if err != nil || string(out.Plaintext) != "text" {
		t.Errorf("decrypting: %v", err)
	}
}

// RoundTrip encrypts plain and decrypts it again.
func RoundTrip(ctx context.Context, client *kms.Client, key string, plain []byte) error {
	sealed, err := client.Encrypt(ctx, &kms.EncryptInput{KeyId: &key, Plaintext: plain})
	if err != nil {
		return err
	}
	opened, err := client.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: sealed.CiphertextBlob})
	if err != nil {
		return err
	}
	if string(opened.Plaintext) != string(plain) {
		return fmt.Errorf("decrypted %q, encrypted %q", opened.Plaintext, plain)
	}
	return nil
}

// Load runs clients that encrypt and decrypt until stop is called. Every call must succeed, including calls during a
// fail-over.
func Load(t *testing.T, i *keywardtest.Installation, key string, clients int) (stop func() (calls int64)) {
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	var calls atomic.Int64
	for n := range clients {
		all.Go(func() {
			client, plain := i.KMS(), []byte(fmt.Sprint("client ", n))
			for ctx.Err() == nil {
				if err := RoundTrip(ctx, client, key, plain); err != nil && ctx.Err() == nil {
					t.Errorf("client %d: %v", n, err)
					return
				}
				calls.Add(2)
			}
		})
	}
	return func() int64 { cancel(); all.Wait(); return calls.Load() }
}
