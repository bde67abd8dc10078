package xkskeys

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"keyward/internal/api/xks"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
)

// Failover is the hsmclient.Config.Failover of a proxy. It leaves time for a second HSM before the KMS gives up.
const Failover = 80 * time.Millisecond

// maxKeyAge is the time after which a label is looked up again. Deleting a key or changing its permissions takes effect at once.
const maxKeyAge = time.Second

// Cluster implements xks.Keys with the keys that one crypto user of a keyward cluster owns. It encrypts with XAES-256-GCM in the HSMs.
type Cluster struct {
	client *hsmclient.Cluster
	user   string
	known  sync.Map // knownKey by label
}

type knownKey struct {
	hsmproto.Key
	found time.Time
}

// NewCluster takes ownership of a client that has the setting Failover and is logged in as user.
func NewCluster(client *hsmclient.Cluster, user string) *Cluster {
	return &Cluster{client: client, user: user}
}

// search returns the user's AES keys with a label, or all of them for nil. It leaves out shared keys: any other user could share a key with
// the same label, to make the real one ambiguous or to take its place.
func (c *Cluster) search(ctx context.Context, label *string) (keys []hsmproto.Key, err error) {
	for {
		page, err := c.client.FindKeys(ctx, hsmproto.FindKeysRequest{Label: label, Type: new(hsmproto.TypeAES), Offset: len(keys)})
		if err != nil {
			return nil, err
		}
		if keys = append(keys, page.Keys...); len(keys) >= page.Total || len(page.Keys) == 0 {
			return slices.DeleteFunc(keys, func(k hsmproto.Key) bool { return !strings.EqualFold(k.Owner, c.user) }), nil
		}
	}
}

func (c *Cluster) lookUp(ctx context.Context, id string) (hsmproto.Key, error) {
	found, err := c.search(ctx, &id)
	if err != nil {
		return hsmproto.Key{}, err
	}
	k, err := only(found, id)
	if err != nil {
		c.known.Delete(id)
		return k, err
	}
	c.known.Store(id, knownKey{k, time.Now()})
	return k, nil
}

func describe(k hsmproto.Key) xks.Key {
	free := k.Quorum == nil // a proxy has no approvals
	return xks.Key{
		ID: k.Label, Spec: spec(8 * k.Length),
		Encrypt: free && k.Attributes["encrypt"], Decrypt: free && k.Attributes["decrypt"], Extractable: k.Attributes["extractable"],
	}
}

// Find implements xks.Keys.
func (c *Cluster) Find(ctx context.Context, id string) (xks.Key, error) {
	k, err := c.lookUp(ctx, id)
	return describe(k), err
}

// List implements xks.Keys.
func (c *Cluster) List(ctx context.Context) (keys []xks.Key, err error) {
	found, err := c.search(ctx, nil)
	for _, k := range found {
		keys = append(keys, describe(k))
	}
	return keys, err
}

// Generate implements xks.Keys. The key is on at least two HSMs.
func (c *Cluster) Generate(ctx context.Context, id string) error {
	found, err := c.search(ctx, &id)
	if err != nil {
		return err
	}
	if len(found) > 0 { // a second one would make the first unusable
		return fmt.Errorf("the cluster already has a key with the label %q", id)
	}
	_, err = c.client.GenerateKey(ctx, hsmproto.GenerateKeyRequest{
		Label: id, Length: 32, MinHsms: 2,
		ID:  []byte(rand.Text()), // lets the client find the key after a lost reply
		Set: map[string]bool{"extractable": false, "encrypt": true, "decrypt": true, "sign": false, "verify": false, "wrap": false, "unwrap": false},
	})
	return err
}

// Encrypt implements xks.Keys.
func (c *Cluster) Encrypt(ctx context.Context, id string, plaintext, aad []byte) (xks.Ciphertext, error) {
	sealed, err := c.crypt(ctx, c.client.Encrypt, id, plaintext, aad)
	if err != nil {
		return xks.Ciphertext{}, err
	}
	return split(schemeDerived, sealed, len(plaintext))
}

