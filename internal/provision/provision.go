// Package provision builds an HSM cluster and a custom key store that are ready to use. It does what a customer would do:
// it calls the API, signs the cluster's certificate and creates the HSMs' users.
package provision

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/delay"
	"keyward/internal/base/durable"
	"keyward/internal/base/fault"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/base/secret"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/usertext"
	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// ExampleName is the name of the example, and of its subdirectory in the data directory.
const ExampleName = "ExampleKeyStore"

// OthersDir is the parent of the directories of all other key stores, in the data directory.
const OthersDir = "key-stores"

// Files in the directory.
const (
	CAFile       = "customerCA.crt" // the trust anchor of the cluster
	PasswordFile = "admin-password" // see ReadAdminPassword
)

const (
	clusterTag = "keyward:example"
	kmsuser    = "kmsuser"

	pollInterval = 10 * time.Millisecond
	usualStep    = time.Second // a step takes less on an ordinary machine
	stepTimeout  = 60 * time.Second
)

// Config is what Build needs of an installation.
type Config struct {
	Name     string // of the key store
	Count    int    // of HSMs, at least 2
	KMS      *kms.Client
	CloudHSM *cloudhsmv2.Client
	Endpoint string                                  // URL that the clients call, for the configuration of cloudhsm-cli
	Subnets  func(context.Context) ([]string, error) // returns the IDs of the cluster's subnets
	HSMs     HSMs
	Remote   bool   // the caller may be on a host that cannot reach the HSMs
	Data     string // the installation's data directory
	Dir      string // for the operator's files; Data has a place for them if it is empty
	// Deliver, if set, receives the password of the cluster's administrator, and no files are written.
	Deliver func(adminPassword secret.Bytes) error
	Again   bool // build a key store that has been built before, if it was deleted
	// Configure lets cloudhsm-cli find the cluster.
	Configure func(clusterconfig.Config) error
	Settings  Settings                               // stores the progress
	Sealer    Sealer                                 // encrypts the stored progress, which includes passwords
	Progress  func(step string, usual time.Duration) // called before each step, and with "" at the end
	Log       *slog.Logger
}

// HSMs are the installation's HSMs. Both methods take a cluster's ID and the "IP:port" of a network interface. *addressbook.Book implements it.
type HSMs interface {
	DialIn(ctx context.Context, clusterID, address string) (net.Conn, error)
	// SupervisorAt is hsmclient.Config.Supervisor.
	SupervisorAt(clusterID, address string) string
}

// Settings stores named values. Setting returns fault.ErrNotFound if there is no value.
type Settings interface {
	Setting(ctx context.Context, name string) ([]byte, error)
	PutSetting(ctx context.Context, name string, value []byte) error
}

// Sealer encrypts values. Open fails unless purpose is the one given to Seal.
type Sealer interface {
	Seal(purpose string, plaintext []byte) ([]byte, error)
	Open(purpose string, sealed []byte) ([]byte, error)
}

type builder struct {
	Config
	state state
}

// setting returns the name of the setting with the progress of a key store, which is also the purpose that it is sealed for.
func setting(store string) string {
	if store == ExampleName {
		return sealedsetting.ExampleStore
	}
	return sealedsetting.KeyStore(store)
}

// dir returns the directory with the files for the operator.
func (b *builder) dir() string {
	if b.Dir != "" {
		return b.Dir
	}
	if b.Name == ExampleName {
		return filepath.Join(b.Data, ExampleName)
	}
	return filepath.Join(b.Data, OthersDir, b.Name)
}

// state is what the next start needs if this one is interrupted.
type state struct {
	CAKey         []byte `json:"caKey,omitempty"` // PKCS #8; deleted once the cluster is initialised
	CACert        []byte `json:"caCert"`          // PEM
	AdminPassword []byte `json:"adminPassword,omitempty"`
	UserPassword  []byte `json:"userPassword,omitempty"`
	Done          bool   `json:"done"`
}

