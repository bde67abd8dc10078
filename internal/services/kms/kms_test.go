package kms_test

import (
	"context"
	"crypto/rsa"
	"errors"
	"fmt"
	"log/slog"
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
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/keywardtest/rsatest"
	"keyward/internal/services/kms"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/material"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
	"keyward/internal/storage/storagetest"
)

var (
	home  = arn.Scope{Account: "111122223333", Region: "us-east-1"}
	admin = policy.Caller{Type: "IAMUser", PrincipalID: "AIDAADMIN", ARN: "arn:aws:iam::111122223333:user/admin", Account: home.Account}
	start = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
)

// everything is an identity policy that allows everything.
var everything = identityPolicy(`{"Effect":"Allow","Action":"*","Resource":"*"}`)

// identityPolicy compiles an identity policy with the given statements.
func identityPolicy(statements string) *policy.Policy {
	p, err := policy.Compile(policy.Identity, "test", []byte(`{"Version":"2012-10-17","Statement":[`+statements+`]}`), nil)
	if err != nil {
		panic(err)
	}
	return p
}

// allowed returns a principal whose IAM policies allow everything.
func allowed(c policy.Caller) *policy.Principal {
	return &policy.Principal{Caller: c, Identity: []*policy.Policy{everything}}
}

// world is a service with a real database, a clock that tests advance, and a custom key store.
type world struct {
	testing.TB
	service *kms.Service
	// other uses the same database, and serves every second call. So all tests also check that no service caches what another one
	// has replaced.
	other     *kms.Service
	otherRows map[string]operation.Row
	calls     atomic.Int64
	store     keys.Store
	race      *storagetest.Race
	db        *sqlite.DB
	stores    *fakeStores
	root      rootkey.Key
	// directory is nil unless a test sets it.
	directory access.Directory
	rows      map[string]operation.Row
	scope     arn.Scope     // scope of calls
	gap       time.Duration // between the horizon and the clock
	// requests holds the request quotas for the next restart.
	requests *access.RequestQuotas
	// settle is Config.Settle for the next restart.
	settle  time.Duration
	imports map[string]*awskms.GetParametersForImportOutput

	mu  sync.Mutex
	now time.Time
}

func newWorld(t testing.TB, limits kms.Limits) *world {
	t.Helper()
	dir := t.TempDir()
	db, err := sqlite.Open(t.Context(), sqlitetest.Create(t, dir), sqlite.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	root, err := rootkey.Create(filepath.Join(dir, "root.json"), rootkey.KeyFile(filepath.Join(dir, "seal.key")))
	if err != nil {
		t.Fatal(err)
	}
	w := &world{TB: t, db: db, race: new(storagetest.Race), root: root, scope: home, now: start, imports: map[string]*awskms.GetParametersForImportOutput{}}
	w.store = storagetest.KMSTwice{Store: db.KMS(), Race: w.race}
	w.stores = newFakeStores(root)
	w.restart(limits)
	return w
}

// with returns the same world for a subtest.
func (w *world) with(t testing.TB) *world {
	return &world{
		TB: t, service: w.service, rows: w.rows, other: w.other, otherRows: w.otherRows, store: w.store, db: w.db, stores: w.stores,
		root: w.root, scope: w.scope, now: w.now, imports: w.imports, race: w.race,
	}
}

// restart creates a new service with the same database.
func (w *world) restart(limits kms.Limits) {
	w.service, w.rows = w.start(limits, func(kind, ref string) bool { return w.other.Forget(kind, ref) })
	w.other, w.otherRows = w.start(limits, func(kind, ref string) bool { return w.service.Forget(kind, ref) })
}

// start creates a service that calls forget with everything that it replaces.
func (w *world) start(limits kms.Limits, forget func(kind, ref string) bool) (*kms.Service, map[string]operation.Row) {
	store := sharedStore{Store: w.store, Forget: func(kind, ref string) {
		if !forget(kind, ref) {
			w.Errorf("the other service does not understand %s %q", kind, ref)
		}
	}}
	s := kms.New(kms.Config{
		Store: store, Root: w.root, Directory: w.directory, Default: w.defaultStore(), Stores: w.stores, Now: w.clock,
		Log: slog.New(slog.DiscardHandler), Limits: limits, Requests: w.requests, Settle: w.settle,
		Horizon: func(context.Context) time.Time { return w.clock().Add(-w.gap) },
	})
	rows := map[string]operation.Row{}
	for _, row := range s.API().Rows {
		rows[row.Name] = row
	}
	return s, rows
}

// generated has the sizes of which a store has generated a wrapping key.
var generated sync.Map

// defaultStore returns a store that generates only the first wrapping key of each size itself, because that is slow.
func (w *world) defaultStore() *material.DefaultStore {
	d := material.NewDefaultStore(w.root)
	generate := d.NewWrappingKey
	d.NewWrappingKey = func(bits int) (*rsa.PrivateKey, error) {
		if _, again := generated.LoadOrStore(bits, true); again {
			return rsatest.Key(bits), nil
		}
		return generate(bits)
	}
	return d
}

func (w *world) clock() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.now
}