// Decrypt implements xks.Keys.
func (c *Cluster) Decrypt(ctx context.Context, id string, ciphertext xks.Ciphertext, aad []byte) ([]byte, error) {
	return c.crypt(ctx, c.client.Decrypt, id, join(schemeDerived, ciphertext), aad)
}

type cryptFunc func(context.Context, hsmproto.CryptRequest) ([]byte, error)

// crypt calls do with the key that has a label. If a recently found key is gone, another one may have its label now.
func (c *Cluster) crypt(ctx context.Context, do cryptFunc, id string, data, aad []byte) ([]byte, error) {
	if k, ok := c.known.Load(id); ok && time.Since(k.(knownKey).found) < maxKeyAge {
		if result, err := use(ctx, do, k.(knownKey).Key, data, aad); xks.NameOf(err) != xks.KeyNotFound {
			return result, err
		}
	}
	k, err := c.lookUp(ctx, id)
	if err != nil {
		return nil, err
	}
	return use(ctx, do, k, data, aad)
}

func use(ctx context.Context, do cryptFunc, k hsmproto.Key, data, aad []byte) ([]byte, error) {
	if describe(k).Spec != xks.AES256 {
		return nil, xks.Errorf(xks.InvalidKeyUsage, "key %q must be AES-256", k.Label)
	}
	result, err := do(ctx, hsmproto.CryptRequest{
		Reference: k.Reference, Mechanism: hsmproto.MechanismXAES256GCM, AAD: authenticated(aad, schemeDerived), Data: data,
	})
	switch {
	case hsmproto.IsCode(err, hsmproto.CodeKeyNotFound):
		return nil, xks.Errorf(xks.KeyNotFound, "key %q was deleted", k.Label)
	case hsmproto.IsCode(err, hsmproto.CodeKeyAttribute):
		return nil, xks.Errorf(xks.InvalidKeyUsage, "the attributes of key %q do not permit this", k.Label)
	case hsmproto.IsCode(err, hsmproto.CodeQuorum):
		return nil, xks.Errorf(xks.InvalidKeyUsage, "key %q requires quorum approval", k.Label)
	case hsmproto.IsCode(err, hsmproto.CodeBadCiphertext):
		return nil, xks.Errorf(xks.InvalidCiphertext, "the ciphertext is corrupted, or belongs to another key")
	}
	return result, err
}

// trialKey returns the reference of the user's oldest suitable key, or 0.
func (c *Cluster) trialKey(ctx context.Context) uint64 {
	q := hsmproto.FindKeysRequest{Type: new(hsmproto.TypeAES), Length: new(32), Attributes: map[string]bool{"encrypt": true, "decrypt": true}, Max: 1}
	for ; ; q.Offset++ {
		found, err := c.client.FindKeys(ctx, q)
		if err != nil || len(found.Keys) == 0 { // the trials show a failure
			return 0
		}
		if k := found.Keys[0]; k.Quorum == nil {
			return k.Reference
		}
	}
}

// Health implements xks.Keys. The scheme of the trial has no limit of messages.
func (c *Cluster) Health(ctx context.Context) (vendor string, managers []xks.KeyManager) {
	const model = "keyward HSM"
	for _, t := range c.client.Probe(ctx, c.trialKey(ctx)) {
		status := xks.Active
		if !t.LoggedIn {
			status = xks.Unavailable
		} else if t.Err != nil || t.Took > slowTrial {
			status = xks.Degraded
		}
		managers = append(managers, xks.KeyManager{ID: t.Address, Model: model, Status: status})
	}
	if len(managers) == 0 {
		managers = []xks.KeyManager{{ID: "none", Model: model, Status: xks.Unavailable}}
	}
	return "keyward", managers
}

// Close implements xks.Keys.
func (c *Cluster) Close() { _ = c.client.Close() } // always returns nil
