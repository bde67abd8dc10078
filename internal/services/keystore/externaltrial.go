package keystore

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"keyward/internal/api/operation"
	"keyward/internal/api/xks"
	"keyward/internal/api/xks/keytrial"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/keys"
)

// Each KMS key of an external key store has a test ciphertext in the database. Each process tries it by itself: before an encryption, unless
// it has done so within Timing.Trial, and after each health check. A trial reads the test ciphertext again, so all processes follow AcceptKey.

const (
	// trialsPerCheck limits the trials after a periodic health check, because a proxy records each call.
	trialsPerCheck = 100
	trialsAtOnce   = 4
	// ownPrincipal is the awsPrincipalArn of trials that have no caller. AWS's specification allows the name of a service there.
	ownPrincipal = "kms.amazonaws.com"
)

// ExternalKey names a KMS key of an external key store, and its external key.
type ExternalKey struct {
	Scope           arn.Scope
	KeyID, XksKeyID string
}

func externalKeyOf(k *keys.Key) ExternalKey { return ExternalKey{k.Scope, k.ID, k.XksKeyID()} }

// triedKey implements keytrial.Key. Its calls count neither for the store's rate limit nor in the metrics of requests.
type triedKey struct {
	ExternalKey
	m      *Manager
	client *xks.Client
	about  xks.RequestMetadata
}

func (k *triedKey) Encrypt(ctx context.Context, plaintext, aad []byte) (xks.Ciphertext, error) {
	return k.client.Encrypt(ctx, k.about, k.XksKeyID, plaintext, aad)
}

func (k *triedKey) Decrypt(ctx context.Context, c xks.Ciphertext, aad []byte) ([]byte, error) {
	return k.client.Decrypt(ctx, k.about, k.XksKeyID, c, aad)
}

func (k *triedKey) Load(ctx context.Context) (*xks.Ciphertext, error) {
	return k.m.testCiphertext(ctx, k.ExternalKey)
}

func (k *triedKey) Add(ctx context.Context, c xks.Ciphertext) error {
	return k.m.store.Change(ctx, nil, func(tx Tx) error { return tx.AddTestCiphertext(k.ExternalKey, c) })
}

// requestMetadata describes a call for the proxy.
func requestMetadata(call *operation.Call, keyARN string) xks.RequestMetadata {
	return xks.RequestMetadata{Operation: call.Event.Name, RequestID: call.RequestID, PrincipalARN: call.Principal.PrincipalARN(), KeyARN: keyARN}
}

// triedFor returns k for trials in the name of a caller. It returns nil unless the store can be used.
func (m *Manager) triedFor(call *operation.Call, k *keys.Key) (*triedKey, *keytrial.Results) {
	e := m.entry(k.StoreID)
	if e == nil || !e.usable || e.client == nil {
		return nil, nil
	}
	return &triedKey{externalKeyOf(k), m, e.client, requestMetadata(call, k.ARN())}, e.proxy.trials
}

// mayEncrypt reports false if the external key of k was replaced.
func (m *Manager) mayEncrypt(ctx context.Context, call *operation.Call, k *keys.Key) bool {
	tried, trials := m.triedFor(call, k)
	return tried == nil || trials.MayEncrypt(ctx, k.ID, tried)
}

// Created implements keys.KeyStores. If the trial fails, the next one stores the test ciphertext.
func (m *Manager) Created(ctx context.Context, call *operation.Call, k *keys.Key) {
	if tried, trials := m.triedFor(call, k); tried != nil {
		trials.Try(ctx, k.ID, tried)
	}
}

// AcceptKey gives a KMS key a test ciphertext of its present external key, and stores the call's event with it. It reports false, and changes
// nothing, if that key decrypts the test ciphertext.
func (m *Manager) AcceptKey(ctx context.Context, call *operation.Call, k *keys.Key) (changed bool, err error) {
	tried, trials := m.triedFor(call, k)
	if tried == nil {
		return false, keyState(nil, "%s is unavailable.", k.ARN())
	}
	fresh, err := keytrial.NewCiphertext(ctx, tried) // first, because it also shows whether the proxy has accepted the key
	if errors.Is(err, xks.ErrKeyReplaced) {
		return false, fault.New("ConflictException", "Nothing was changed, because the proxy also rejects the key. "+
			"First run this on each proxy, then repeat the command: keyward xks-proxy accept-key %s", k.XksKeyID())
	}
	if err != nil {
		return false, useError(err)
	}
	if changed = keytrial.Try(ctx, tried) != nil; changed {
		err = m.store.Change(ctx, call.Event, func(tx Tx) error { return tx.ReplaceTestCiphertext(tried.ExternalKey, fresh) })
	}
	trials.Try(ctx, k.ID, tried) // for the metric
	return changed, err
}

// KeyTrial is the latest trial of a KMS key's test ciphertext.
type KeyTrial struct {
	ExternalKey
	keytrial.Result
	Denied bool // by the proxy; set only by CheckProxy
}

// tryKeys tries at most limit enabled keys of the store, those first that have waited longest. It returns the latest trials of all.
func (l *proxyLink) tryKeys(ctx context.Context, c *xks.Client, limit int, within time.Duration) (all []KeyTrial, err error) {
	enabled, err := l.m.store.EnabledExternalKeys(ctx, l.record.ID)
	if err != nil {
		return nil, err
	}
	byID := make(map[string]ExternalKey)
	for _, k := range enabled {
		byID[k.KeyID] = k
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var running errgroup.Group
	running.SetLimit(trialsAtOnce)
	due := l.trials.Due(slices.Collect(maps.Keys(byID)))
	for _, id := range due[:min(len(due), limit)] {
		running.Go(func() error {
			if ctx.Err() == nil {
				about := xks.RequestMetadata{Operation: "KmsHealthCheck", RequestID: uuid.NewString(), PrincipalARN: ownPrincipal, KeyARN: l.record.Scope.Key(id)}
				l.trials.Try(ctx, id, &triedKey{byID[id], l.m, c, about})
			}
			return nil
		})
	}
	_ = running.Wait() // the results have the errors
	for _, k := range enabled {
		all = append(all, KeyTrial{ExternalKey: k, Result: l.trials.Of(k.KeyID)})
	}
	return all, nil
}

// ReplacedKeys counts the keys of a CONNECTED store whose external key this process has found replaced.
func (m *Manager) ReplacedKeys(storeID string) int {
	if e := m.entry(storeID); e != nil && e.client != nil {
		return e.proxy.trials.Replaced()
	}
	return 0
}