// Build creates the cluster and the key store, and connects the store. After an interruption at any point, the next call
// continues. Once the store has been connected, Build does nothing, even if the store has been deleted since. Neither does it
// change a key store of this name that a user created.
func Build(ctx context.Context, c Config) error {
	b := &builder{Config: c}
	if err := b.load(ctx); err != nil || b.state.Done && !c.Again {
		return err
	}
	if b.state.Done {
		b.state = state{}
	}
	if b.state.CACert == nil { // nothing has begun
		if there, err := b.exists(ctx); err != nil || there {
			return err
		}
	}
	if b.state.CACert == nil && c.Again { // new passwords would not fit the former cluster
		if err := b.requireNoCluster(ctx); err != nil {
			return err
		}
	}
	defer b.Progress("", 0)
	cluster := ""
	for _, step := range []struct {
		what string
		do   func(context.Context, *string) error
	}{
		{"making a customer CA", b.makeFiles},
		{"creating a cluster", b.createCluster},
		{"starting the first HSM", b.firstHsm},
		{"initialising the cluster", b.initialize},
		{"activating the cluster", b.activate},
		{"creating kmsuser", b.createUser}, // every further HSM would hash the admin's password again
		{"starting the other HSMs", b.moreHsms},
		{"creating and connecting the key store", b.connectStore},
	} {
		b.Progress(step.what, usualStep)
		limited, cancel := context.WithTimeout(ctx, stepTimeout)
		err := step.do(limited, &cluster)
		cancel()
		if err != nil {
			return fmt.Errorf("%s: %w", step.what, err)
		}
	}
	b.state = state{CACert: b.state.CACert, Done: true}
	return b.save(ctx)
}

// skippedSetting exists if the installation began without the example store.
const skippedSetting = "no example store"

// SkipExample records that the installation has no example store, unless Build has begun one.
func SkipExample(ctx context.Context, settings Settings) error {
	for _, name := range []string{skippedSetting, setting(ExampleName)} {
		if _, err := settings.Setting(ctx, name); !errors.Is(err, fault.ErrNotFound) {
			return err
		}
	}
	return settings.PutSetting(ctx, skippedSetting, []byte("true"))
}

// ExampleSkipped reports whether SkipExample has recorded that. A seed file or an operator can still build a store with the example's name.
func ExampleSkipped(ctx context.Context, settings Settings) (bool, error) {
	_, err := settings.Setting(ctx, skippedSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

func (b *builder) load(ctx context.Context) error {
	sealed, err := b.Settings.Setting(ctx, setting(b.Name))
	if errors.Is(err, fault.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	plain, err := b.Sealer.Open(setting(b.Name), sealed)
	if err != nil {
		return fmt.Errorf("decrypting the progress of the first start: %w", err)
	}
	defer clear(plain)
	return json.Unmarshal(plain, &b.state)
}

func (b *builder) save(ctx context.Context) error {
	plain, err := json.Marshal(b.state)
	if err != nil {
		return err
	}
	defer clear(plain)
	sealed, err := b.Sealer.Seal(setting(b.Name), plain)
	if err != nil {
		return err
	}
	return b.Settings.PutSetting(ctx, setting(b.Name), sealed)
}

// makeFiles generates the CA and the passwords, and writes the files for the operator.
func (b *builder) makeFiles(ctx context.Context, _ *string) error {
	if b.state.CACert == nil {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			return err
		}
		if b.state.CAKey, err = x509.MarshalPKCS8PrivateKey(key); err != nil {
			return err
		}
		if b.state.CACert, err = newAuthority(key); err != nil {
			return err
		}
		b.state.AdminPassword, b.state.UserPassword = password(), password()
		if err := b.save(ctx); err != nil {
			return err
		}
	}
	if b.Deliver != nil {
		return b.Deliver(secret.New(b.state.AdminPassword))
	}
	return servicedir.Change(b.dir(), b.writeCredentials)
}

func (b *builder) writeCredentials() error {
	dir := b.dir()
	if err := durable.Mkdir(dir); err != nil {
		return err
	}
	if err := durable.WriteFile(filepath.Join(dir, PasswordFile), append(b.state.AdminPassword, '\n')); err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(dir, CAFile), b.state.CACert)
}

// password returns 20 random letters and digits, which both the HSMs and the key store accept as a password.
func password() []byte { return []byte(rand.Text()[:20]) }

func (b *builder) requireNoCluster(ctx context.Context) error {
	var id string
	if err := b.findCluster(ctx, &id); err != nil || id == "" {
		return err
	}
	return fmt.Errorf("%s is left from a key store with this name: delete it, or choose another name", id)
}

// findCluster sets id if the key store's cluster exists.
func (b *builder) findCluster(ctx context.Context, id *string) error {
	for pages := cloudhsmv2.NewDescribeClustersPaginator(b.CloudHSM, &cloudhsmv2.DescribeClustersInput{}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return err
		}
		for _, c := range page.Clusters {
			tagged := slices.ContainsFunc(c.TagList, func(t hsmtypes.Tag) bool { return aws.ToString(t.Key) == clusterTag && aws.ToString(t.Value) == b.Name })
			if tagged && c.State != hsmtypes.ClusterStateDeleted {
				*id = aws.ToString(c.ClusterId)
			}
		}
	}
	return nil
}

