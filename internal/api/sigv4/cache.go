package sigv4

import (
	"sync"

	"keyward/internal/base/secret"
)

// KeyCache caches derived signing keys, so that a client needs one derivation per day, Region and service. It has two
// generations of at most size/2 keys each. When young is full, it replaces old, and the keys in old are dropped.
type KeyCache struct {
	size       int
	mu         sync.RWMutex
	young, old map[cacheKey]*Key
}

type cacheKey struct{ accessKeyID, day, region, service string }

// NewKeyCache returns a cache for at most size keys. The minimum is 2.
func NewKeyCache(size int) *KeyCache {
	return &KeyCache{size: max(size, 2), young: map[cacheKey]*Key{}}
}

// Key returns the signing key for c and derives it if it is not cached. The secret must belong to c.AccessKeyID; the
// secret of an access key never changes. Keys are cached before the request's signature is verified, so the cache must
// be bounded.
func (k *KeyCache) Key(secretAccessKey secret.Bytes, c Credential) *Key {
	id := cacheKey{c.AccessKeyID, c.Day, c.Region, c.Service}
	k.mu.RLock()
	key, ok := k.young[id]
	k.mu.RUnlock()
	if ok {
		return key
	}
	return k.refresh(id, secretAccessKey, c)
}

func (k *KeyCache) refresh(id cacheKey, secretAccessKey secret.Bytes, c Credential) *Key {
	k.mu.Lock()
	defer k.mu.Unlock()
	key, ok := k.old[id]
	if !ok {
		key = DeriveKey(secretAccessKey, c)
	}
	if len(k.young) >= k.size/2 {
		k.old, k.young = k.young, make(map[cacheKey]*Key, k.size/2)
	}
	k.young[id] = key
	return key
}
