package iamtoolbox

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"keyward/internal/api/policy"
	"keyward/internal/base/quota"
)

// Refusals beyond these rates and sizes have no authorization ID. So a program that repeats a refused call cannot fill the database, and
// leaves IDs for others.
var (
	perPrincipal = quota.Rate{PerSecond: 1.0 / 300, Burst: 100} // of a user, or of a role with all its sessions
	perAccount   = quota.Rate{PerSecond: 1.0 / 30, Burst: 1000}
)

const (
	maxSize    = 64 << 10 // of an explanation with its policies, in bytes
	maxWaiting = 256      // refusals that are not stored yet
	maxCounted = 20_000   // principals and accounts whose refusals are counted
	// lifetime is AWS's: "at least 24 hours".
	lifetime = 24 * time.Hour
)

// Refusal is a request that policies denied.
type Refusal struct {
	ID          string
	Account     string // of the principal
	Time        time.Time
	Explanation []byte // JSON
}

// Store stores refusals.
type Store interface {
	// AddRefusals ignores refusals that are stored already.
	AddRefusals(context.Context, []Refusal) error
	// Refusal returns fault.ErrNotFound if no refusal has this ID.
	Refusal(ctx context.Context, id string) (Refusal, error)
	// PurgeRefusals deletes refusals from before then.
	PurgeRefusals(ctx context.Context, then time.Time) error
}

// Config configures a Service. Every field is required.
type Config struct {
	Store Store
	Now   func() time.Time
}

// Service keeps and explains refusals. It may be used concurrently.
type Service struct {
	config     Config
	principals *quota.Buckets[string]
	accounts   *quota.Buckets[string]

	mu      sync.Mutex // guards pending
	pending map[string]Refusal
}

// New returns a Service.
func New(c Config) *Service {
	return &Service{
		config: c, principals: quota.NewBuckets[string](maxCounted), accounts: quota.NewBuckets[string](maxCounted), pending: map[string]Refusal{},
	}
}

// Keep explains a refusal and returns its authorization ID. It implements wire.Reasons. Run stores the explanation later, so that refusals
// do not wait for the database.
func (s *Service) Keep(r *policy.Request) string {
	now, p := s.config.Now(), r.Principal
	if !s.principals.Take(cmp.Or(p.RoleID, p.PrincipalID), 1, perPrincipal, now) || !s.accounts.Take(p.Account, 1, perAccount, now) {
		return ""
	}
	e := explain(r)
	if e == nil {
		return ""
	}
	text, err := json.Marshal(e)
	if err != nil || len(text) > maxSize {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.pending) >= maxWaiting {
		return ""
	}
	id := strings.ToLower(rand.Text())
	s.pending[id] = Refusal{id, p.Account, now, text}
	return id
}

func (s *Service) waiting(id string) (Refusal, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, ok := s.pending[id]
	return r, ok
}

// storeInterval is the time after which other nodes know a refusal. A crash loses newer ones.
const storeInterval = time.Second

// Run stores refusals until ctx ends, and then once more. It calls report with the first of several
// errors and continues.
func (s *Service) Run(ctx context.Context, report func(error)) {
	ticker := time.NewTicker(storeInterval)
	defer ticker.Stop()
	for ended, failing := false, false; !ended; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			ended = true
		}
		err := s.store(context.WithoutCancel(ctx))
		if err != nil && !failing {
			report(err)
		}
		failing = err != nil
	}
}

func (s *Service) store(ctx context.Context) error {
	s.mu.Lock()
	all := slices.Collect(maps.Values(s.pending))
	s.mu.Unlock()
	if len(all) == 0 {
		return nil
	}
	if err := s.config.Store.AddRefusals(ctx, all); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range all {
		delete(s.pending, r.ID)
	}
	return nil
}

// Purge deletes old refusals.
func (s *Service) Purge(ctx context.Context) error {
	return s.config.Store.PurgeRefusals(ctx, s.config.Now().Add(-lifetime))
}