func (b *builder) createCluster(ctx context.Context, id *string) error {
	if err := b.findCluster(ctx, id); err != nil {
		return err
	}
	if *id == "" {
		subnets, err := b.Subnets(ctx)
		if err != nil {
			return err
		}
		made, err := b.CloudHSM.CreateCluster(ctx, &cloudhsmv2.CreateClusterInput{
			HsmType: aws.String("hsm2m.medium"), Mode: hsmtypes.ClusterModeFips, SubnetIds: subnets,
			TagList: []hsmtypes.Tag{{Key: aws.String(clusterTag), Value: &b.Name}},
		})
		if err != nil {
			return err
		}
		*id = aws.ToString(made.Cluster.ClusterId)
	}
	return b.await(ctx, *id, func(c hsmtypes.Cluster) bool { return c.State != hsmtypes.ClusterStateCreateInProgress })
}

func (b *builder) firstHsm(ctx context.Context, id *string) error { return b.haveHsms(ctx, *id, 1) }

func (b *builder) moreHsms(ctx context.Context, id *string) error {
	return b.haveHsms(ctx, *id, b.Count)
}

// haveHsms creates HSMs until the cluster has n, each in another zone, and waits until they are active.
func (b *builder) haveHsms(ctx context.Context, id string, n int) error {
	cluster, err := b.cluster(ctx, id)
	if err != nil {
		return err
	}
	used := map[string]bool{}
	for _, h := range cluster.Hsms {
		used[aws.ToString(h.AvailabilityZone)] = true
	}
	for _, zone := range slices.Sorted(maps.Keys(cluster.SubnetMapping)) {
		if len(used) >= n {
			break
		}
		if used[zone] {
			continue
		}
		_, err := b.CloudHSM.CreateHsm(ctx, &cloudhsmv2.CreateHsmInput{ClusterId: &id, AvailabilityZone: aws.String(zone)})
		if err != nil {
			return err
		}
		used[zone] = true
	}
	return b.await(ctx, id, func(c hsmtypes.Cluster) bool { return activeHsms(c) >= n })
}

func activeHsms(c hsmtypes.Cluster) (n int) {
	for _, h := range c.Hsms {
		if h.State == hsmtypes.HsmStateActive {
			n++
		}
	}
	return n
}

func (b *builder) initialize(ctx context.Context, id *string) error {
	cluster, err := b.cluster(ctx, *id)
	if err != nil {
		return err
	}
	if cluster.State == hsmtypes.ClusterStateUninitialized {
		if err := b.requireReach(ctx, cluster); err != nil {
			return err
		}

		signed, err := signRequest(b.state.CACert, b.state.CAKey, aws.ToString(cluster.Certificates.ClusterCsr))
		if err != nil {
			return err
		}
		_, err = b.CloudHSM.InitializeCluster(ctx, &cloudhsmv2.InitializeClusterInput{
			ClusterId: id, SignedCert: aws.String(string(signed)), TrustAnchor: aws.String(string(b.state.CACert)),
		})
		if err != nil {
			return err
		}
	}
	err = b.await(ctx, *id, func(c hsmtypes.Cluster) bool {
		return c.State != hsmtypes.ClusterStateUninitialized && c.State != hsmtypes.ClusterStateInitializeInProgress
	})
	if err != nil || b.state.CAKey == nil {
		return err
	}
	clear(b.state.CAKey)
	b.state.CAKey = nil
	return b.save(ctx)
}

