//go:build long

package keystore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/provision"
)

// TestOneHSMDiesUnderLoad kills one HSM after the other while clients use the key store. No call may fail.
func TestOneHSMDiesUnderLoad(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Race: true})
	key := *exampletest.CreateKey(t, i)
	stop := apitest.Load(t, i, key, 8)
	for round := range 4 {
		victim := awaitBothHSMs(t, i)[round%2]
		if err := syscall.Kill(victim.PID, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		i.Await("the killed HSM to run again", func() bool {
			for _, h := range i.HSMs() {
				if h.ID == victim.ID && h.PID != victim.PID {
					return exampletest.ActiveHSMs(exampletest.Cluster(t, i)) == 2
				}
			}
			return false
		})
	}
	awaitBothHSMs(t, i)
	if calls := stop(); calls == 0 {
		t.Error("the clients made no calls")
	}
}

// awaitBothHSMs waits until the key store has a session on two HSMs, and returns their processes. A new key alone does not show that: on
// a busy machine, one HSM may be fenced while the key is being created.
func awaitBothHSMs(t *testing.T, i *keywardtest.Installation) (hsms []keywardtest.HSM) {
	t.Helper()
	both := func() bool {
		hsms = i.HSMs()
		return len(hsms) == 2 && exampletest.ActiveHSMs(exampletest.Cluster(t, i)) == 2
	}
	i.Await("a session on both HSMs", func() bool { return both() && canCreate(t, i) && both() })
	return hsms
}

// canCreate reports whether a key can be created, which needs both HSMs.
func canCreate(t *testing.T, i *keywardtest.Installation) bool {
	_, err := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{
		Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: exampletest.Store(t, i).CustomKeyStoreId,
	})
	return err == nil
}

// TestOneHSMIsGoneForGood kills an HSM and deletes its folder. Keys can still be used and the key store can be disconnected and
// connected, but keys cannot be created until the HSM is replaced.
func TestOneHSMIsGoneForGood(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	key, store := *exampletest.CreateKey(t, i), exampletest.Store(t, i).CustomKeyStoreId
	stop := apitest.Load(t, i, key, 8)
	victim := i.HSMs()[0]
	// RemoveAll would race with the HSM's writes. The supervisor may kill the HSM before this test does.
	if err := os.Rename(filepath.Join(i.Data, "hsms", victim.ID), filepath.Join(t.TempDir(), "gone")); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(victim.PID, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
		t.Fatal(err)
	}
	i.Await("the HSM to read DEGRADED", func() bool { return exampletest.ActiveHSMs(exampletest.Cluster(t, i)) == 1 })
	stop()

	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if _, err := i.KMS().DisconnectCustomKeyStore(ctx, &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: store}); err != nil {
		t.Fatal(err)
	}
	i.Await("DISCONNECTED", func() bool { return exampletest.Store(t, i).ConnectionState == types.ConnectionStateTypeDisconnected })
	if _, err := i.KMS().ConnectCustomKeyStore(ctx, &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: store}); err != nil {
		t.Fatal(err)
	}
	i.Await("the end of CONNECTING", func() bool { return exampletest.Store(t, i).ConnectionState != types.ConnectionStateTypeConnecting })
	if s := exampletest.Store(t, i); s.ConnectionState != types.ConnectionStateTypeConnected {
		t.Fatalf("with one HSM left the store is %s %s", s.ConnectionState, s.ConnectionErrorCode)
	}
	if err := ctx.Err(); err != nil {
		t.Errorf("disconnecting and connecting took %v, more than 10 s", time.Since(began))
	}
	if err := apitest.RoundTrip(t.Context(), i.KMS(), key, []byte("alone")); err != nil {
		t.Error(err)
	}

	_, err := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: store})
	var refused *types.CloudHsmClusterInvalidConfigurationException
	if !errors.As(err, &refused) {
		t.Errorf("creating a key with one HSM: %v; want CloudHsmClusterInvalidConfigurationException", err)
	}

	cluster := exampletest.Cluster(t, i)
	zone := ""
	for _, h := range cluster.Hsms {
		if aws.ToString(h.HsmId) == victim.ID {
			zone = aws.ToString(h.AvailabilityZone)
		}
	}
	if _, err := i.CloudHSM().DeleteHsm(t.Context(), &cloudhsmv2.DeleteHsmInput{ClusterId: cluster.ClusterId, HsmId: &victim.ID}); err != nil {
		t.Fatal(err)
	}
	i.Await("the dead HSM to leave the list", func() bool { return len(exampletest.Cluster(t, i).Hsms) == 1 })
	if _, err := i.CloudHSM().CreateHsm(t.Context(), &cloudhsmv2.CreateHsmInput{ClusterId: cluster.ClusterId, AvailabilityZone: &zone}); err != nil {
		t.Fatal(err)
	}
	i.Await("the replacement", func() bool { return exampletest.ActiveHSMs(exampletest.Cluster(t, i)) == 2 })
	i.Await("a key to be created again", func() bool { return canCreate(t, i) })
	if err := apitest.RoundTrip(t.Context(), i.KMS(), key, []byte("together")); err != nil {
		t.Error(err)
	}
}

