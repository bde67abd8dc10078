package keys

import (
	"hash/maphash"
	"sync"
	"sync/atomic"
)

// Cache holds copies of records, so that frequent reads need no storage access. Get never returns a value that a
// completed change has replaced: while a record is being changed, it is neither returned nor stored, and Put ignores
// values that were read before the latest change.
type Cache[K comparable, V any] struct {
	seed   maphash.Seed
	weigh  func(V) int64
	shards [cacheShards]shard[K, V]
	budget *Budget
	weight atomic.Int64
	next   atomic.Uint64 // the shard that loses the next entry
	// hold is set if values share memory. It gets +1 when a value is stored and -1 when it is dropped, and returns the shared bytes that this
	// adds or frees.
	hold func(v V, by int64) int64
}

const cacheShards = 64

type shard[K comparable, V any] struct {
	mu         sync.RWMutex
	entries    map[K]*entry[V]
	changing   map[K]int // number of running changes per record
	generation uint64
	reload     uint64 // the generation that beginReload started
}

type entry[V any] struct {
	value      V
	generation uint64      // of the shard when the value was stored
	used       atomic.Bool // by a call
	doubtful   bool        // a change of the record is running or has failed
}

// NewCache returns a cache with a share of a budget. weigh returns the size of an entry in bytes.
func NewCache[K comparable, V any](budget *Budget, weigh func(V) int64) *Cache[K, V] {
	c := &Cache[K, V]{seed: maphash.MakeSeed(), weigh: weigh, budget: budget, hold: func(V, int64) int64 { return 0 }}
	budget.caches = append(budget.caches, c)
	for i := range c.shards {
		c.shards[i].entries = map[K]*entry[V]{}
		c.shards[i].changing = map[K]int{}
	}
	return c
}

func (c *Cache[K, V]) index(k K) uint64 { return maphash.Comparable(c.seed, k) % cacheShards }

func (c *Cache[K, V]) shard(k K) *shard[K, V] { return &c.shards[c.index(k)] }

// Get returns the cached value. If the cache has no value, the caller reads it from storage and passes it to Put with
// the returned generation.
func (c *Cache[K, V]) Get(k K) (v V, generation uint64, ok bool) {
	s := c.shard(k)
	s.mu.RLock()
	defer s.mu.RUnlock()
	e := s.entries[k]
	if e == nil || e.doubtful {
		return v, s.generation, false
	}
	if !e.used.Load() { // a write for each call would make CPUs compete for the entry
		e.used.Store(true)
	}
	return e.value, s.generation, true
}

// peek returns the cached value, also if a change of it is running or has failed. It does not count as a use.
func (c *Cache[K, V]) peek(k K) (v V, ok bool) {
	s := c.shard(k)
	s.mu.RLock()
	defer s.mu.RUnlock()
	if e := s.entries[k]; e != nil {
		return e.value, true
	}
	return v, false
}

// Put stores v unless a record of the shard has changed since Get. Other entries make room for it.
func (c *Cache[K, V]) Put(k K, v V, generation uint64) {
	if c.fits(v) {
		c.store(k, v, generation, true)
	}
}

// fits lets a large value, such as thousands of grants, use only the free part of the budget.
func (c *Cache[K, V]) fits(v V) bool {
	w := c.weigh(v)
	return w <= c.budget.limit/largest || w <= c.budget.free()
}

// store returns false if a record of the shard has changed since generation, or k is changing.
func (c *Cache[K, V]) store(k K, v V, generation uint64, used bool) bool {
	defer c.budget.keep() // after the lock is released
	s := c.shard(k)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.generation != generation || s.changing[k] > 0 {
		return false
	}
	c.replace(s, k, v, used)
	return true
}

func (c *Cache[K, V]) replace(s *shard[K, V], k K, v V, used bool) {
	e, old := &entry[V]{value: v, generation: s.generation}, s.entries[k]
	e.used.Store(used || old != nil && old.used.Load())
	c.drop(s, k)
	s.entries[k] = e
	c.weight.Add(c.weigh(v) + c.hold(v, +1))
}

// edit replaces the value of k with the result of change, unless change returns false. found is false if there is no value yet.
func (c *Cache[K, V]) edit(k K, change func(old V, found bool) (V, bool)) {
	defer c.budget.keep() // after the lock is released
	s := c.shard(k)
	s.mu.Lock()
	defer s.mu.Unlock()
	var old V
	e, found := s.entries[k]
	if found {
		old = e.value
	}
	if v, ok := change(old, found); ok {
		c.replace(s, k, v, false)
	}
}

// filler returns a function that stores records which are read afterwards, for calls that may need them later. The function returns
// false if the record must be read again, because a change may have replaced it.
func (c *Cache[K, V]) filler() func(K, V) bool {
	var generations [cacheShards]uint64
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.RLock()
		generations[i] = s.generation
		s.mu.RUnlock()
	}
	return func(k K, v V) bool {
		if !c.fits(v) {
			c.budget.exceeded.Store(true)
			return true
		}
		return c.store(k, v, generations[c.index(k)], false)
	}
}

func (c *Cache[K, V]) drop(s *shard[K, V], k K) {
	if old, ok := s.entries[k]; ok {
		c.weight.Add(-c.weigh(old.value) - c.hold(old.value, -1))
		delete(s.entries, k)
	}
}

func (c *Cache[K, V]) size() int64 { return c.weight.Load() }

// evictSample is the number of entries among which evict looks for an unused one.
const evictSample = 8

// evict drops an arbitrary entry of the next shard. It returns false if it finds none.
func (c *Cache[K, V]) evict(onlyUnused bool) bool {
	s := &c.shards[c.next.Add(1)%cacheShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := 0
	for victim, e := range s.entries {
		if !onlyUnused || !e.used.Load() {
			c.drop(s, victim)
			return true
		}
		if seen++; seen == evictSample {
			break
		}
	}
	return false
}

// begin marks k as changing. Until end is called, it is read from storage.
func (c *Cache[K, V]) begin(k K) { c.change(k, +1, false) }

// end marks the change of k as completed or failed. After a failure, peek still returns the old value.
func (c *Cache[K, V]) end(k K, completed bool) { c.change(k, -1, completed) }

// Forget removes the value of k, for example after another process has changed it.
func (c *Cache[K, V]) Forget(k K) { c.change(k, 0, true) }

func (c *Cache[K, V]) change(k K, by int, replaced bool) {
	s := c.shard(k)
	s.mu.Lock()
	defer s.mu.Unlock()
	if replaced {
		c.drop(s, k)
	} else if e := s.entries[k]; e != nil {
		e.doubtful = true
	}
	s.generation++
	if s.changing[k] += by; s.changing[k] == 0 {
		delete(s.changing, k)
	}
}

// ForgetAll removes all values.
func (c *Cache[K, V]) ForgetAll() {
	c.eachShard(func(s *shard[K, V]) {
		for k := range s.entries {
			c.drop(s, k)
		}
		s.generation++
	})
}

// beginReload keeps all values, but lets no value in that was read before.
func (c *Cache[K, V]) beginReload() {
	c.eachShard(func(s *shard[K, V]) {
		s.generation++
		s.reload = s.generation
	})
}

// endReload removes the values that were stored before beginReload.
func (c *Cache[K, V]) endReload() {
	c.eachShard(func(s *shard[K, V]) {
		for k, e := range s.entries {
			if e.generation < s.reload {
				c.drop(s, k)
			}
		}
	})
}

func (c *Cache[K, V]) eachShard(do func(*shard[K, V])) {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		do(s)
		s.mu.Unlock()
	}
}
