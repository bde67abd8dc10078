package exampletest

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	api "keyward/internal/operator"
)

// Terminal runs scripts on the example cluster of an installation, in the directory Dir.
type Terminal struct {
	*keywardtest.Installation
	T              *testing.T
	Dir, ClusterID string
}

// NewTerminal returns a terminal in dir.
func NewTerminal(t *testing.T, i *keywardtest.Installation, dir string) Terminal {
	t.Helper()
	return Terminal{i, t, dir, *Cluster(t, i).ClusterId}
}

// Run runs a script with $CLUSTER, and with the logins of the HSMs' users as commands.
func (term Terminal) Run(script string) string {
	term.T.Helper()
	return term.Shell(term.Dir, `CLUSTER=`+term.ClusterID+`
admin() { CLOUDHSM_ROLE=admin CLOUDHSM_PIN="admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")" keyward "$@"; }
as() { CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=$1:password1 keyward cloudhsm-cli "${@:2}"; }
`+script, "")
}

// Expect runs a script and checks that its output has all parts. The script stops at the first
// command that fails, and the output ends with its status.
func (term Terminal) Expect(script string, parts ...string) string {
	term.T.Helper()
	said := term.Run("set +e; (set -e; " + script + "\n) 2>&1; echo status $?")
	for _, part := range parts {
		if !strings.Contains(said, part) {
			term.T.Errorf("%s: the output lacks %q:\n%s", script, part, said)
		}
	}
	return said
}

// BackUp backs up the cluster, and returns the ID of the backup.
func (term Terminal) BackUp() string {
	term.T.Helper()
	var out api.BackUpClustersOutput
	must.Do(term.T, operatorclient.New(term.Config()).Call(term.T.Context(), "BackUpClusters", &api.BackUpClustersInput{}, &out))
	return *out.Clusters[0].BackupId
}

// Clone creates a cluster with one HSM from a backup, and configures it for cloudhsm-cli.
func (term Terminal) Clone(backup string) (id string) {
	ctx, original := term.T.Context(), Cluster(term.T, term.Installation)
	made, err := term.CloudHSM().CreateCluster(ctx, &cloudhsmv2.CreateClusterInput{
		HsmType: original.HsmType, Mode: original.Mode, SourceBackupId: &backup, SubnetIds: []string{*original.Hsms[0].SubnetId},
	})
	must.Do(term.T, err)
	clone := made.Cluster.ClusterId
	term.Await("the clone", func() bool {
		_, err := term.CloudHSM().CreateHsm(ctx, &cloudhsmv2.CreateHsmInput{ClusterId: clone, AvailabilityZone: original.Hsms[0].AvailabilityZone})
		return err == nil
	})
	term.Run(`keyward cloudhsm-cli configure-cli add-cluster --cluster-id ` + *clone + ` --hsm-ca-cert "$KEYWARD_DATA/ExampleKeyStore/customerCA.crt" --disable-key-availability-check`)
	term.Await("its HSM", func() bool {
		return strings.Contains(term.Expect("keyward cloudhsm-cli user list --cluster-id "+*clone), "status 0")
	})
	return *clone
}

// AsKmsuser runs a script that logs in as kmsuser, while the key store is disconnected.
func (term Terminal) AsKmsuser(store *string, script string) {
	term.T.Helper()
	ctx := term.T.Context()
	_, err := term.KMS().DisconnectCustomKeyStore(ctx, &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: store})
	term.AwaitConnection(types.ConnectionStateTypeDisconnected, err)
	term.Run("admin cloudhsm-cli user change-password --username kmsuser --role crypto-user --password password1\n" + script)
	if _, err = term.KMS().UpdateCustomKeyStore(ctx, &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: store, KeyStorePassword: aws.String("password1")}); err == nil {
		_, err = term.KMS().ConnectCustomKeyStore(ctx, &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: store})
	}
	term.AwaitConnection(types.ConnectionStateTypeConnected, err)
}

// AwaitConnection waits until the key store has a state, after a call that returned err.
func (term Terminal) AwaitConnection(state types.ConnectionStateType, err error) (code types.ConnectionErrorCodeType) {
	term.T.Helper()
	must.Do(term.T, err)
	term.Await(string(state), func() bool {
		out, err := term.KMS().DescribeCustomKeyStores(term.T.Context(), &kms.DescribeCustomKeyStoresInput{})
		if err != nil {
			return false
		}
		code = out.CustomKeyStores[0].ConnectionErrorCode
		return out.CustomKeyStores[0].ConnectionState == state
	})
	return code
}

// Describe returns the metadata of a KMS key.
func (term Terminal) Describe(id *string) *types.KeyMetadata {
	term.T.Helper()
	out, err := term.KMS().DescribeKey(term.T.Context(), &kms.DescribeKeyInput{KeyId: id})
	must.Do(term.T, err)
	return out.KeyMetadata
}

// DeleteMaterial deletes the material of a KMS key as AWS's guide describes.
func (term Terminal) DeleteMaterial(key *types.KeyMetadata) {
	term.T.Helper()
	term.AsKmsuser(key.CustomKeyStoreId, "as kmsuser key delete --filter attr.label="+*key.Arn)
	term.Await("the key to be unavailable", func() bool { return term.Describe(key.KeyId).KeyState == types.KeyStateUnavailable })
}
