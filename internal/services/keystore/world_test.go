package keystore_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"log/slog"
	"math/big"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awskms "github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/api/xks"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/services/keystore"
	"keyward/internal/services/keystore/connection"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
	"keyward/internal/storage/storagetest"
)

var (
	scope = arn.Scope{Account: "111122223333", Region: "us-east-1"}
	epoch = time.Date(2026, 11, 21, 20, 0, 0, 0, time.UTC)
)

const (
	clusterA = "cluster-aaaaaaaaaaa"
	clusterB = "cluster-bbbbbbbbbbb"
	password = "InitialPassword7"
	patience = 10 * time.Second // timeout for expected events, much longer than they take
)

// world is an installation with a database, a root key, clusters and the Manager under test. It can be killed and
// restarted.
type world struct {
	t       testing.TB
	dir     string
	seal    rootkey.Key
	db      *sqlite.DB
	gate    *gate
	race    storagetest.Race
	m       *keystore.Manager
	plane   *plane
	rate    float64
	now     func() time.Time
	timing  keystore.Timing
	hsms    func(hsmclient.Config) (keystore.Pool, error) // nil: the real client
	vpc     keystore.Network                              // nil: stores have no network interfaces
	proxies xks.Network
	notices atomic.Int32 // calls of Config.KeysChanged
	log     bytes.Buffer
	logMu   sync.Mutex
}

func newWorld(t testing.TB) *world {
	w := &world{t: t, plane: newPlane(), now: func() time.Time { return epoch }}
	w.hsms = w.open
	w.timing = keystore.Timing{
		Retry: 60 * time.Millisecond, Backoff: time.Millisecond, MaxBackoff: 4 * time.Millisecond,
		Restore: 100 * time.Millisecond, Teardown: patience, Inventory: time.Hour,
	}
	w.plane.add(clusterA, "family A", newHSMs(password))
	w.plane.add(clusterB, "family B", newHSMs(password))
	w.begin()
	return w
}

func (w *world) begin() {
	w.t.Helper()
	w.dir = w.t.TempDir()
	var err error
	w.seal, err = rootkey.Create(filepath.Join(w.dir, "root"), rootkey.KeyFile(filepath.Join(w.dir, "seal")))
	w.must(err)
	sqlitetest.Create(w.t, w.dir)
	w.start()
	w.t.Cleanup(w.kill)
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) start() {
	w.t.Helper()
	var err error
	w.db, err = sqlite.Open(context.Background(), filepath.Join(w.dir, "keyward.db"), sqlite.Options{})
	w.must(err)
	w.gate = &gate{Store: storagetest.KeyStoresTwice{Store: w.db.KeyStores(), Race: &w.race}, changed: make(chan struct{})}
	w.m = keystore.New(keystore.Config{
		Store: w.gate, Clusters: w.plane, Network: w.vpc, Sealer: w.seal, Open: w.hsms, OperationsPerSecond: w.rate,
		Now:    w.now,
		Log:    slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Timing: w.timing, Proxies: w.proxies, KeysChanged: func() { w.notices.Add(1) },
	})
	w.must(w.m.Start(context.Background()))
}

// Write collects the log, which tests search for secrets.
func (w *world) Write(p []byte) (int, error) {
	w.logMu.Lock()
	defer w.logMu.Unlock()
	return w.log.Write(p)
}

// kill simulates kill -9: it blocks all writes and then ends the Manager.
func (w *world) kill() {
	if w.m == nil {
		return
	}
	w.gate.close()
	w.m.Close()
	if err := w.db.Close(); err != nil {
		w.t.Error(err)
	}
	w.m = nil
}

func (w *world) restart() {
	w.t.Helper()
	w.kill()
	w.start()
}

func (w *world) open(c hsmclient.Config) (keystore.Pool, error) {
	// hsmclient.New checks the certificates and the length of the client ID.
	if _, err := hsmclient.New(c); err != nil {
		return nil, err
	}
	return &pool{cfg: c, route: w.plane.route}, nil
}

// gate is a Store that reports changes and can block them.
type gate struct {
	keystore.Store

	mu      sync.Mutex // guards the fields below
	shut    bool
	changed chan struct{}
	point   func(name string) // called before and after each change
}

func (g *gate) Change(ctx context.Context, e *audit.Event, fn func(keystore.Tx) error) error {
	g.pass("before a change")
	g.mu.Lock()
	shut := g.shut
	g.mu.Unlock()
	if shut {
		return errDead
	}
	err := g.Store.Change(ctx, e, func(tx keystore.Tx) error {
		if err := fn(tx); err != nil {
			return err
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.shut {
			return errDead
		}
		return nil
	})
	g.mu.Lock()
	close(g.changed)
	g.changed = make(chan struct{})
	g.mu.Unlock()
	g.pass("after a change")
	return err
}

func (g *gate) pass(name string) {
	g.mu.Lock()
	point := g.point
	g.mu.Unlock()
	if point != nil {
		point(name)
	}
}

func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.shut = true
}

