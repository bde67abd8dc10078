//go:build long

package keystore

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
)

// recovery recovers key material (AWS KMS Developer Guide, "Troubleshooting a custom key store", "How to recover deleted key
// material for a KMS key") on an installation that is killed repeatedly.
type recovery struct {
	exampletest.Owner
	t            *testing.T
	i            *keywardtest.Installation
	old, cluster string
	key          string
	sealed       []byte
	backup       *string
}

// TestRecoverDeletedMaterialAcrossKills deletes a key from the HSMs and restores it from a backup. It kills all processes while
// the backup is created and while it is restored.
func TestRecoverDeletedMaterialAcrossKills(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}})
	r := recovery{Owner: exampletest.NewOwner(t, i), t: t, i: i, key: *exampletest.CreateKey(t, i)}
	r.old = aws.ToString(exampletest.Cluster(t, i).ClusterId)
	out, err := i.KMS().Encrypt(t.Context(), &kms.EncryptInput{KeyId: &r.key, Plaintext: []byte("attack at dawn")})
	if err != nil {
		t.Fatal(err)
	}
	r.sealed = out.CiphertextBlob

	r.awaitBackup()
	r.deleteMaterial()
	i.Await("the key without material to read Unavailable", func() bool {
		described, err := i.KMS().DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: &r.key})
		return err == nil && described.KeyMetadata.KeyState == types.KeyStateUnavailable
	})
	var gone *types.KMSInvalidStateException
	if _, err := r.decrypt(); !errors.As(err, &gone) || gone.ErrorMessage() != keyARN(t, i, r.key)+" is unavailable." {
		t.Fatalf("with its material deleted: %v", err)
	}
	r.restore()
	r.move()
	if text, err := r.decrypt(); err != nil || text != "attack at dawn" {
		t.Errorf("recovered: %q, %v", text, err)
	}
}

// killAfter kills all processes after a random time, at most the given one, and restarts the installation.
func (r *recovery) killAfter(most time.Duration) {
	r.t.Helper()
	<-time.After(rand.N(most)) // not a wait for anything
	r.i.Kill()
	r.i.Up()
}

// awaitBackup advances the clock by a day, so that a backup with the key is created, and kills all processes meanwhile.
func (r *recovery) awaitBackup() {
	r.t.Helper()
	const newest = "aws cloudhsmv2 describe-backups --filters clusterIds=$1,states=READY --query 'Backups[0].BackupId' --output text"
	newestReady := func() string {
		return strings.TrimSpace(r.i.Shell(r.t.TempDir(), strings.ReplaceAll(newest, "$1", r.old), ""))
	}
	before := newestReady()
	r.i.Shell(r.t.TempDir(), "keyward clock advance 25h", "")
	r.killAfter(100 * time.Millisecond)
	r.i.Await("the daily backup", func() bool { return newestReady() != before })
	r.backup = aws.String(newestReady())
}

func (r *recovery) decrypt() (string, error) {
	out, err := r.i.KMS().Decrypt(r.t.Context(), &kms.DecryptInput{CiphertextBlob: r.sealed})
	if err != nil {
		return "", err
	}
	return string(out.Plaintext), nil
}

// deleteMaterial deletes the KMS key's material from the HSMs.
func (r *recovery) deleteMaterial() {
	r.t.Helper()
	r.i.AwaitHSMs()
	r.Disconnect()
	s := exampletest.NewOperator(r.t, r.i).Open()
	s.Want(exampletest.AdminIn, "login --username admin --role admin", exampletest.NewOperator(r.t, r.i).AdminPassword)
	s.Want(exampletest.KmsuserIs, "user change-password --username kmsuser --role crypto-user", "tempPassword1", "tempPassword1")
	s.Want(exampletest.KmsuserIs, "login --username kmsuser --role crypto-user", "tempPassword1")
	if got := s.Run(`key delete --filter attr.label="` + keyARN(r.t, r.i, r.key) + `"`); !strings.Contains(got, `"error_code": 0`) {
		r.t.Fatal(got)
	}
	s.Want(exampletest.LoggedOut, "logout")
	s.Quit()
	r.Update("tempPassword1")
	r.Connect(types.ConnectionStateTypeConnected, "")
}

// restore creates a cluster of two HSMs from the backup, and kills all processes after each CreateHsm.
func (r *recovery) restore() {
	r.t.Helper()
	original := exampletest.Cluster(r.t, r.i)
	var subnets []string
	for _, s := range original.SubnetMapping {
		subnets = append(subnets, s)
	}
	made, err := r.i.CloudHSM().CreateCluster(r.t.Context(), &cloudhsmv2.CreateClusterInput{
		HsmType: original.HsmType, Mode: original.Mode, SubnetIds: subnets, SourceBackupId: r.backup,
	})
	if err != nil {
		r.t.Fatal(err)
	}
	r.cluster = *made.Cluster.ClusterId
	if aws.ToString(made.Cluster.Certificates.ClusterCertificate) != aws.ToString(original.Certificates.ClusterCertificate) {
		r.t.Error("the related cluster has another certificate")
	}
	r.i.Await("the cluster to be ACTIVE", func() bool { return r.described().State == hsmtypes.ClusterStateActive })
	for n, zone := range []string{"us-east-1a", "us-east-1b"} {
		if _, err := r.i.CloudHSM().CreateHsm(r.t.Context(), &cloudhsmv2.CreateHsmInput{ClusterId: &r.cluster, AvailabilityZone: &zone}); err != nil {
			r.t.Fatal(err)
		}
		r.killAfter(time.Second)
		r.i.Await("the HSM to be ACTIVE", func() bool { return exampletest.ActiveHSMs(r.described()) == n+1 })
	}
}

func (r *recovery) described() hsmtypes.Cluster {
	r.t.Helper()
	page, err := r.i.CloudHSM().DescribeClusters(r.t.Context(), &cloudhsmv2.DescribeClustersInput{
		Filters: map[string][]string{"clusterIds": {r.cluster}},
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return page.Clusters[0]
}

// move connects the key store to the restored cluster. It sets a new password for kmsuser, because the backup contains an older
// one than the store uses.
func (r *recovery) move() {
	r.t.Helper()
	r.i.AwaitHSMs()
	r.Disconnect()
	_, err := r.i.KMS().UpdateCustomKeyStore(r.t.Context(), &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: r.StoreID, CloudHsmClusterId: &r.cluster})
	if err != nil {
		r.t.Fatal(err)
	}
	r.i.Shell(r.t.TempDir(), `keyward cloudhsm-cli configure --cluster-id `+r.cluster+` --hsm-ca-cert "$KEYWARD_DATA/ExampleKeyStore/customerCA.crt"`, "")
	o := exampletest.NewOperator(r.t, r.i)
	o.ClusterID = r.cluster
	s := o.Open()
	s.Want(exampletest.AdminIn, "login --username admin --role admin", o.AdminPassword)
	s.Want(exampletest.KmsuserIs, "user change-password --username kmsuser --role crypto-user", "recovered1", "recovered1")
	s.Want(exampletest.LoggedOut, "logout")
	s.Quit()
	r.Update("recovered1")
	r.Connect(types.ConnectionStateTypeConnected, "")
}