func (b *builder) activate(ctx context.Context, id *string) error {
	err := b.withHsms(ctx, *id, func(c *hsmclient.Cluster) error {
		return c.Activate(ctx, secret.New(b.state.AdminPassword))
	})
	if err != nil && !hsmproto.IsCode(err, hsmproto.CodeActivated) {
		return err
	}
	err = b.await(ctx, *id, func(c hsmtypes.Cluster) bool { return c.State == hsmtypes.ClusterStateActive })
	if err != nil {
		return err
	}

	cluster, err := b.cluster(ctx, *id)
	if err != nil {
		return err
	}
	return b.Configure(clusterconfig.Config{
		ClusterID:          *id,
		Endpoint:           b.Endpoint,
		TrustAnchor:        string(b.state.CACert),
		ClusterCertificate: aws.ToString(cluster.Certificates.ClusterCertificate),
	})
}

func (b *builder) createUser(ctx context.Context, id *string) error {
	return b.withHsms(ctx, *id, func(c *hsmclient.Cluster) error {
		_, err := c.Login(ctx, hsmclient.Credentials{
			User: "admin", Role: hsmproto.RoleAdmin, Password: secret.New(b.state.AdminPassword),
		})
		if err != nil {
			return err
		}
		_, err = c.CreateUser(ctx, kmsuser, hsmproto.RoleCryptoUser, secret.New(b.state.UserPassword))
		if hsmproto.IsCode(err, hsmproto.CodeUserExists) {
			err = nil // by an interrupted start, with the same password
		}
		return errors.Join(err, c.Logout(ctx))
	})
}

// connectStore creates and connects the key store. An interrupted start may have left it in any state.
func (b *builder) connectStore(ctx context.Context, id *string) error {
	if err := b.createStore(ctx, id); err != nil {
		return err
	}
	store, err := b.store(ctx)
	if err != nil {
		return err
	}
	if store.ConnectionState == kmstypes.ConnectionStateTypeFailed {
		_, err := b.KMS.DisconnectCustomKeyStore(ctx, &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: store.CustomKeyStoreId})
		if err != nil {
			return err
		}
	}
	if store, err = b.storeAfter(ctx, kmstypes.ConnectionStateTypeDisconnecting); err != nil {
		return err
	}
	if store.ConnectionState == kmstypes.ConnectionStateTypeDisconnected {
		_, err := b.KMS.ConnectCustomKeyStore(ctx, &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: store.CustomKeyStoreId})
		if err != nil {
			return err
		}
	}
	if store, err = b.storeAfter(ctx, kmstypes.ConnectionStateTypeConnecting); err != nil {
		return err
	}
	if store.ConnectionState != kmstypes.ConnectionStateTypeConnected {
		return fmt.Errorf("the key store is %s %s", store.ConnectionState, store.ConnectionErrorCode)
	}
	return nil
}

func (b *builder) createStore(ctx context.Context, cluster *string) error {
	_, err := b.KMS.CreateCustomKeyStore(ctx, &kms.CreateCustomKeyStoreInput{
		CustomKeyStoreName: &b.Name, CloudHsmClusterId: cluster,
		KeyStorePassword:       aws.String(string(b.state.UserPassword)),
		TrustAnchorCertificate: aws.String(string(b.state.CACert)),
	})
	var taken *kmstypes.CustomKeyStoreNameInUseException
	if errors.As(err, &taken) { // by the store that an interrupted start began to connect
		return nil
	}
	return err
}

func (b *builder) exists(ctx context.Context) (bool, error) {
	_, err := b.store(ctx)
	if _, missing := errors.AsType[*kmstypes.CustomKeyStoreNotFoundException](err); missing {
		return false, nil
	}
	return err == nil, err
}

func (b *builder) store(ctx context.Context) (kmstypes.CustomKeyStoresListEntry, error) {
	page, err := b.KMS.DescribeCustomKeyStores(ctx, &kms.DescribeCustomKeyStoresInput{CustomKeyStoreName: &b.Name})
	if err != nil {
		return kmstypes.CustomKeyStoresListEntry{}, err
	}
	return page.CustomKeyStores[0], nil
}

// storeAfter waits until the key store has left the transient state, and returns the store.
func (b *builder) storeAfter(ctx context.Context, transient kmstypes.ConnectionStateType) (kmstypes.CustomKeyStoresListEntry, error) {
	for {
		store, err := b.store(ctx)
		if err != nil || store.ConnectionState != transient {
			return store, err
		}
		if !delay.Sleep(ctx, pollInterval) {
			return store, fmt.Errorf("the key store stays in state %s: %w", transient, ctx.Err())
		}
	}
}

