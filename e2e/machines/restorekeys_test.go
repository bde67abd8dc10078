//go:build long

package machines

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/sitetest"
	"keyward/internal/operator"
)

// TestRestoreKeys restores deleted material through a node without HSMs. All nodes must notice that long before their next inventory. Then the
// installation closes, and the HSMs of all machines become read-only.
func TestRestoreKeys(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.enforceMTLS() // all of this works with it, also on a node that joins later and has no HSMs
	s.Shell(`keyward admin mark-as-test --yes --database "$DATABASE" --seal-key "$SEAL_KEY"`)
	s.Ask(s.Join("", "--dev"))
	s.Shell("keyward clock advance 1h") // nodes do not miss the material of new keys
	client, cluster := operatorclient.New(s.Nodes[0].Config()), s.Cluster()
	s.Must(client.Call(t.Context(), "BackUpClusters", &operator.BackUpClustersInput{}, nil))
	s.Shell("keyward clock advance 1h || true")
	s.Disconnect()
	s.SetPassword("password1")
	s.Shell("CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=kmsuser:password1 keyward cloudhsm-cli key delete --filter attr.class=secret-key")
	s.Connect("password1")
	s.AwaitStore(types.ConnectionStateTypeConnected)
	for _, n := range s.Nodes {
		s.Await("the key to be unavailable", func() bool {
			out, err := n.KMS().DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: &s.Key})
			return err == nil && out.KeyMetadata.KeyState == types.KeyStateUnavailable
		})
	}
	const backUp = `keyward admin backup --check --to . --keep 1 --database "$DATABASE" --seal-key "$SEAL_KEY" 2>&1`
	if said := s.Shell(backUp + `; curl -sf "$AWS_ENDPOINT_URL/metrics" | grep '^keyward_lost_keys{'`); !strings.Contains(said, s.Key) {
		t.Errorf("the backup does not name the lost key: %s", said)
	}
	if said := s.Shell("keyward admin restore-keys --cluster " + *cluster.ClusterId); !strings.Contains(said, "restored key material for KMS key "+s.Key) {
		t.Errorf("restore-keys: %s", said)
	}
	s.AwaitUse("after restore-keys")

	var hsms operator.GetHsmAddressesOutput
	s.Must(client.Call(t.Context(), "GetHsmAddresses", &operator.GetHsmAddressesInput{}, &hsms))
	s.Must(client.Call(t.Context(), "BeginBackup", &operator.BeginBackupInput{Close: aws.Bool(true)}, nil))
	for _, h := range hsms.Hsms {
		said := s.Shell("keyward cloudhsm-cli user create --username late --role crypto-user --password password1 -a " + *h.Address + " || true")
		if !strings.Contains(said, "because the installation is closed") {
			t.Errorf("%s: %s", *h.HsmId, said)
		}
	}
	s.Shell(`keyward admin reopen --database "$DATABASE" --seal-key "$SEAL_KEY"`)
	s.Await("a new key", func() bool { _, err := s.Create(s.Nodes[0].KMS()); return err == nil })
}

// TestKeysReturn brings deleted keys back through a node without HSMs. All nodes must notice.
func TestKeysReturn(t *testing.T) {
	t.Parallel()
	s := &site{sitetest.New(t, *full, "--dev")}
	client := s.Nodes[0].KMS()

	standard := *apitest.CreateKey(t, s.Nodes[0].Installation)
	ciphertexts := make(map[string][]byte)
	for _, key := range []string{standard, s.Key} {
		ciphertexts[key] = apitest.EncryptText(t, s.Nodes[0].Installation, &key)
	}

	const data = ` --database "$DATABASE" --seal-key "$SEAL_KEY"`
	s.Shell("keyward admin backup --to backup.kwb" + data)
	for key := range ciphertexts {
		must.Get(client.ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &key}))
	}
	s.Shell("keyward clock advance 31d")
	s.Await("the deletions", func() bool { return apitest.CountKeys(t, s.Nodes[0].Installation) == 0 })

	s.Shell("AWS_ENDPOINT_URL=" + s.Join("").Endpoint +
		" keyward admin restore-keys --file backup.kwb --missing --key " + standard + " --key " + s.Key + data)

	for key, ciphertext := range ciphertexts {
		must.Get(client.EnableKey(t.Context(), &kms.EnableKeyInput{KeyId: &key}))
		for _, n := range s.Nodes {
			s.Await("the returned key", func() bool {
				_, err := n.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: ciphertext})
				return err == nil
			})
		}
	}
}