func (g *gate) next() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.changed
}

// plane simulates the control plane.
type plane struct {
	mu       sync.Mutex // guards the fields below
	clusters map[string]*planeCluster
}

type planeCluster struct {
	keystore.Cluster
	open    bool // the security group has the required rules
	subnets error
	hsms    *hsms
}

func newPlane() *plane { return &plane{clusters: make(map[string]*planeCluster)} }

// add creates an ACTIVE cluster with two HSMs in two zones.
func (p *plane) add(id, family string, h *hsms) *planeCluster {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.clusters)
	c := &planeCluster{open: true, hsms: h, Cluster: keystore.Cluster{
		ID: id, Active: true, Serving: true, Certificate: certificate(family), Zones: []string{"us-east-1a", "us-east-1b"},
		Hsms: []keystore.Hsm{
			{ID: "hsm-1", Address: fmt.Sprintf("127.9.%d.1", n), Zone: "us-east-1a"},
			{ID: "hsm-2", Address: fmt.Sprintf("127.9.%d.2", n), Zone: "us-east-1b"},
		},
	}}
	p.clusters[id] = c
	return c
}

// alter changes a cluster. A nil f deletes it.
func (p *plane) alter(id string, f func(*planeCluster)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if f == nil {
		delete(p.clusters, id)
		return
	}
	f(p.clusters[id])
}

func (p *plane) hsms(id string) *hsms {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.clusters[id].hsms
}

func (p *plane) find(id string) (planeCluster, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, ok := p.clusters[id]
	if !ok {
		return planeCluster{}, fault.ErrNotFound
	}
	return *c, nil
}

func (p *plane) Cluster(_ context.Context, s arn.Scope, id string) (*keystore.Cluster, error) {
	c, err := p.find(id)
	if err != nil || s != scope {
		return nil, fault.ErrNotFound
	}
	return &c.Cluster, nil
}

func (p *plane) SecurityGroupIntact(_ context.Context, _ arn.Scope, id string) (bool, error) {
	c, err := p.find(id)
	return c.open, err
}

// AwaitStart returns at once: the HSMs of these tests run.
func (p *plane) AwaitStart(context.Context, arn.Scope, string) {}

func (p *plane) Subnets(_ context.Context, _ arn.Scope, id string) error {
	c, err := p.find(id)
	if err != nil {
		return err
	}
	return c.subnets
}

func (p *plane) route(addresses []string) *hsms {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.clusters {
		for _, h := range c.Hsms {
			if len(addresses) > 0 && h.Address == addresses[0] {
				return c.hsms
			}
		}
	}
	return nil
}

// root is allowed to do everything in its account.
var root = &policy.Principal{Caller: policy.Caller{Type: policy.TypeRoot, ARN: arn.Root(scope.Account), Account: scope.Account}}

// call runs an operation like package wire and returns its output and event.
func (w *world) call(name string, in any) (any, *audit.Event, error) {
	w.t.Helper()
	return w.callAs(root, name, in)
}

func (w *world) callAs(p *policy.Principal, name string, in any) (any, *audit.Event, error) {
	w.t.Helper()
	for _, row := range w.m.Rows() {
		if row.Name == name {
			e := &audit.Event{ID: "e", Name: name, Time: epoch}
			out, err := row.Invoke(context.Background(), &operation.Call{Scope: scope, Caller: p.Caller, Principal: p, Time: epoch, Event: e}, in)
			return out, e, err
		}
	}
	w.t.Fatalf("no operation %s", name)
	return nil, nil, nil
}

func createInput(name, cluster, pass string) *awskms.CreateCustomKeyStoreInput {
	return &awskms.CreateCustomKeyStoreInput{
		CustomKeyStoreName: &name, CloudHsmClusterId: &cluster, KeyStorePassword: &pass, TrustAnchorCertificate: aws.String(anchor()),
	}
}

func (w *world) create(in *awskms.CreateCustomKeyStoreInput) (string, error) {
	out, _, err := w.call("CreateCustomKeyStore", in)
	if err != nil {
		return "", err
	}
	return *out.(*awskms.CreateCustomKeyStoreOutput).CustomKeyStoreId, nil
}

// made creates a disconnected store on cluster A with the right password.
func (w *world) made() string {
	w.t.Helper()
	id, err := w.create(createInput("Store", clusterA, password))
	w.must(err)
	return id
}

func (w *world) connect(id string) error {
	_, _, err := w.call("ConnectCustomKeyStore", &awskms.ConnectCustomKeyStoreInput{CustomKeyStoreId: &id})
	return err
}

func (w *world) disconnect(id string) error {
	_, _, err := w.call("DisconnectCustomKeyStore", &awskms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: &id})
	return err
}

