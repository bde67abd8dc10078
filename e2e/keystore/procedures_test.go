//go:build long

package keystore

import (
	"errors"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
)

// TestLogInAsKmsuserAndReconnect follows the AWS KMS Developer Guide, "Troubleshooting a custom key store", "How to log in
// as kmsuser". It also makes two mistakes: logging in while the store is connected, and connecting while kmsuser is logged in.
func TestLogInAsKmsuserAndReconnect(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Race: true})
	o, owner := exampletest.NewOperator(t, i), exampletest.NewOwner(t, i)
	key := *exampletest.CreateKey(t, i)

	s := o.Open()
	s.Want(exampletest.AdminIn, "login --username admin --role admin", o.AdminPassword)
	s.Want(exampletest.LoggedOut, "logout")
	if got := s.Run("login --username kmsuser --role crypto-user", "anything-at-all"); !strings.Contains(got, `"error_code": 1`) {
		t.Errorf("logging in as kmsuser while the store is connected: %s", got)
	}

	owner.Disconnect()
	s.Want(exampletest.AdminIn, "login --username admin --role admin", o.AdminPassword)
	s.Want(exampletest.KmsuserIs, "user change-password --username kmsuser --role crypto-user", "tempPassword1", "tempPassword1")
	s.Want(exampletest.KmsuserIs, "login --username kmsuser --role crypto-user", "tempPassword1")
	listed := s.Run(`key list --filter attr.label="` + keyARN(t, i, key) + `" --verbose`)
	for _, want := range []string{`"total_key_count": 1`, `"key-type": "aes"`, `"extractable": false`, `"encrypt": true`, `"decrypt": true`, `"key-length-bytes": 32`, `"username": "kmsuser","key-coverage": "full"`} {
		if !strings.Contains(listed, want) {
			t.Errorf("key list lacks %s: %s", want, listed)
		}
	}

	owner.Update("tempPassword1")
	owner.Connect(types.ConnectionStateTypeFailed, types.ConnectionErrorCodeTypeUserLoggedIn)
	if got := s.Run("key list"); !strings.Contains(got, `"error_code": 0`) {
		t.Errorf("the operator's session ended: %s", got)
	}
	s.Want(exampletest.LoggedOut, "logout")
	owner.Disconnect()
	owner.Update("tempPassword1")
	owner.Connect(types.ConnectionStateTypeConnected, "")
	if err := apitest.RoundTrip(t.Context(), i.KMS(), key, []byte("again")); err != nil {
		t.Error(err)
	}
	// KMS has changed the password and is logged in.
	if got := s.Run("login --username kmsuser --role crypto-user", "tempPassword1"); !strings.Contains(got, `"error_code": 1`) {
		t.Errorf("the operator's password still works: %s", got)
	}
	s.Quit()
}

func keyARN(t *testing.T, i *keywardtest.Installation, key string) string {
	t.Helper()
	described, err := i.KMS().DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: &key})
	if err != nil {
		t.Fatal(err)
	}
	return aws.ToString(described.KeyMetadata.Arn)
}

// TestWrongStoredPasswordLocksTheUser connects with a wrong password until kmsuser is locked, and repairs the key store.
func TestWrongStoredPasswordLocksTheUser(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	o, owner := exampletest.NewOperator(t, i), exampletest.NewOwner(t, i)
	key := *exampletest.CreateKey(t, i)
	s := o.Open()
	owner.Disconnect()
	s.Want(exampletest.AdminIn, "login --username admin --role admin", o.AdminPassword)
	s.Want(exampletest.KmsuserIs, "user change-password --username kmsuser --role crypto-user", "rightPswd1", "rightPswd1")
	s.Want(exampletest.LoggedOut, "logout")
	for range 5 {
		owner.Update("wrongPswd1")
		owner.Connect(types.ConnectionStateTypeFailed, types.ConnectionErrorCodeTypeInvalidCredentials)
		owner.Disconnect()
	}
	if got := s.Run("user list"); !strings.Contains(got, `"username": "kmsuser","role": "crypto-user","locked": "inconsistent"`) {
		t.Errorf("after five wrong passwords on one HSM of two: %s", got)
	}
	owner.Update("rightPswd1")
	owner.Connect(types.ConnectionStateTypeFailed, types.ConnectionErrorCodeTypeUserLockedOut)
	owner.Disconnect()
	s.Want(exampletest.LockedLogin, "login --username kmsuser --role crypto-user", "rightPswd1")

	s.Want(exampletest.AdminIn, "login --username admin --role admin", o.AdminPassword)
	s.Want(exampletest.KmsuserIs, "user change-password --username kmsuser --role crypto-user", "newPswd1", "newPswd1")
	s.Want(exampletest.LoggedOut, "logout")
	owner.Update("newPswd1")
	owner.Connect(types.ConnectionStateTypeConnected, "")
	if err := apitest.RoundTrip(t.Context(), i.KMS(), key, []byte("again")); err != nil {
		t.Error(err)
	}
	s.Quit()
}