// withHsms calls f with a client of the cluster's HSMs. It retries while the HSMs are starting, so f must be idempotent.
func (b *builder) withHsms(ctx context.Context, id string, f func(*hsmclient.Cluster) error) (err error) {
	client, err := hsmclient.New(hsmclient.Config{
		TrustAnchor: b.state.CACert,
		Supervisor:  func(address string) string { return b.HSMs.SupervisorAt(id, address) },
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
			return b.HSMs.DialIn(ctx, id, address)
		},
		Log: b.Log,
		Addresses: func(ctx context.Context) ([]string, error) {
			cluster, err := b.cluster(ctx, id)
			var ips []string
			for _, h := range cluster.Hsms {
				ips = append(ips, aws.ToString(h.EniIp))
			}
			return ips, err
		},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	for {
		err := client.Connect(ctx)
		if err == nil {
			err = f(client)
		}
		if !starting(err) || !delay.Sleep(ctx, pollInterval) {
			return err
		}
	}
}

// starting reports whether clients get err while HSMs start: the port is closed, then the certificate is a temporary one,
// then calls are rejected until the HSM has joined its cluster. After an interruption, HSMs start again when Build does.
func starting(err error) bool {
	return errors.Is(err, hsmclient.ErrUnreachable) || errors.Is(err, hsmclient.ErrUntrusted) ||
		errors.Is(err, hsmclient.ErrAmbiguous) || hsmproto.IsCode(err, hsmproto.CodeUnavailable)
}

func (b *builder) cluster(ctx context.Context, id string) (hsmtypes.Cluster, error) {
	page, err := b.CloudHSM.DescribeClusters(ctx, &cloudhsmv2.DescribeClustersInput{Filters: map[string][]string{"clusterIds": {id}}})
	if err != nil {
		return hsmtypes.Cluster{}, err
	}
	if len(page.Clusters) == 0 {
		return hsmtypes.Cluster{}, fmt.Errorf("cluster %s is gone", id)
	}
	return page.Clusters[0], nil
}

// await polls the cluster until reached returns true.
func (b *builder) await(ctx context.Context, id string, reached func(hsmtypes.Cluster) bool) error {
	for {
		cluster, err := b.cluster(ctx, id)
		if err != nil || reached(cluster) {
			return err
		}
		if !delay.Sleep(ctx, pollInterval) {
			why := aws.ToString(cluster.StateMessage)
			for _, h := range cluster.Hsms {
				if h.State != hsmtypes.HsmStateActive && h.StateMessage != nil {
					why = *h.HsmId + ": " + *h.StateMessage
				}
			}
			return fmt.Errorf("cluster %s stays in state %s (%s): %w", id, cluster.State, why, ctx.Err())
		}
	}
}

// ReadAdminPassword returns the password of the cluster's administrator from the data directory.
func ReadAdminPassword(data string) (secret.Bytes, error) {
	text, err := servicedir.ReadFile(filepath.Join(data, ExampleName, PasswordFile))
	if err != nil {
		return secret.Bytes{}, fmt.Errorf("reading the example cluster's admin password: %w", err)
	}
	return secret.New(usertext.Secret(text)), nil
}

// AdminPasswordFile returns the file in the data directory with the password of a cluster's administrator, or "" if keyward did not create that user.
// The trust anchor identifies the cluster, and clusters that are made from its backups.
func AdminPasswordFile(data, trustAnchor string) string {
	folders := []string{filepath.Join(data, ExampleName)}
	others, _ := os.ReadDir(filepath.Join(data, OthersDir)) // most installations have none
	for _, other := range others {
		folders = append(folders, filepath.Join(data, OthersDir, other.Name()))
	}
	for _, dir := range folders {
		anchor, err := servicedir.ReadFile(filepath.Join(dir, CAFile))
		if err != nil || !usertext.SameCertificates(anchor, []byte(trustAnchor)) {
			continue
		}
		if _, err := os.Stat(filepath.Join(dir, PasswordFile)); err == nil {
			return filepath.Join(dir, PasswordFile)
		}
	}
	return ""
}