func (w *world) update(id string, in awskms.UpdateCustomKeyStoreInput) error {
	in.CustomKeyStoreId = &id
	_, _, err := w.call("UpdateCustomKeyStore", &in)
	return err
}

func (w *world) remove(id string) error {
	_, _, err := w.call("DeleteCustomKeyStore", &awskms.DeleteCustomKeyStoreInput{CustomKeyStoreId: &id})
	return err
}

func (w *world) describe(id string) types.CustomKeyStoresListEntry {
	w.t.Helper()
	out, _, err := w.call("DescribeCustomKeyStores", &awskms.DescribeCustomKeyStoresInput{CustomKeyStoreId: &id})
	w.must(err)
	return out.(*awskms.DescribeCustomKeyStoresOutput).CustomKeyStores[0]
}

func (w *world) record(id string) *keystore.Record {
	w.t.Helper()
	r, err := w.gate.KeyStore(context.Background(), scope, id)
	w.must(err)
	return r
}

// await waits until the store reaches the state.
func (w *world) await(id string, want connection.State) types.CustomKeyStoresListEntry {
	w.t.Helper()
	deadline := time.After(patience)
	for {
		changed := w.gate.next()
		e := w.describe(id)
		if e.ConnectionState == want {
			return e
		}
		select {
		case <-changed:
		case <-deadline:
			wait.Timeout(w.t, "%s is %s %s instead of %s\n%s", id, e.ConnectionState, e.ConnectionErrorCode, want, w.log.String())
		}
	}
}

// connected creates a connected store on cluster A.
func (w *world) connected() string {
	w.t.Helper()
	id := w.made()
	w.must(w.connect(id))
	w.await(id, connection.Connected)
	return id
}

// failing connects the store and returns the ConnectionErrorCode.
func (w *world) failing(id string) types.ConnectionErrorCodeType {
	w.t.Helper()
	w.must(w.connect(id))
	return w.await(id, connection.Failed).ConnectionErrorCode
}

func (w *world) wants(err error, code string) {
	w.t.Helper()
	if !fault.Is(err, code) {
		w.t.Errorf("%v, want %s", err, code)
	}
}

// key creates a KMS key in the store.
func (w *world) key(id, storeID string) *keys.Key {
	w.t.Helper()
	k := w.generate(id, storeID)
	w.must(w.insert(k))
	return k
}

// generate creates the material of a KMS key without inserting the key.
func (w *world) generate(id, storeID string) *keys.Key {
	w.t.Helper()
	k := &keys.Key{
		Scope: scope, ID: id, Version: 1, StoreID: storeID, Created: epoch,
		Spec: types.KeySpecSymmetricDefault, State: types.KeyStateEnabled,
	}
	material, err := w.m.Generate(context.Background(), k)
	w.must(err)
	k.Material = material
	return k
}

// insert stores a KMS key in the database.
func (w *world) insert(k *keys.Key) error {
	return w.db.KMS().Change(context.Background(), nil, func(tx keys.Tx) error { return tx.InsertKey(k) })
}

func text(err error) string {
	if f, ok := fault.As(err); ok {
		return f.Message
	}
	return fmt.Sprint(err)
}

func contains(t testing.TB, s, part string) {
	t.Helper()
	if !strings.Contains(s, part) {
		t.Errorf("%q does not contain %q", s, part)
	}
}

// authority is the customer's CA. It issues one cluster certificate per backup family.
var authority = sync.OnceValue(func() *ca {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	return &ca{key: key, certificate: sign("customer CA", nil, &key.PublicKey, key), families: make(map[string][]byte)}
})

type ca struct {
	key         *ecdsa.PrivateKey
	certificate *x509.Certificate

	mu       sync.Mutex // guards the fields below
	families map[string][]byte
}

func sign(name string, parent *x509.Certificate, public *ecdsa.PublicKey, key *ecdsa.PrivateKey) *x509.Certificate {
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name},
		NotBefore: epoch.Add(-time.Hour), NotAfter: epoch.AddDate(10, 0, 0),
		IsCA: parent == nil, BasicConstraintsValid: true,
	}
	if parent == nil {
		parent = template
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, key)
	if err != nil {
		panic(err)
	}
	parsed, err := x509.ParseCertificate(der)
	if err != nil {
		panic(err)
	}
	return parsed
}

func encode(c *x509.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
}

func anchor() string { return string(encode(authority().certificate)) }

func certificate(family string) []byte {
	a := authority()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.families[family] == nil {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			panic(err)
		}
		a.families[family] = encode(sign(family, a.certificate, &key.PublicKey, a.key))
	}
	return a.families[family]
}

// foreign returns the certificate of an unrelated CA.
func foreign() string {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	return string(encode(sign("customer CA", nil, &key.PublicKey, key)))
}

// eventually calls f until it returns true. Each call must wait for an event itself.
func (w *world) eventually(f func() bool) {
	w.t.Helper()
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); {
		if f() {
			return
		}
	}
	wait.Timeout(w.t, "it never became true")
}