// TestFirstCallsAfterARestart uses the key store while its HSMs start and elect a leader. No call may fail.
func TestFirstCallsAfterARestart(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	key := *exampletest.CreateKey(t, i)
	for range 3 {
		i.Kill()
		i.Up()
		exampletest.CreateKey(t, i)
		if err := apitest.RoundTrip(t.Context(), i.KMS(), key, []byte("early")); err != nil {
			t.Error(err)
		}
	}
}

// acknowledged lists everything that successful calls created.
type acknowledged struct {
	mu      sync.Mutex // guards the other fields
	keys    []string
	aliases []keptAlias
	sealed  []keptCiphertext
	users   []string // crypto users of the HSMs
}

type keptAlias struct{ name, key string }

type keptCiphertext struct {
	plaintext  string
	ciphertext []byte
}

// marks counts the elements of each list that earlier checks found.
type marks struct{ keys, aliases, sealed int }

// TestKillEverything kills all processes at random moments while clients encrypt and create keys, aliases and HSM users.
// Everything that was acknowledged must exist after the restart.
func TestKillEverything(t *testing.T) {
	t.Parallel()
	rounds := 20
	if testing.Short() {
		rounds = 3
	}
	i := keywardtest.Start(t, keywardtest.Options{})
	all := &acknowledged{}
	all.keys = append(all.keys, *exampletest.CreateKey(t, i))
	store := exampletest.Store(t, i).CustomKeyStoreId
	admin, seen := newAdministrator(t, i), marks{}
	for round := range rounds {
		ctx, cancel := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		for w := range 4 {
			client := i.KMS()
			writers.Go(func() { all.write(ctx, client, store, fmt.Sprintf("%d-%d", round, w)) })
		}
		operator, err := admin.open(ctx)
		if err != nil {
			t.Fatal(err)
		}
		created := make(chan struct{})
		writers.Go(func() {
			all.addUsers(ctx, operator, fmt.Sprintf("u%d", round), sync.OnceFunc(func() { close(created) }))
		})
		// Hashing passwords is slow, so without this wait some rounds would create no user.
		wait.Receive(t, time.Minute, "a user to be created", created)
		// Not a wait for anything: the test kills at a random moment.
		<-time.After(time.Duration(rand.IntN(2000)) * time.Millisecond)
		i.Kill()
		cancel()
		writers.Wait()
		i.Up()
		// Check new resources in each round, to find a loss close to its cause, and all of them in the last round.
		if round == rounds-1 {
			seen = marks{}
		}
		seen = all.check(t, i, seen)
		if t.Failed() {
			t.Fatalf("lost in round %d", round)
		}
		i.AwaitHSMs() // for the administrator
	}
	all.checkUsers(t, admin)
	t.Logf("%d keys, %d aliases, %d ciphertexts, %d users survived %d kills",
		len(all.keys), len(all.aliases), len(all.sealed), len(all.users), rounds)
}

// write creates keys and aliases and encrypts until ctx ends, and records what was acknowledged.
func (k *acknowledged) write(ctx context.Context, client *kms.Client, store *string, name string) {
	for n := 0; ctx.Err() == nil; n++ {
		in := &kms.CreateKeyInput{}
		if n%2 == 0 {
			in = &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: store}
		}
		made, err := client.CreateKey(ctx, in)
		if err != nil {
			continue // expected: the service was killed, or not all HSMs are ready yet
		}
		key := aws.ToString(made.KeyMetadata.KeyId)
		k.remember(func() { k.keys = append(k.keys, key) })
		alias := fmt.Sprintf("alias/%s-%d", name, n)
		if _, err := client.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: &alias, TargetKeyId: &key}); err == nil {
			k.remember(func() { k.aliases = append(k.aliases, keptAlias{alias, key}) })
		}
		sealed, err := client.Encrypt(ctx, &kms.EncryptInput{KeyId: &key, Plaintext: []byte(alias)})
		if err == nil {
			k.remember(func() { k.sealed = append(k.sealed, keptCiphertext{alias, sealed.CiphertextBlob}) })
		}
	}
}