func (w *world) advance(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now = w.now.Add(d)
}

func (w *world) call(name string) *operation.Call {
	return &operation.Call{
		Scope: w.scope, Caller: admin, Principal: allowed(admin), RequestID: "r", Time: w.clock(),
		Event: &audit.Event{ID: "e", Name: name, Time: w.clock(), Region: w.scope.Region, Caller: admin},
	}
}

// in runs f with all calls in another Region.
func (w *world) in(region string, f func()) {
	before := w.scope
	w.scope.Region = region
	defer func() { w.scope = before }()
	f()
}

// invoke runs an operation like package wire.
func (w *world) invoke(call *operation.Call, name string, in any) (any, error) {
	w.Helper()
	row, ok := w.rows[name]
	if !ok {
		w.Fatalf("unknown operation %s", name)
	}
	if w.calls.Add(1)%2 == 0 {
		row = w.otherRows[name]
	}
	out, err := row.Invoke(context.Background(), call, in)
	if err == nil && !row.ReadOnly && !call.Event.Kept {
		w.Errorf("%s succeeded without storing its event", name)
	}
	if _, err := call.Event.AppendLines(nil); err != nil {
		w.Errorf("%s: encoding the event: %v", name, err)
	}
	return out, err
}

// do runs an operation that must succeed.
func do[Out any](w *world, name string, in any) *Out {
	w.Helper()
	out, err := w.invoke(w.call(name), name, in)
	if err != nil {
		w.Fatalf("%s: %v", name, err)
	}
	if out == nil {
		return nil
	}
	return out.(*Out)
}

func (w *world) must(name string, in any) {
	w.Helper()
	if _, err := w.invoke(w.call(name), name, in); err != nil {
		w.Fatalf("%s: %v", name, err)
	}
}

// refused runs an operation that must fail with this exception and message.
func (w *world) refused(name string, in any, code, message string) {
	w.Helper()
	_, err := w.invoke(w.call(name), name, in)
	w.isFault(name, err, code, message)
}

func (w *world) isFault(name string, err error, code, message string) {
	w.Helper()
	f, ok := fault.As(err)
	switch {
	case !ok:
		w.Errorf("%s: %v; want %s: %s", name, err, code, message)
	case f.Code != code || f.Message != message:
		w.Errorf("%s: %s: %q; want %s: %q", name, f.Code, f.Message, code, message)
	}
}

func (w *world) createKey() *types.KeyMetadata {
	w.Helper()
	return do[awskms.CreateKeyOutput](w, "CreateKey", &awskms.CreateKeyInput{}).KeyMetadata
}

func (w *world) createStoreKey() *types.KeyMetadata {
	w.Helper()
	return do[awskms.CreateKeyOutput](w, "CreateKey", &awskms.CreateKeyInput{
		Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: aws.String(storeID)}).KeyMetadata
}

func (w *world) describe(id string) *types.KeyMetadata {
	w.Helper()
	return do[awskms.DescribeKeyOutput](w, "DescribeKey", &awskms.DescribeKeyInput{KeyId: &id}).KeyMetadata
}

func (w *world) encrypt(id, plaintext string, context map[string]string) []byte {
	w.Helper()
	return do[awskms.EncryptOutput](w, "Encrypt", &awskms.EncryptInput{
		KeyId: &id, Plaintext: []byte(plaintext), EncryptionContext: context}).CiphertextBlob
}

func (w *world) decrypt(blob []byte, context map[string]string) string {
	w.Helper()
	return string(do[awskms.DecryptOutput](w, "Decrypt", &awskms.DecryptInput{CiphertextBlob: blob, EncryptionContext: context}).Plaintext)
}

// events returns the stored events of an operation, oldest first.
func (w *world) events(name string) (all []string) {
	w.Helper()
	for _, event := range storagetest.Waiting(w, w.db.DB) {
		if strings.Contains(event, `"eventName":"`+name+`"`) {
			all = append(all, event)
		}
	}
	return all
}