// TestDisconnected checks the states of keys in a disconnected key store, and which operations work (AWS KMS Developer Guide,
// "Disconnect an AWS CloudHSM key store").
func TestDisconnected(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	client, owner := i.KMS(), exampletest.NewOwner(t, i)
	enabled, disabled, pending := *exampletest.CreateKey(t, i), *exampletest.CreateKey(t, i), *exampletest.CreateKey(t, i)
	if _, err := client.DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: &disabled}); err != nil {
		t.Fatal(err)
	}
	if _, err := client.ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &pending}); err != nil {
		t.Fatal(err)
	}
	wantState := func(key string, state types.KeyState) {
		t.Helper()
		described, err := client.DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: &key})
		if err != nil {
			t.Fatal(err)
		}
		if m := described.KeyMetadata; m.KeyState != state || m.Enabled != (state == types.KeyStateEnabled) {
			t.Errorf("key reads %s, enabled %v; want %s", m.KeyState, m.Enabled, state)
		}
	}
	owner.Disconnect()
	wantState(enabled, types.KeyStateUnavailable)
	wantState(disabled, types.KeyStateUnavailable)
	wantState(pending, types.KeyStatePendingDeletion)

	_, err := client.Encrypt(t.Context(), &kms.EncryptInput{KeyId: &enabled, Plaintext: []byte("x")})
	var invalid *types.KMSInvalidStateException
	if !errors.As(err, &invalid) || aws.ToString(invalid.Message) != keyARN(t, i, enabled)+" is unavailable." {
		t.Errorf("encrypt: %v", err)
	}
	_, err = client.CreateKey(t.Context(), &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: owner.StoreID})
	var storeInvalid *types.CustomKeyStoreInvalidStateException
	if !errors.As(err, &storeInvalid) {
		t.Errorf("create-key: %v", err)
	}
	// Keys can be managed now, but their new states show only once the store is connected.
	if _, err := client.DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: &enabled}); err != nil {
		t.Error(err)
	}
	if _, err := client.EnableKey(t.Context(), &kms.EnableKeyInput{KeyId: &disabled}); err != nil {
		t.Error(err)
	}
	wantState(enabled, types.KeyStateUnavailable)
	if _, err := client.CancelKeyDeletion(t.Context(), &kms.CancelKeyDeletionInput{KeyId: &pending}); err != nil {
		t.Error(err)
	}
	wantState(pending, types.KeyStateUnavailable)

	owner.Connect(types.ConnectionStateTypeConnected, "")
	wantState(enabled, types.KeyStateDisabled)
	wantState(disabled, types.KeyStateEnabled)
	wantState(pending, types.KeyStateDisabled)
}

// TestKeyStoreTakesOnlySymmetricKeys checks that a key store rejects asymmetric, HMAC and multi-Region keys without creating
// anything in its HSMs, and that its keys can generate data keys.
func TestKeyStoreTakesOnlySymmetricKeys(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	client, o := i.KMS(), exampletest.NewOwner(t, i)
	for name, in := range map[string]*kms.CreateKeyInput{
		"RSA":          {KeySpec: types.KeySpecRsa2048, KeyUsage: types.KeyUsageTypeSignVerify},
		"HMAC":         {KeySpec: types.KeySpecHmac256, KeyUsage: types.KeyUsageTypeGenerateVerifyMac},
		"multi-Region": {MultiRegion: aws.Bool(true)},
	} {
		in.Origin, in.CustomKeyStoreId = types.OriginTypeAwsCloudhsm, o.StoreID
		_, err := client.CreateKey(t.Context(), in)
		var unsupported *types.UnsupportedOperationException
		if !errors.As(err, &unsupported) {
			t.Errorf("%s: %v; want UnsupportedOperationException", name, err)
		}
	}
	key := *exampletest.CreateKey(t, i)
	made, err := client.GenerateDataKey(t.Context(), &kms.GenerateDataKeyInput{KeyId: &key, KeySpec: types.DataKeySpecAes256})
	if err != nil {
		t.Fatal(err)
	}
	opened, err := client.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: made.CiphertextBlob})
	if err != nil || string(opened.Plaintext) != string(made.Plaintext) || len(made.Plaintext) != 32 {
		t.Errorf("the data key of %d bytes decrypts to %d: %v", len(made.Plaintext), len(opened.Plaintext), err)
	}

	takeKmsuser(t, i, o, "tempPassword1")
	s := exampletest.NewOperator(t, i).Open()
	s.Want(exampletest.KmsuserIs, "login --username kmsuser --role crypto-user", "tempPassword1")
	if got := s.Run("key list"); !strings.Contains(got, `"total_key_count": 1`) {
		t.Errorf("the HSMs do not have exactly one key: %s", got)
	}
	s.Quit()
}

// takeKmsuser disconnects the key store and sets the password of kmsuser, so that the test can log in.
func takeKmsuser(t *testing.T, i *keywardtest.Installation, o exampletest.Owner, password string) {
	t.Helper()
	o.Disconnect()
	s := exampletest.NewOperator(t, i).Open()
	s.Want(exampletest.AdminIn, "login --username admin --role admin", exampletest.NewOperator(t, i).AdminPassword)
	s.Want(exampletest.KmsuserIs, "user change-password --username kmsuser --role crypto-user", password, password)
	s.Want(exampletest.LoggedOut, "logout")
	s.Quit()
}
