package main

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/rogpeppe/go-internal/testscript"

	"keyward/internal/hsm/hsmnode"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/parallel"
	"keyward/internal/pkcs11/devicetest"
)

// TestMain puts the test binary on the PATH as keyward, so that Go does not have to build a second program.
// It is also a keyward-device that loads fakes.
func TestMain(m *testing.M) {
	hsmnode.UseQuickHashes()
	parallel.AtLeastEight()
	testscript.Main(m, map[string]func(){"keyward": main, "keyward-device": devicetest.Main})
}

// TestMainJob uses a key in a key store with real HSM processes, kills all processes, breaks the key store, and repairs it.
func TestMainJob(t *testing.T) {
	t.Parallel()
	binary, err := exec.LookPath("keyward")
	must.Do(t, err)
	i := keywardtest.Start(t, keywardtest.Options{Binary: binary})
	store := exampleStore{t, i}
	id := store.await(types.ConnectionStateTypeConnected).CustomKeyStoreId

	key, err := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: id})
	must.Do(t, err)
	box, err := i.KMS().Encrypt(t.Context(), &kms.EncryptInput{KeyId: key.KeyMetadata.KeyId, Plaintext: []byte("attack at dawn")})
	must.Do(t, err)
	decrypt := func() error {
		out, err := i.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: box.CiphertextBlob})
		if err == nil && string(out.Plaintext) != "attack at dawn" {
			t.Fatalf("decrypted %q", out.Plaintext)
		}
		return err
	}
	must.Do(t, decrypt())

	i.Kill()
	i.Up()
	i.Await("the key to work after a crash", func() bool { return decrypt() == nil })

	store.disconnect(id)
	i.Shell(t.TempDir(), `export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")
		keyward cloudhsm-cli user change-password --username kmsuser --role crypto-user --password changedByHand1`, "")
	store.connect(id)
	if code := store.await(types.ConnectionStateTypeFailed).ConnectionErrorCode; code != types.ConnectionErrorCodeTypeInvalidCredentials {
		t.Errorf("the connection failed with %s", code)
	}
	if err := decrypt(); !errors.As(err, new(*types.KMSInvalidStateException)) {
		t.Errorf("decrypting with a broken key store: %v", err)
	}
	if report := i.Shell(t.TempDir(), "fails keyward doctor", ""); !strings.Contains(report, "✗ kmsuser") {
		t.Errorf("the doctor does not name kmsuser:\n%s", report)
	}

	store.disconnect(id)
	_, err = i.KMS().UpdateCustomKeyStore(t.Context(), &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: id, KeyStorePassword: aws.String("changedByHand1\r\n")}) // as from file://
	must.Do(t, err)
	store.connect(id)
	store.await(types.ConnectionStateTypeConnected)
	must.Do(t, decrypt())
}

// exampleStore is the only key store of a new installation.
type exampleStore struct {
	t *testing.T
	i *keywardtest.Installation
}

func (s exampleStore) await(state types.ConnectionStateType) (store types.CustomKeyStoresListEntry) {
	s.t.Helper()
	s.i.Await("the state "+string(state), func() bool {
		out, err := s.i.KMS().DescribeCustomKeyStores(s.t.Context(), &kms.DescribeCustomKeyStoresInput{})
		must.Do(s.t, err)
		store = out.CustomKeyStores[0]
		return store.ConnectionState == state
	})
	return store
}

func (s exampleStore) connect(id *string) {
	s.t.Helper()
	_, err := s.i.KMS().ConnectCustomKeyStore(s.t.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: id})
	must.Do(s.t, err)
}

func (s exampleStore) disconnect(id *string) {
	s.t.Helper()
	_, err := s.i.KMS().DisconnectCustomKeyStore(s.t.Context(), &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: id})
	must.Do(s.t, err)
	s.await(types.ConnectionStateTypeDisconnected)
}
