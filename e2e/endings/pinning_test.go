//go:build long

package endings

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/operator"
)

// TestExpiredClusterCertificate uses a cluster a year after its certificate and its CA have expired.
func TestExpiredClusterCertificate(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	s := startExample(t)
	s.i.Shell(s.dir, `export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")
		keyward cloudhsm-cli user create --username app --role crypto-user --password password1
		export CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=app:password1
		keyward cloudhsm-cli key generate-asymmetric-pair ec --curve prime256v1 \
			--public-label public --private-label private --private-attributes sign=true
		keyward cloudhsm-cli key generate-file --encoding pem --path public.pem --filter attr.label=public
		umask 077; echo correct horse battery staple >passphrase
		keyward admin backup --to old.kwb --passphrase-file passphrase`, "")
	s.removePin()

	s.restartAt(lifespan)
	s.awaitOldData()
	s.signWithPKCS11()
	s.i.Await("the doctor to exit with status 0", func() bool {
		return s.i.Shell(s.dir, "keyward doctor >report && echo healthy || true", "") != ""
	})
	keywardtest.WantTexts(t, keywardtest.Unwrap(s.i.Shell(s.dir, "cat report", "")), "certificate expired on")

	t.Log("replacing the HSMs")
	s.replaceHsms()
	s.awaitOldData()

	t.Log("restoring a cluster backup")
	s.moveToRestoredCluster()
	s.awaitOldData()

	t.Log("restoring the backup file")
	s.i.Stop()
	s.i.Shell(s.dir, `keyward admin restore --check old.kwb --passphrase-file passphrase
		keyward admin restore old.kwb --data restored --passphrase-file passphrase`, "")
	s.i = keywardtest.Prepare(t, keywardtest.Options{Binary: s.i.Binary, Data: filepath.Join(s.dir, "restored")})
	s.i.Up()
	s.awaitOldData()
}

// TestClientWithoutPin follows a client that knows only the CA through the warning, the failure and
// each way to get the pin.
func TestClientWithoutPin(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	s := startExample(t)
	ca := filepath.Join(s.i.Data, "ExampleKeyStore", "customerCA.crt")
	configure := func(trusted string) {
		s.wantRemote(0, "saved", "cloudhsm-cli", "configure", "--cluster-id", *s.store.CloudHsmClusterId,
			"-a", s.hsmAddress(), "--hsm-ca-cert", trusted)
	}
	visit := func(age time.Duration) {
		s.restartAt(age)
		s.awaitOldData()
		keywardtest.BuildLibrary(t, filepath.Dir(s.i.Binary))
		configure(ca)
	}

	visit(10*year - 30*day)
	s.wantRemote(0, "! pinning", "pkcs11", "check")
	s.wantRemote(1, "✗ pinning", "pkcs11", "check", "--fail-on-expiry")

	visit(lifespan)
	s.wantRemote(1, "this client has not pinned it", "pkcs11", "check")

	t.Log("an access key lets the client look up the pin")
	const withAccessKey = "env -u KEYWARD_DATA -u XDG_CONFIG_HOME -u SUDO_USER HOME=$PWD keyward cloudhsm-cli "
	s.i.Shell(s.dir, withAccessKey+"user list", "")

	t.Log("the cluster certificate replaces the CA")
	configure(s.saveClusterCertificate())
	s.wantRemote(0, "✓ cluster", "pkcs11", "check", "--fail-on-expiry")

	t.Log("configuring with an access key saves the pin, and configuring without one keeps it")
	s.i.Shell(s.dir, withAccessKey+"configure --cluster-id "+*s.store.CloudHsmClusterId, "")
	configure(ca)
	s.wantRemote(0, "✓ cluster", "pkcs11", "check", "--fail-on-expiry")
}

// TestPinAppliesWithClusterID follows the error's advice on a client that selects its cluster by ID.
func TestPinAppliesWithClusterID(t *testing.T) {
	t.Parallel()
	s := startExample(t)
	s.restartAt(lifespan)
	s.awaitOldData()

	id := *s.store.CloudHsmClusterId
	ca := filepath.Join(s.i.Data, "ExampleKeyStore", "customerCA.crt")
	s.wantRemote(0, "saved", "cloudhsm-cli", "configure", "--cluster-id", id, "-a", s.hsmAddress(), "--hsm-ca-cert", ca)
	listUsers := []string{"cloudhsm-cli", "user", "list", "--cluster-id", id}

	s.wantRemote(0, "", "cloudhsm-cli", "configure-cli", "--hsm-ca-cert", ca)
	s.wantRemote(1, "run configure-cli --hsm-ca-cert FILE", listUsers...)

	s.wantRemote(0, "", "cloudhsm-cli", "configure-cli", "--hsm-ca-cert", s.saveClusterCertificate())
	s.wantRemote(0, "kmsuser", listUsers...)
}

