//go:build long

// Package repairs tests `keyward key-store` beside an older key store that must serve every request.
package repairs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/delay"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/provision"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) {
	keywardtest.DeliverHangups()
	postgrestest.Main(m, keywardtest.Cleanup)
}

type state = types.ConnectionStateType

const (
	connected     = types.ConnectionStateTypeConnected
	connecting    = types.ConnectionStateTypeConnecting
	disconnected  = types.ConnectionStateTypeDisconnected
	disconnecting = types.ConnectionStateTypeDisconnecting
	failed        = types.ConnectionStateTypeFailed
)

const storeName = provision.ExampleName

// site is an installation whose example key store has encrypted some data.
type site struct {
	*keywardtest.Installation
	t          *testing.T
	dir        string
	password   string // of the HSM admin
	id         *string
	ciphertext []byte
	keys       []testKey // see newKey
}

func newSite(t *testing.T) *site {
	i := exampletest.StartBesideOlderStore(t, exampletest.DefaultHsmQuota)
	return openSite(t, i, t.TempDir(), i.Data)
}

// openSite uses dir as the home directory. The key store's files are in a subdirectory of data.
func openSite(t *testing.T, i *keywardtest.Installation, dir, data string) *site {
	password := must.Value(provision.ReadAdminPassword(data))(t)
	s := &site{Installation: i, t: t, dir: dir, password: string(password.Expose())}
	s.id = s.store().CustomKeyStoreId

	in := &kms.EncryptInput{KeyId: s.createKey(), Plaintext: []byte("text")}
	s.ciphertext = must.Value(s.KMS().Encrypt(t.Context(), in))(t).CiphertextBlob
	return s
}

// subtest stops after a failure, because the next subtest would start with a broken key store.
func (s *site) subtest(name string, f func()) {
	parent := s.t
	passed := parent.Run(name, func(t *testing.T) {
		s.t = t
		s.T = t
		f()
	})

	s.t = parent
	s.T = parent
	if !passed {
		parent.FailNow()
	}
}

func (s *site) store() types.CustomKeyStoresListEntry {
	return exampletest.StoreNamed(s.t, s.Installation, storeName)
}

func (s *site) clusters() []hsmtypes.Cluster {
	return must.Value(s.CloudHSM().DescribeClusters(s.t.Context(), &cloudhsmv2.DescribeClustersInput{}))(s.t).Clusters
}

func (s *site) cluster() hsmtypes.Cluster {
	id := *s.store().CloudHsmClusterId
	all := s.clusters()
	return all[slices.IndexFunc(all, func(c hsmtypes.Cluster) bool { return *c.ClusterId == id })]
}

func (s *site) createKey() *string {
	in := &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: s.id}
	return must.Value(s.KMS().CreateKey(s.t.Context(), in))(s.t).KeyMetadata.Arn
}

// sh runs a script in which hsm runs CloudHSM CLI as the admin.
func (s *site) sh(script string) string {
	s.t.Helper()

	cluster := s.cluster()
	prelude := fmt.Sprintf(`STORE=%s CLUSTER=%s GROUP=%s
export HOME=$PWD CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:%s
hsm() { keyward cloudhsm-cli --cluster-id $CLUSTER "$@"; }
`, *s.id, *cluster.ClusterId, *cluster.SecurityGroup, s.password)
	return strings.TrimSpace(s.Shell(s.dir, prelude+script, ""))
}

func (s *site) await(want state) {
	s.t.Helper()
	wait.For(s.t, "the key store to be "+string(want), func() bool { return s.store().ConnectionState == want })
}

func (s *site) disconnect() {
	must.Value(s.KMS().DisconnectCustomKeyStore(s.t.Context(), &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: s.id}))(s.t)
	s.await(disconnected)
}

func (s *site) connect(result state) {
	must.Value(s.KMS().ConnectCustomKeyStore(s.t.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: s.id}))(s.t)
	s.await(result)
}

func (s *site) decrypt(ctx context.Context) error {
	_, err := s.KMS().Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: s.ciphertext})
	return err
}

// expect checks the connection state, and that a connected key store decrypts the old data.
func (s *site) expect(want state) {
	s.t.Helper()

	if store := s.store(); store.ConnectionState != want {
		s.t.Fatalf("the key store is %s %s, want %s", store.ConnectionState, store.ConnectionErrorCode, want)
	}
	if want == connected {
		must.Do(s.t, s.decrypt(s.t.Context()))
	}
}

