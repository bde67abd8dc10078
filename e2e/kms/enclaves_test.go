//go:build long

package kms

import (
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/p11test"
	"keyward/internal/keywardtest/typist"
)

// TestEnclavesPage types the commands of docs/keys/nitro-enclaves.md. A CA of the test stands in for AWS's.
func TestEnclavesPage(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}})
	r := typist.NewReader(t, i)
	r.Excerpts = true
	r.Follow(t, "../../docs/keys/nitro-enclaves.md", "enclaves")
	i.Shell(r.Dir, "openssl req -x509 -key enclave.key -subj /CN=root -addext keyUsage=keyCertSign -out root.pem", "")
	r.Follow(t, "../../docs/keys/nitro-enclaves.md", "roots")

	prints := func(script, want string) {
		t.Helper()
		if got := strings.Join(strings.Fields(i.Shell(r.Dir, "exec 2>&1; "+script+" || true", "")), " "); !strings.Contains(got, want) {
			t.Errorf("%s: %s\nwant %q", script, got, want)
		}
	}
	const (
		attest = "keyward attest --public-key enclave.pub"
		random = "aws kms generate-random --number-of-bytes 1 --recipient AttestationDocument@=fileb://document"
	)
	prints("keyward attest --public-key enclave.key", `PRIVATE KEY" instead of`)
	prints(attest+" --pcr 0=abcd", "PCR 0 has 2 bytes")
	prints(attest+" --pcr abcd", "write INDEX=HEX")
	prints("openssl req -x509 -key enclave.key -subj /CN=leaf -out leaf.pem; keyward admin enclave-roots --file leaf.pem", "is not a CA")
	prints("keyward admin enclave-roots --file root.pem", "(not AWS's published root)")
	prints(attest+" | base64 -d > document; keyward clock advance 1d; "+random, "CiphertextForRecipient")

	i.Stop()
	i = keywardtest.Start(t, keywardtest.Options{Data: i.Data, Args: []string{"--empty"}})
	prints(random, "a root that this installation does not trust")
	prints(attest, "only while keyward runs with --dev")
	prints("keyward admin enclave-roots", "CN=root")
}

func TestRecipientWithKeyStores(t *testing.T) {
	t.Parallel()
	p11test.NeedPrograms(t)
	p := keywardtest.NewProxy(t)
	p.InitDevice()
	p.Up()
	i := keywardtest.Start(t, keywardtest.Options{Args: append(p.Flags(), "--xks-timeout", "30s", "--dev")})
	external := p.CreateStoreWithKey(i, "payroll")
	got := i.Shell(t.TempDir(), `
		openssl genrsa -out key 3072
		openssl pkey -in key -pubout -outform DER -out public
		keyward attest --public-key public | base64 -d > document
		echo secret > plain
		STORE=$(aws kms describe-custom-key-stores --custom-key-store-name ExampleKeyStore --query 'CustomKeyStores[0].CustomKeyStoreId' --output text)
		for KEY in `+*external.KeyId+` $(aws kms create-key --origin AWS_CLOUDHSM --custom-key-store-id $STORE --query KeyMetadata.KeyId --output text); do
			aws kms encrypt --key-id $KEY --plaintext fileb://plain --query CiphertextBlob --output text | base64 -d > blob
			aws kms decrypt --ciphertext-blob fileb://blob --recipient AttestationDocument@=fileb://document \
				--query 'Plaintext || CiphertextForRecipient' --output text | base64 -d | openssl cms -decrypt -inform DER -inkey key
		done`, "")
	if strings.TrimSpace(got) != "secret\nsecret" {
		t.Errorf("the enclave got %q", got)
	}
}