func TestNewKeyStoreOnExpiredCluster(t *testing.T) {
	t.Parallel()
	s := &single{life: &life{t: t, dir: t.TempDir(), born: time.Now()}}
	s.i = keywardtest.Start(t, keywardtest.Options{})
	ctx := t.Context()

	old := must.Value(s.kms().DescribeCustomKeyStores(ctx, nil))(t).CustomKeyStores[0]
	id := old.CustomKeyStoreId
	must.Value(s.kms().DisconnectCustomKeyStore(ctx, &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: id}))(t)
	wait.Success(t, time.Minute, "the example key store to be deleted", func() error {
		_, err := s.kms().DeleteCustomKeyStore(ctx, &kms.DeleteCustomKeyStoreInput{CustomKeyStoreId: id})
		return err
	})

	s.restartAt(lifespan)
	s.i.Shell(s.dir, `keyward admin ready --hsms --wait 1m
		export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")
		keyward cloudhsm-cli user change-password --username kmsuser --role crypto-user --password password1`, "")

	id = must.Value(s.kms().CreateCustomKeyStore(ctx, &kms.CreateCustomKeyStoreInput{
		CustomKeyStoreName:     new("Later"),
		CloudHsmClusterId:      old.CloudHsmClusterId,
		TrustAnchorCertificate: old.TrustAnchorCertificate,
		KeyStorePassword:       new("password1"),
	}))(t).CustomKeyStoreId
	must.Value(s.kms().ConnectCustomKeyStore(ctx, &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: id}))(t)

	wait.Success(t, time.Minute, "the new key store to create a key", func() error {
		_, err := s.kms().CreateKey(ctx, &kms.CreateKeyInput{Origin: "AWS_CLOUDHSM", CustomKeyStoreId: id})
		return err
	})
}

func TestExpiredHardwareCertificates(t *testing.T) {
	t.Parallel()
	s := startExample(t)

	s.restartAt(31 * year)
	s.awaitOldData()
	s.awaitDiagnosis(`The hardware certificate of \S+ expired on`)

	s.replaceHsms()
	s.awaitOldData()
	s.i.Shell(s.dir, `keyward doctor >report || true; grep CONNECTED report; fails grep 'hardware certificate' report`, "")
}

// removePin gives the data directory the client configuration that releases up to 0.6.0 wrote.
func (s *single) removePin() {
	dir := clusterconfig.DirIn(s.i.Data)
	config := must.Value(clusterconfig.Load(dir, *s.store.CloudHsmClusterId))(s.t)
	if config.ClusterCertificate == "" {
		s.t.Error("the configuration of a new cluster has no pin")
	}

	config.ClusterCertificate = ""
	must.Do(s.t, clusterconfig.Save(dir, config))
}

// signWithPKCS11 signs as a local application without an access key, and verifies the signature.
func (s *single) signWithPKCS11() {
	keywardtest.BuildLibrary(s.t, filepath.Dir(s.i.Binary))
	s.i.Shell(s.dir, `unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
		echo message >message
		pkcs11-tool --module "$(dirname "$(command -v keyward)")/libkeyward-pkcs11.so" --login --pin app:password1 \
			--sign --mechanism ECDSA-SHA256 --signature-format openssl --input-file message --output-file signature
		openssl dgst -sha256 -verify public.pem -signature signature message`, "")
}

// moveToRestoredCluster backs up the cluster, and connects the key store to a restored copy.
func (s *single) moveToRestoredCluster() {
	ctx := s.t.Context()
	var backups operator.BackUpClustersOutput
	must.Do(s.t, operatorclient.New(s.config()).Call(ctx, "BackUpClusters", &operator.BackUpClustersInput{}, &backups))

	original := s.cluster()
	restored := must.Value(s.cloudHSM().CreateCluster(ctx, &cloudhsmv2.CreateClusterInput{
		HsmType:        original.HsmType,
		Mode:           original.Mode,
		SourceBackupId: backups.Clusters[0].BackupId,
		SubnetIds:      []string{*original.Hsms[0].SubnetId, *original.Hsms[1].SubnetId},
	}))(s.t)
	s.store.CloudHsmClusterId = restored.Cluster.ClusterId
	for _, h := range original.Hsms {
		s.addHsm(h.AvailabilityZone)
	}

	id := s.store.CustomKeyStoreId
	must.Value(s.kms().DisconnectCustomKeyStore(ctx, &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: id}))(s.t)
	wait.Success(s.t, time.Minute, "the key store to move", func() error {
		in := &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: id, CloudHsmClusterId: s.store.CloudHsmClusterId}
		_, err := s.kms().UpdateCustomKeyStore(ctx, in)
		return err
	})
	must.Value(s.kms().ConnectCustomKeyStore(ctx, &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: id}))(s.t)
}