func (k *acknowledged) remember(f func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	f()
}

// check checks everything that was acknowledged after the marks, and returns new marks.
func (k *acknowledged) check(t *testing.T, i *keywardtest.Installation, since marks) marks {
	t.Helper()
	client := i.KMS()
	for _, key := range k.keys[since.keys:] {
		if _, err := client.DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: &key}); err != nil {
			t.Errorf("key %s: %v", key, err)
		}
	}
	for _, alias := range k.aliases[since.aliases:] {
		described, err := client.DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: &alias.name})
		if err != nil || aws.ToString(described.KeyMetadata.KeyId) != alias.key {
			t.Errorf("%s: %v, %v", alias.name, described, err)
		}
	}
	for _, sealed := range k.sealed[since.sealed:] {
		opened, err := client.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: sealed.ciphertext})
		if err != nil || string(opened.Plaintext) != sealed.plaintext {
			t.Errorf("ciphertext of %q: %v", sealed.plaintext, err)
		}
	}
	if s := exampletest.Store(t, i); s.ConnectionState != types.ConnectionStateTypeConnected {
		t.Errorf("the store is %s %s", s.ConnectionState, s.ConnectionErrorCode)
	}
	return marks{len(k.keys), len(k.aliases), len(k.sealed)}
}

// administrator can log in to the HSMs of the example cluster.
type administrator struct {
	addresses []string
	anchor    []byte
	password  []byte
}

func newAdministrator(t *testing.T, i *keywardtest.Installation) administrator {
	t.Helper()
	password, err := provision.ReadAdminPassword(i.Data)
	if err != nil {
		t.Fatal(err)
	}
	anchor, err := os.ReadFile(filepath.Join(i.Data, provision.ExampleName, provision.CAFile))
	if err != nil {
		t.Fatal(err)
	}
	a := administrator{anchor: anchor, password: password.Expose()}
	for _, h := range exampletest.Cluster(t, i).Hsms {
		a.addresses = append(a.addresses, aws.ToString(h.EniIp))
	}
	return a
}

// open connects and logs in. The caller must close the client.
func (a administrator) open(ctx context.Context) (*hsmclient.Cluster, error) {
	client, err := hsmclient.New(hsmclient.Config{
		TrustAnchor: a.anchor,
		Addresses:   func(context.Context) ([]string, error) { return a.addresses, nil },
	})
	if err != nil {
		return nil, err
	}
	if err := client.Connect(ctx); err != nil {
		return nil, errors.Join(err, client.Close())
	}
	_, err = client.Login(ctx, hsmclient.Credentials{User: "admin", Role: hsmproto.RoleAdmin, Password: secret.New(bytes.Clone(a.password))})
	if err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return client, nil
}

// addUsers creates crypto users until ctx ends, calls created after each of them, and closes client.
func (k *acknowledged) addUsers(ctx context.Context, client *hsmclient.Cluster, prefix string, created func()) {
	defer func() { _ = client.Close() }() // the HSMs may have been killed
	// A cluster has room for 1,024 users. These limits spread a round's share over its two seconds.
	const most, pace = 40, 50 * time.Millisecond
	tick := time.Tick(pace)
	for n, made := 0, 0; ctx.Err() == nil && made < most; n++ {
		name := fmt.Sprintf("%s_%d", prefix, n)
		if _, err := client.CreateUser(ctx, name, hsmproto.RoleCryptoUser, secret.FromString("password-of-"+name)); err == nil {
			k.remember(func() { k.users = append(k.users, name) })
			created()
			made++
		}
		<-tick
	}
}

func (k *acknowledged) checkUsers(t *testing.T, admin administrator) {
	t.Helper()
	client, err := admin.open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	listed, err := client.Users(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	there := map[string]bool{}
	for _, u := range listed.Users {
		there[u.Name] = true
	}
	for _, name := range k.users {
		if !there[name] {
			t.Errorf("user %s is gone", name)
		}
	}
}
