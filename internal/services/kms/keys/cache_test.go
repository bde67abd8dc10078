package keys

import (
	"sync"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"
)

func one(int) int64 { return 1 }

// TestCacheNeverReturnsReplacedValues tries random interleavings of slow readers and writers. If no change of a record
// is in progress, get must return its current value.
func TestCacheNeverReturnsReplacedValues(t *testing.T) {
	type reader struct {
		key, value int
		generation uint64
	}
	rapid.Check(t, func(t *rapid.T) {
		c := NewCache[int](NewBudget(1000*largest), one)
		stored, changing := map[int]int{}, map[int]int{}
		var readers []reader
		anyKey := rapid.IntRange(0, 2)
		t.Repeat(map[string]func(*rapid.T){
			"start reading": func(t *rapid.T) {
				k := anyKey.Draw(t, "key")
				if _, generation, ok := c.Get(k); !ok {
					readers = append(readers, reader{k, stored[k], generation})
				}
			},
			"finish reading": func(t *rapid.T) {
				if len(readers) == 0 {
					t.Skip("no reader")
				}
				i := rapid.IntRange(0, len(readers)-1).Draw(t, "reader")
				c.Put(readers[i].key, readers[i].value, readers[i].generation)
				readers = append(readers[:i], readers[i+1:]...)
			},
			"begin a change": func(t *rapid.T) {
				k := anyKey.Draw(t, "key")
				c.begin(k)
				changing[k]++
			},
			"commit and end": func(t *rapid.T) {
				k := anyKey.Draw(t, "key")
				if changing[k] == 0 {
					t.Skip("no change")
				}
				stored[k]++
				c.end(k, rapid.Bool().Draw(t, "answered"))
				changing[k]--
			},
			"": func(t *rapid.T) {
				for k := range 3 {
					v, _, ok := c.Get(k)
					if ok && changing[k] > 0 {
						t.Fatalf("get returned record %d during a change", k)
					}
					if ok && v != stored[k] {
						t.Fatalf("record %d reads %d, is %d", k, v, stored[k])
					}
				}
			},
		})
	})
}

// The readers use the cache like the service does, and a loader like a Preloader, while a writer increments the value. After a change has
// ended, no reader may see an earlier value.
func TestCacheWithConcurrentReaders(t *testing.T) {
	c := NewCache[int](NewBudget(1000*largest), one)
	var stored, acknowledged atomic.Int64
	var all sync.WaitGroup
	done := make(chan struct{})
	for range 4 {
		all.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				least := acknowledged.Load()
				v, generation, ok := c.Get(0)
				if !ok {
					v = int(stored.Load())
					c.Put(0, v, generation)
				}
				if int64(v) < least {
					t.Errorf("read %d after %d was acknowledged", v, least)
					return
				}
			}
		})
	}
	all.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
			}
			c.beginReload()
			fill := c.filler()
			fill(0, int(stored.Load()))
			c.endReload()
		}
	})
	for i := range int64(2_000) {
		c.begin(0)
		stored.Store(i + 1)
		c.end(0, true)
		acknowledged.Store(i + 1)
	}
	close(done)
	all.Wait()
}

// Two caches share a budget. The one that grows takes room from both.
func TestCachesAreBounded(t *testing.T) {
	const limit = 40 * largest
	budget := NewBudget(limit)
	old, grown := NewCache[int](budget, one), NewCache[int](budget, func(w int) int64 { return int64(w) })
	put := func(c *Cache[int, int], k, v int) {
		_, generation, _ := c.Get(k)
		c.Put(k, v, generation)
	}
	for i := range limit / 2 {
		put(old, i, i)
	}
	for i := range 10_000 {
		put(grown, i, 1+i%20)
	}
	var sum int64
	for i := range grown.shards {
		for _, e := range grown.shards[i].entries {
			sum += int64(e.value)
		}
	}
	if sum != grown.size() || sum+old.size() > limit || sum < limit/2 || old.size() == limit/2 {
		t.Errorf("sizes %d and %d, counted %d, limit %d", old.size(), grown.size(), sum, limit)
	}
	put(grown, -1, 41)
	if _, _, ok := grown.Get(-1); ok {
		t.Error("an entry was stored that takes too much of the budget")
	}
	grown.ForgetAll()
	if grown.size() != 0 {
		t.Errorf("an empty cache has %d bytes", grown.size())
	}

	put(grown, -1, 41)
	if _, _, ok := grown.Get(-1); !ok {
		t.Error("a large entry was not stored although the budget had room")
	}
}
