//go:build long

package kms

import (
	"bytes"
	"crypto/rand"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/xks/xkstest"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
)

// awsSizes has the size of AWS KMS's ciphertext by the size of its plaintext.
var awsSizes = map[int]int{1: 153, 16: 168, 24: 176, 32: 184, 64: 220, 100: 256, 1024: 1186, 4096: 4258}

// formatKey encrypts with one client, and decrypts with the other.
type formatKey struct {
	id             *string
	writer, reader *kms.Client
}

func (k formatKey) encrypt(t *testing.T, plaintext []byte) []byte {
	t.Helper()
	return must.Value(k.writer.Encrypt(t.Context(), &kms.EncryptInput{KeyId: k.id, Plaintext: plaintext}))(t).CiphertextBlob
}

func (k formatKey) wantPlaintext(t *testing.T, blob, want []byte) {
	t.Helper()
	out, err := k.reader.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: blob})
	if err != nil || !bytes.Equal(out.Plaintext, want) {
		t.Fatalf("decrypting %d bytes: %v", len(want), err)
	}
}

// startWithEveryKeyStore returns a key in each kind of key store, and a replica.
func startWithEveryKeyStore(t *testing.T) (*keywardtest.Installation, map[string]formatKey) {
	i := keywardtest.Start(t, keywardtest.Options{Args: xkstest.Start(t).Flags(t)})
	ctx, client := t.Context(), i.KMS()

	store := must.Value(client.CreateCustomKeyStore(ctx, xkstest.Store("Outside")))(t).CustomKeyStoreId
	must.Value(client.ConnectCustomKeyStore(ctx, &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: store}))(t)
	i.Await("the external key store to connect", func() bool {
		out, err := client.DescribeCustomKeyStores(ctx, &kms.DescribeCustomKeyStoresInput{CustomKeyStoreId: store})
		return err == nil && out.CustomKeyStores[0].ConnectionState == types.ConnectionStateTypeConnected
	})
	external := must.Value(client.CreateKey(ctx, &kms.CreateKeyInput{
		Origin: types.OriginTypeExternalKeyStore, CustomKeyStoreId: store, XksKeyId: new("payroll"),
	}))(t).KeyMetadata.KeyId

	primary := must.Value(client.CreateKey(ctx, &kms.CreateKeyInput{MultiRegion: new(true)}))(t).KeyMetadata.KeyId
	must.Value(client.ReplicateKey(ctx, &kms.ReplicateKeyInput{KeyId: primary, ReplicaRegion: new("eu-west-1")}))(t)
	abroad := kms.New(client.Options(), func(o *kms.Options) { o.Region = "eu-west-1" })

	return i, map[string]formatKey{
		"standard": {apitest.CreateKey(t, i), client, client},
		"CloudHSM": {exampletest.CreateKey(t, i), client, client},
		"external": {external, client, client},
		"replica":  {primary, abroad, client},
	}
}

func TestAWSFormatInEveryKeyStore(t *testing.T) {
	t.Parallel()
	_, all := startWithEveryKeyStore(t)

	for name, key := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			for n := 1; n <= 4096; n++ {
				plaintext := make([]byte, n)
				must.Value(rand.Read(plaintext))(t)

				blob := key.encrypt(t, plaintext)
				if want, ok := awsSizes[n]; ok && len(blob) != want || !bytes.HasPrefix(blob, []byte{1, 2, 2, 0, 0x78}) {
					t.Fatalf("the ciphertext of %d bytes has %d bytes, and begins with %x", n, len(blob), blob[:5])
				}
				key.wantPlaintext(t, blob, plaintext)
			}

			for _, blob := range alterations(key.encrypt(t, make([]byte, 32))) {
				_, err := key.reader.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: blob})

				// As in AWS, a proxy's rejection has another error code.
				byProxy := name == "external" && err != nil && apitest.ErrorCode(t, err) == "KMSInvalidStateException"
				if !isInvalidCiphertext(err) && !byProxy {
					t.Errorf("decrypting %x: %v", blob, err)
				}
			}
		})
	}
}

// alterations changes, removes and inserts each byte, and truncates the ciphertext at each byte.
func alterations(blob []byte) (all [][]byte) {
	for n := range blob {
		for _, bits := range []byte{0x01, 0x80} {
			all = append(all, slices.Concat(blob[:n], []byte{blob[n] ^ bits}, blob[n+1:]))
		}
		all = append(all, slices.Concat(blob[:n], blob[n+1:]), slices.Concat(blob[:n+1], []byte{0}, blob[n+1:]))
		if n > 0 {
			all = append(all, blob[:n])
		}
	}
	return all
}

func TestSetFormatCommand(t *testing.T) {
	t.Parallel()
	i, all := startWithEveryKeyStore(t)
	dir := t.TempDir()
	plaintext := make([]byte, 32)

	// wantAWS also decrypts each ciphertext of the earlier steps.
	written := map[string][][]byte{}
	wantAWS := func(names ...string) {
		t.Helper()
		for name, key := range all {
			blob := key.encrypt(t, plaintext)
			if (len(blob) == awsSizes[32]) != slices.Contains(names, name) {
				t.Errorf("the %s key writes %d bytes", name, len(blob))
			}

			written[name] = append(written[name], blob)
			for _, blob := range written[name] {
				key.wantPlaintext(t, blob, plaintext)
			}
		}
	}

	i.Shell(dir, `aws kms describe-key --key-id alias/aws/s3
		aws kms create-key --key-spec HMAC_256 --key-usage GENERATE_VERIFY_MAC
		fails 2 keyward admin key set-format compact
		fails 1 keyward admin key set-format compact alias/none
		keyward admin key set-format compact --all --dry-run --json | jq -e '.changed == 5 and .dryRun'`, "")
	wantAWS("standard", "CloudHSM", "external", "replica")

	i.Shell(dir, `keyward admin key set-format compact --all --json | jq -e '.changed == 5 and .complete'
		keyward admin key set-format compact --all --json | jq -e '.changed == 0 and .keys == []'
		keyward admin key list --json | jq -e '[.keys[].ciphertextFormat | values] | unique == ["compact"]'
		keyward doctor --json | jq -e '.installation | any(.name == "format")'`, "")
	wantAWS()

	i.Shell(dir, `keyward admin key set-format aws `+*all["replica"].id+` --json |
		jq -e '[.keys[].previousFormat] == ["compact", "compact"]'`, "")
	wantAWS("replica")

	i.Shell(dir, `keyward admin key set-format aws --all --json | jq -e '.changed == 3'
		keyward admin key list --json | jq -e '[.keys[].ciphertextFormat | values] | unique == ["aws"]'
		keyward doctor --json | jq -e '.installation | all(.name != "format")'
		keyward admin records check`, "")
	wantAWS("standard", "CloudHSM", "external", "replica")
}