const storeID = "cks-1234567890abcdef0"

// fakeStores simulates a custom key store. Tests can disconnect it and delete its material.
type fakeStores struct {
	mu        sync.Mutex
	connected bool
	next      int
	material  map[string]keys.MaterialRecord // by backing key ID
	keys      *material.DefaultStore
	// generating is called once before the next key is generated.
	generating func()
	// failDiscard is returned by Discard if set.
	failDiscard error
}

func newFakeStores(root rootkey.Key) *fakeStores {
	return &fakeStores{connected: true, material: map[string]keys.MaterialRecord{}, keys: material.NewDefaultStore(root)}
}

func (f *fakeStores) connect(connected bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.connected = connected
}

func (f *fakeStores) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.material)
}

// made returns the number of keys that it ever generated.
func (f *fakeStores) made() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.next
}

func (f *fakeStores) check(id string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if id != storeID {
		return fault.New("CustomKeyStoreNotFoundException", "not found")
	}
	if !f.connected {
		return fault.New("CustomKeyStoreInvalidStateException", "not connected")
	}
	return nil
}

func (f *fakeStores) Admit(_ context.Context, _ arn.Scope, id string) error { return f.check(id) }

// Around adds no second layer. Package keystore tests that.
func (f *fakeStores) Around(inner keys.Material, _ *operation.Call) keys.Material {
	return oneLayer{inner}
}

type oneLayer struct{ keys.Material }

func (o oneLayer) Generate(ctx context.Context, k *keys.Key) (keys.MaterialRecord, error) {
	made, err := o.Material.Generate(ctx, k)
	made.BackingKeyID = k.XksKeyID()
	return made, err
}

func (f *fakeStores) Cluster(string) string { return "cluster-abcdefghijk" }

func (*fakeStores) Created(context.Context, *operation.Call, *keys.Key) {}

func (f *fakeStores) RandomOf(ctx context.Context, _ arn.Scope, id string, n int) ([]byte, error) {
	if err := f.check(id); err != nil {
		return nil, err
	}
	return f.keys.Random(ctx, nil, n)
}

func (f *fakeStores) Available(*keys.Key) bool { return f.check(storeID) == nil }

func (f *fakeStores) Generate(ctx context.Context, k *keys.Key) (keys.MaterialRecord, error) {
	if err := f.check(k.StoreID); err != nil {
		return keys.MaterialRecord{}, err
	}
	if act := f.generating; act != nil {
		f.generating = nil
		act()
	}
	made, err := f.keys.Generate(ctx, k)
	if err != nil {
		return made, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.next++
	id := fmt.Sprintf("%032x", f.next)
	f.material[id] = made
	return keys.MaterialRecord{BackingKeyID: id}, nil
}

// inCluster returns k with its material in the cluster.
func (f *fakeStores) inCluster(k *keys.Key) (*keys.Key, error) {
	if err := f.check(k.StoreID); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	found, ok := f.material[k.Material.BackingKeyID]
	if !ok {
		return nil, fault.New("KMSInvalidStateException", "no key material")
	}
	c := *k
	c.Material = found
	return &c, nil
}

func (f *fakeStores) Seal(ctx context.Context, k *keys.Key, aad, plaintext []byte) ([]byte, error) {
	c, err := f.inCluster(k)
	if err != nil {
		return nil, err
	}
	return f.keys.Seal(ctx, c, aad, plaintext)
}

func (f *fakeStores) Open(ctx context.Context, k *keys.Key, _ *keys.MaterialRecord, aad, sealed []byte) ([]byte, error) {
	c, err := f.inCluster(k)
	if err != nil {
		return nil, err
	}
	return f.keys.Open(ctx, c, &c.Material, aad, sealed)
}

func (f *fakeStores) Random(ctx context.Context, k *keys.Key, n int) ([]byte, error) {
	if _, err := f.inCluster(k); err != nil {
		return nil, err
	}
	return f.keys.Random(ctx, k, n)
}

func (f *fakeStores) Discard(_ context.Context, k *keys.Key) error {
	if f.failDiscard != nil {
		return f.failDiscard
	}
	if err := f.check(k.StoreID); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, ok := f.material[k.Material.BackingKeyID]; !ok {
		return errors.New("no such key in the cluster")
	}
	delete(f.material, k.Material.BackingKeyID)
	return nil
}
