//go:build long

package commands

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
)

// TestCommandsClaimOnlyWhatTheyTried gives commands a reason to report a success that they have not seen.
func TestCommandsClaimOnlyWhatTheyTried(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	prints := func(script, want string) {
		t.Helper()
		if out := i.Shell(t.TempDir(), script+` 2>&1 || true`, ""); !strings.Contains(out, want) {
			t.Errorf("%s\ndoes not print %q:\n%s", script, want, out)
		}
	}
	prints("keyward admin trail verify --from 2100-01-01T00:00:00Z", "no signature to verify")
	prints("keyward admin trail upload --trail . --s3-endpoint $AWS_ENDPOINT_URL 2>&1 && echo succeeded", "--trail\n0 files uploaded\nsucceeded")

	client := i.KMS()
	describe := func() types.CustomKeyStoresListEntry {
		return succeeded(client.DescribeCustomKeyStores(t.Context(), &kms.DescribeCustomKeyStoresInput{}))(t).CustomKeyStores[0]
	}
	await := func(state types.ConnectionStateType) {
		i.Await("the key store to be "+string(state), func() bool { return describe().ConnectionState == state })
	}
	store := describe()
	id := store.CustomKeyStoreId
	key := *succeeded(client.CreateKey(t.Context(), &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: id}))(t).KeyMetadata.KeyId
	prints("keyward doctor --key "+key, "✓ KMS key")

	succeeded(client.DisconnectCustomKeyStore(t.Context(), &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: id}))(t)
	await(types.ConnectionStateTypeDisconnected)
	prints("keyward admin create-key-store ExampleKeyStore --to .", "exists, but is DISCONNECTED")
	prints("keyward doctor --key "+key, "· KMS key")

	i.Shell(t.TempDir(), `export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")
keyward cloudhsm-cli user change-password --username kmsuser --role crypto-user --password new-password
export CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=kmsuser:new-password
keyward cloudhsm-cli key set-attribute --filter attr.class=secret-key --name decrypt --value false`, "")
	succeeded(client.UpdateCustomKeyStore(t.Context(), &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: id, KeyStorePassword: new("new-password")}))(t)
	succeeded(client.ConnectCustomKeyStore(t.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: id}))(t)
	await(types.ConnectionStateTypeConnected)
	prints("keyward doctor --json --key "+key, "is Enabled, but Decrypt fails.")

	cluster := succeeded(i.CloudHSM().DescribeClusters(t.Context(), &cloudhsmv2.DescribeClustersInput{}))(t).Clusters[0]
	succeeded(i.CloudHSM().DeleteHsm(t.Context(), &cloudhsmv2.DeleteHsmInput{ClusterId: cluster.ClusterId, HsmId: cluster.Hsms[0].HsmId}))(t)
	i.Await("pkcs11 check to miss the second HSM", func() bool {
		return strings.Contains(i.Shell(t.TempDir(), "keyward pkcs11 check || true", ""), "has only one working HSM")
	})
}

// succeeded returns a function that returns the result, or ends the test.
func succeeded[T any](result T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
}