// underTraffic fails the test if any request to the key store fails while f runs.
func (s *site) underTraffic(f func()) {
	t := s.t
	running, stop := context.WithCancel(t.Context())

	var traffic sync.WaitGroup
	defer traffic.Wait()
	defer stop()

	client := s.KMS() // does not retry
	traffic.Go(func() {
		for delay.Sleep(running, 5*time.Millisecond) {
			if _, err := client.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: s.ciphertext}); err != nil {
				t.Errorf("a request failed: %v", err)
				return
			}
		}
	})
	f()
}

// pauseHSMs keeps the key store in a transitional state until resume is called.
func (s *site) pauseHSMs() (resume func()) {
	own := s.cluster().Hsms
	processes := slices.DeleteFunc(s.HSMs(), func(process keywardtest.HSM) bool {
		return !slices.ContainsFunc(own, func(h hsmtypes.Hsm) bool { return *h.HsmId == process.ID })
	})

	signal := func(signal syscall.Signal) {
		for _, process := range processes {
			_ = syscall.Kill(process.PID, signal) // the expected state shows whether it worked
		}
	}
	signal(syscall.SIGSTOP)

	resume = sync.OnceFunc(func() { signal(syscall.SIGCONT) })
	s.t.Cleanup(resume)
	return resume
}

// failWithWrongPassword leaves the key store FAILED with INVALID_CREDENTIALS.
func (s *site) failWithWrongPassword() {
	s.disconnect()
	in := &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: s.id, KeyStorePassword: aws.String("notThePassword")}
	must.Value(s.KMS().UpdateCustomKeyStore(s.t.Context(), in))(s.t)
	s.connect(failed)
}

// failTemporarily leaves the key store FAILED because of a session that has since ended.
func (s *site) failTemporarily() {
	s.disconnect()
	s.sh(`hsm user change-password --username kmsuser --role crypto-user --password byHand123
aws kms update-custom-key-store --custom-key-store-id $STORE --key-store-password byHand123
rm -f screen
{
  echo login --username kmsuser --role crypto-user --password byHand123
  until grep -qs error_code screen; do sleep 0.1; done
  aws kms connect-custom-key-store --custom-key-store-id $STORE
  keyward wait key-store $STORE --state FAILED >&2
} | hsm interactive > screen`)
}

// createOrphans returns the ARNs of keys that KMS deleted while the key store was disconnected.
func (s *site) createOrphans(count int) (keys []string) {
	for range count {
		in := &kms.ScheduleKeyDeletionInput{KeyId: s.createKey(), PendingWindowInDays: aws.Int32(7)}
		keys = append(keys, *must.Value(s.KMS().ScheduleKeyDeletion(s.t.Context(), in))(s.t).KeyId)
	}

	s.disconnect()
	s.sh("keyward clock advance 8d")
	wait.For(s.t, "the deletions", func() bool {
		return s.sh(`aws cloudtrail lookup-events --query 'length(Events)' \
  --lookup-attributes AttributeKey=EventName,AttributeValue=DeleteKey`) == fmt.Sprint(count)
	})
	s.connect(connected)
	return keys
}

func (s *site) hasMaterial(key string) bool {
	return s.sh("hsm key list --filter attr.label="+key+" | jq .data.total_key_count") != "0"
}

// backUp returns the ID of a new cluster backup.
func (s *site) backUp() string {
	return s.sh(`old=$(keyward wait backup $CLUSTER)
keyward clock advance 25h >&2
keyward wait backup $CLUSTER --after $old`)
}

// secure gives the admin MFA, and requires approvals from the admin and bob.
func (s *site) secure() {
	s.sh(`for name in admin bob; do
  openssl genrsa -out $name.key 2048
  openssl rsa -in $name.key -pubout -out $name.pub
done
hsm user create --username bob --role admin --password bobsPassword

{
  until grep -qs unsigned mfa.json; do sleep 0.1; done
  keyward key-store sign mfa.json --mfa --private-key admin.key >&2
  printf '\nadmin.pub\n'
} | hsm user change-mfa token-sign --username admin --role admin --token mfa.json --change-password "${CLOUDHSM_PIN#*:}"

CLOUDHSM_PIN=bob:bobsPassword
hsm quorum token-sign generate --service registration --token bob.json
keyward key-store sign bob.json --mfa --private-key bob.key
hsm user change-quorum token-sign register --public-key bob.pub --signed-token bob.json
hsm quorum token-sign set-quorum-value --service user --value 2`)
}
