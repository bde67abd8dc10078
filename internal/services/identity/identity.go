// Package identity identifies callers: it authenticates requests and returns their principals with all policies. It has the
// records of accounts, users, groups, roles, policies and credentials. Package iam changes them, and package sts opens sessions.
//
// Secrets are sealed in the store and opened only here. Temporary credentials are stored as well, not encoded in their
// tokens, so they become invalid as soon as their role or user is deleted. Principals are cached with all their
// policies, until a record changes that they were made of. A change removes them before it is answered.
package identity

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/api/policy"
	"keyward/internal/api/sigv4"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
)

// Config configures a Service.
type Config struct {
	Store  Store
	Sealer rootkey.Key
	Now    func() time.Time
	// FirstAccount returns the account of the operators, which a first start creates after the Service. It may be nil.
	FirstAccount func() string
	// Log gets warnings about new policies, and refused tokens. It may be nil.
	Log *slog.Logger
	// TakesGuessable accepts access keys that are easy to guess. Only installations for tests may set it.
	TakesGuessable bool
	// DevAccessKeyID is the access key that `keyward dev` prints, which counts as guessable. If it is
	// set, requests with guessable keys can have any date, so that tests can freeze their clock.
	DevAccessKeyID string
	// FromWebsite reports whether a browser may have sent a request on behalf of another website.
	// Such a request cannot use a guessable key. It may be nil.
	FromWebsite func(*sigv4.Request) bool
	// AbsentAccounts lets trust policies name principals of accounts that do not exist. Only installations for tests may set it.
	AbsentAccounts bool
	// GuardrailTest is policy.Guardrails.Test. Only installations for tests may enable it.
	GuardrailTest policy.GuardrailTest
}

// Service authenticates requests, and reads and changes records. It may be used concurrently.
type Service struct {
	Reader // of Config.Store
	Now    func() time.Time
	Log    *slog.Logger
	uses

	config      Config
	credentials *cache
	signing     *sigv4.KeyCache
	names       directory
	policies    compiledPolicies
}

// New returns a Service.
func New(c Config) *Service {
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	return &Service{
		Reader: c.Store, Now: c.Now, Log: c.Log, config: c, credentials: newCache(maxCredentials), signing: sigv4.NewKeyCache(maxSigningKeys),
	}
}

// IsFirstAccount reports whether an account belongs to the operators of the installation.
func (s *Service) IsFirstAccount(account string) bool {
	return s.config.FirstAccount != nil && account == s.config.FirstAccount()
}

// Change runs fn in a transaction that also stores the call's event. Afterwards it removes what fn has changed from the caches, even if
// the change fails, because its outcome may be unknown. fn may run more than once.
func (s *Service) Change(ctx context.Context, event *audit.Event, fn func(Tx) error) (err error) {
	changes := tracked{changed: make(map[string]bool)}
	defer func() {
		if _, refused := fault.As(err); err != nil && !refused && !errors.Is(err, fault.ErrExists) {
			s.credentials.noteDoubt(s.Now())
		}
		s.credentials.forget(changes.names())
	}()
	return event.Retry(attempts, fault.ErrConflict, func() error {
		return s.config.Store.Change(ctx, event, func(tx Tx) error {
			run := tracked{tx, tx, changes.changed}
			if err := fn(run); err != nil {
				return err
			}
			return run.announce()
		})
	})
}

// CacheKind is the kind that changes pass to Tx.Replaces, with the ID or ARN of a record. New sessions are not among them.
const CacheKind = "iam"

// Forget removes a record that another process has changed from the caches. It returns false for kinds of other services.
func (s *Service) Forget(kind, ref string) bool {
	if kind == CacheKind {
		s.credentials.forget([]string{ref})
	}
	return kind == CacheKind
}

// ForgetAll clears the caches.
func (s *Service) ForgetAll() { s.credentials.forget([]string{everything}) }

// attempts limits how often a change is tried if other nodes change the same record.
const attempts = 6
