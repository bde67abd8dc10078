package keys

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/base/memory"
)

const (
	// preloadedBytes is enough for 200,000 keys with one alias each.
	preloadedBytes = 448 << 20
	// preloadPage is the number of key IDs that are loaded together. With the largest policies, their records have 8 MiB.
	preloadPage = 250
	// refillPause is the shortest time between two loads of all keys because the budget has room again.
	refillPause = time.Minute
)

// PreloadBudget returns the bytes that the caches of a Preloader may take in this process.
func PreloadBudget() int64 { return memory.Part(cachedPercent, preloadedBytes) }

// Preloader keeps all keys, aliases and grants in the caches, so that cryptographic calls need no query. It implements preload.Source.
//
// It loads by key ID, because related multi-Region keys describe each other and a ciphertext names no account.
type Preloader struct {
	records *Records
	log     *slog.Logger
	restart atomic.Bool // LoadAll must begin with the first page
	// tooSmall is Budget.exceeded before the current LoadAll began.
	tooSmall atomic.Bool

	// Only LoadAll and LoadChanged use these fields.
	after  string    // the last ID that an unfinished LoadAll has loaded
	loaded time.Time // when LoadAll last finished

	mu      sync.Mutex // guards the following fields
	changed backlog
	reading int // size of the backlog that LoadChanged has taken
}

// backlog names the records that must be read again.
type backlog struct {
	keys   map[KeyRef]bool // with their aliases
	grants map[GrantRef]bool
}

func newBacklog() backlog { return backlog{make(map[KeyRef]bool), make(map[GrantRef]bool)} }

func (b backlog) size() int { return len(b.keys) + len(b.grants) }

// Preload returns the Preloader of s, and sets the budget of the caches in bytes. It must be called before s is used.
func (s *Records) Preload(budget int64, log *slog.Logger) *Preloader {
	s.budget.limit, s.budget.preloaded = budget, true
	s.preloader = &Preloader{records: s, log: log, changed: newBacklog()}
	s.preloader.startOver()
	return s.preloader
}

// startOver makes the next or the current LoadAll begin with the first page. p may be nil.
func (p *Preloader) startOver() {
	if p != nil {
		p.restart.Store(true)
	}
}

// noteKey notes that a key or its aliases have left the caches. p may be nil.
func (p *Preloader) noteKey(ref KeyRef) {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.changed.keys[ref] = true
	}
}

// noteGrants notes that a principal's grants have left the cache. p may be nil.
func (p *Preloader) noteGrants(ref GrantRef) {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.changed.grants[ref] = true
	}
}

// Backlog returns the number of changed records that are not loaded yet.
func (p *Preloader) Backlog() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changed.size() + p.reading
}

// TooSmall reports whether records are missing from the caches, because the budget has no room for them.
func (p *Preloader) TooSmall() bool { return p.tooSmall.Load() || p.records.budget.exceeded.Load() }

// LoadAll reads all records. After a failure, the next call continues with the same page.
func (p *Preloader) LoadAll(ctx context.Context) error {
	budget := p.records.budget
	for more := true; more; {
		if p.restart.Swap(false) {
			p.after = ""
			p.tooSmall.Store(p.TooSmall())
			budget.exceeded.Store(false)
			each(budget.caches, limited.beginReload)
		}
		ids, err := p.records.store.KeyIDs(ctx, p.after, preloadPage)
		if err != nil {
			return err
		}
		if len(ids) > 0 {
			if err := p.loadIDs(ctx, ids, true); err != nil {
				return err
			}
			p.after = ids[len(ids)-1]
		}
		if err := p.loadBacklog(ctx); err != nil { // changes do not wait for the last page
			return err
		}
		more = len(ids) == preloadPage || p.restart.Load()
	}
	each(budget.caches, limited.endReload)
	p.tooSmall.Store(false)
	p.loaded = time.Now()
	p.startOver()
	return nil
}

// LoadChanged reads the records that have left the caches because of changes. If keys were left out and others have been deleted since,
// it reads all records.
func (p *Preloader) LoadChanged(ctx context.Context) error {
	budget := p.records.budget
	if p.TooSmall() && budget.free() > budget.limit/10 && time.Since(p.loaded) > refillPause {
		return p.LoadAll(ctx)
	}
	return p.loadBacklog(ctx)
}

func (p *Preloader) loadBacklog(ctx context.Context) error {
	p.mu.Lock()
	b := p.changed
	p.changed, p.reading = newBacklog(), b.size()
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		maps.Copy(p.changed.keys, b.keys) // what a failure has left
		maps.Copy(p.changed.grants, b.grants)
		p.reading = 0
	}()
	for refs := range slices.Chunk(slices.Collect(maps.Keys(b.keys)), preloadPage) {
		ids := operation.Each(refs, func(ref KeyRef) string { return ref.ID })
		if err := p.loadIDs(ctx, ids, false); err != nil {
			return err
		}
		for _, ref := range refs {
			delete(b.keys, ref)
		}
	}
	for ref := range b.grants {
		if err := p.loadGrantee(ctx, ref); err != nil {
			return err
		}
		delete(b.grants, ref)
	}
	return nil
}
