package identity

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/api/policy"
	"keyward/internal/api/sigv4"
	"keyward/internal/base/secret"
)

// Limits of the caches.
const (
	maxCredentials = 4096
	maxSigningKeys = 4096
	// maxAge limits the age of entries. It is doubtfulAge for doubtTime after a change with an unknown outcome, which the database may still
	// commit.
	maxAge      = 10 * time.Minute
	doubtfulAge = time.Second
	doubtTime   = time.Minute
	// useInterval is the time between two uses of an access key that are noted.
	useInterval = time.Second
)

// entry holds credentials with their principal. Only used changes after the entry was made.
type entry struct {
	principal  *policy.Principal
	secret     secret.Bytes
	guessable  bool         // see Guessable; false for sessions
	tokenHash  []byte       // of the session token; nil for access keys
	expires    time.Time    // of the session; zero for access keys
	records    []string     // names of the records that the entry was made of
	extra      int          // see extraBytes
	validUntil time.Time    // when the entry must be read again
	used       atomic.Int64 // when a use was last noted, in nanoseconds since 1970
}

// isNewUse reports whether a use must be noted.
func (e *entry) isNewUse(now time.Time) bool {
	last := e.used.Load()
	return now.UnixNano()-last >= int64(useInterval) && e.used.CompareAndSwap(last, now.UnixNano())
}

// check checks a request's session token, which may be empty, and the session's expiry.
func (e *entry) check(token string, now time.Time) error {
	switch {
	case e.guessable: // dummy credentials often include a dummy token, such as Moto's "testing"
		return nil
	case (token == "") != (e.tokenHash == nil), token != "" && !sameToken(token, e.tokenHash):
		return sigv4.ErrUnknownKey
	case e.expired(now):
		return sigv4.ErrExpiredToken
	}
	return nil
}

// expired reports whether the entry is that of a session that has ended.
func (e *entry) expired(now time.Time) bool { return !e.expires.IsZero() && !now.Before(e.expires) }

// cache caches credentials. If it is full, a new entry replaces a random one, so a larger working set causes more reads
// of the database, but no refusals.
type cache struct {
	size int
	mu   sync.RWMutex
	keys map[string]*entry
	// extra is the sum of entry.extra.
	extra int
	// made has the IDs of the entries that were made of a record.
	made map[string]map[string]bool
	// doubt is when the last change with an unknown outcome ended.
	doubt time.Time
	// changes is incremented by forget and discard. put discards entries that were read before the latest change.
	changes int64
	gaps    *gaps // nil without a Preloader

	guardrails cachedGuardrails
}

func newCache(size int) *cache {
	return &cache{size: size, keys: make(map[string]*entry), made: make(map[string]map[string]bool)}
}

// get returns the entry for id unless it must be read again.
func (c *cache) get(id string, now time.Time) *entry {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if e := c.keys[id]; e != nil && now.Before(e.validUntil) {
		return e
	}
	return nil
}

// noteDoubt notes a change with an unknown outcome.
func (c *cache) noteDoubt(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.doubt = now
}

// ageLimit returns how long an entry that is made now may be used.
func (c *cache) ageLimit(now time.Time) time.Duration {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if now.Sub(c.doubt) < doubtTime {
		return doubtfulAge
	}
	return maxAge
}

// generation returns the number of changes. Callers must get it before they read the data for put.
func (c *cache) generation() int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.changes
}

// put adds an entry that a request has read.
func (c *cache) put(id string, e *entry, seen int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gaps.noteRead(id)
	if seen != c.changes {
		if old := c.keys[id]; old != nil && old.validUntil.Before(e.validUntil) { // e may have shown a change that old lacks
			c.gaps.forgot(id, nil)
			c.remove(id)
		}
		return
	}
	for len(c.keys) > 0 && c.lacksRoom(id, e) {
		c.remove(c.leastUsed())
		if c.gaps != nil {
			c.gaps.evicted = true
		}
	}
	c.replace(id, e)
}

// lacksRoom reports whether an entry is new and does not fit. With a Preloader, a large one counts as several. The caller holds the lock.
func (c *cache) lacksRoom(id string, e *entry) bool {
	taken := len(c.keys)
	if c.gaps != nil {
		taken += (c.extra + e.extra) / entryBytes
	}
	return c.keys[id] == nil && taken >= c.size
}

// discard removes the entry of credentials that were read and are not valid.
func (c *cache) discard(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gaps.noteRead(id)
	if c.keys[id] != nil {
		c.changes++
		c.remove(id)
	}
}

// replace stores an entry. It does not wipe the secret of the previous one, because a concurrent request may still use it. The caller
// holds the lock.
func (c *cache) replace(id string, e *entry) {
	if old := c.keys[id]; old != nil {
		e.used.Store(old.used.Load())
		c.remove(id)
	}
	c.keys[id] = e
	c.extra += e.extra
	for _, record := range e.records {
		if c.made[record] == nil {
			c.made[record] = make(map[string]bool)
		}
		c.made[record][id] = true
	}
}

// sample is the number of entries that leastUsed compares. With five, hardly any entry in use is removed.
const sample = 5

// leastUsed returns the ID of the entry among a few random ones that was not used for the longest time. The caller holds the lock.
func (c *cache) leastUsed() (id string) {
	last, seen := int64(math.MaxInt64), 0
	for other, e := range c.keys { // in random order
		if used := e.used.Load(); used < last {
			id, last = other, used
		}
		if seen++; seen == sample {
			break
		}
	}
	return id
}

// remove removes an entry, if there is one. The caller holds the lock.
func (c *cache) remove(id string) {
	e := c.keys[id]
	if e == nil {
		return
	}
	delete(c.keys, id)
	c.extra -= e.extra
	for _, record := range e.records {
		delete(c.made[record], id)
		if len(c.made[record]) == 0 {
			delete(c.made, record)
		}
	}
}

// forget removes the entries that were made of records that have changed. Without records, they may be unknown.
func (c *cache) forget(records []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes++
	if len(records) == 0 || slices.Contains(records, everything) {
		c.guardrails = cachedGuardrails{}
	}
	for _, record := range records {
		c.gaps.forgot(record, c.made[record])
		if record == everything {
			clear(c.keys)
			clear(c.made)
			c.extra = 0
		}
		for id := range c.made[record] {
			c.remove(id)
		}
	}
}
