package oidc

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"sync"
	"time"

	"keyward/internal/base/certexpiry"
)

// Limits of the cache.
const (
	maxProviders = 256 // whose keys are cached
	maxWaiting   = 256 // calls that wait for one fetch, each with its connection
	cacheTime    = 10 * time.Minute
	// keepTime is how long after their fetch keys stay in use while further fetches fail. It also limits how long somebody who cuts
	// keyward off from a provider can use a key that the provider has withdrawn.
	keepTime = 12 * time.Hour
	// minInterval is the minimum time between two fetches from one provider, whether or not the first one succeeded.
	// Otherwise anyone could cause requests to it by sending tokens with unknown keys.
	minInterval = 10 * time.Second
)

// Name identifies a provider. Accounts do not share cache entries, because each chooses the CAs that it trusts for an issuer.
type Name struct{ Account, Issuer string }

// cache has the documents of providers.
type cache struct {
	mu      sync.Mutex
	entries map[Name]*provider
}

// provider is the cache entry of one provider.
type provider struct {
	trust Trust

	mu        sync.Mutex    // guards the following fields
	cached    *documents    // of the last successful fetch
	fetched   time.Time     // the last successful fetch
	tried     time.Time     // the last fetch
	err       error         // of the last fetch
	fetching  chan struct{} // closed when the running fetch ends; nil without one
	waiting   int           // calls that wait for it
	rejection Rejection
}

// documents returns the issuer's documents if they suffice, or else nil and the error of the last fetch. It fetches them if the cached
// ones have expired or do not suffice. Anyone can cause that with an unknown key, so other calls neither wait for the fetch nor lose the
// cached documents if it fails. During an outage, only the call that retries waits.
func (v *Verifier) documents(ctx context.Context, issuer string, suffice func(*documents) bool) (*documents, error) {
	p := v.cache.provider(issuer, v.trust)
	p.mu.Lock()
	defer p.mu.Unlock()
	within := func(age time.Duration) bool {
		return p.cached != nil && v.now().Sub(p.fetched) < age && suffice(p.cached)
	}
	kept := func() bool { return p.err != nil && within(keepTime) }
	switch {
	case within(cacheTime), p.fetching != nil && kept():
	case p.fetching != nil && p.waiting >= maxWaiting:
		return nil, fmt.Errorf("%w: %d calls wait for %s", ErrUnreachable, p.waiting, issuer)
	case p.fetching != nil:
		done := p.fetching
		p.waiting++
		p.unlocked(func() { <-done })
		p.waiting--
	default:
		v.update(ctx, p, issuer)
	}
	if !within(cacheTime) && !kept() {
		return nil, p.err
	}
	return p.cached, nil
}

// update fetches the documents of a locked entry, unless a fetch runs or has just ended.
func (v *Verifier) update(ctx context.Context, p *provider, issuer string) {
	if p.fetching != nil || v.now().Sub(p.tried) < minInterval {
		return
	}
	p.fetching = make(chan struct{})
	defer func() { close(p.fetching); p.fetching = nil }()
	var d *documents
	var err error
	p.unlocked(func() { d, err = v.fetch(ctx, issuer) })
	switch {
	case err != nil && p.err == nil:
		v.config.Log.Warn("fetching the keys of an issuer failed", "account", p.trust.Account, "issuer", issuer,
			"keptFor", p.remaining(v.now()).Round(time.Second), "error", fmt.Sprintf("%.500s", err))
	case err == nil && p.err != nil:
		v.config.Log.Info("fetching the keys of an issuer works again", "account", p.trust.Account, "issuer", issuer)
	}
	p.tried, p.err = v.now(), err
	if err == nil {
		p.cached, p.fetched = d, p.tried
	}
}

// unlocked releases the entry's lock while f runs.
func (p *provider) unlocked(f func()) {
	p.mu.Unlock()
	defer p.mu.Lock()
	f()
}

// remaining returns how long the keys of a locked entry would stay in use without another successful fetch.
func (p *provider) remaining(now time.Time) time.Duration {
	return max(0, p.fetched.Add(keepTime).Sub(now))
}

// provider returns the cache entry of an issuer. Documents that were fetched under another Trust are dropped.
func (c *cache) provider(issuer string, t Trust) *provider {
	c.mu.Lock()
	defer c.mu.Unlock()
	name := Name{t.Account, issuer}
	p := c.entries[name]
	if p != nil && p.trust.equal(t) {
		return p
	}
	if p == nil && len(c.entries) >= maxProviders {
		c.evict()
	}
	p = &provider{trust: t}
	c.entries[name] = p
	return p
}

// evict removes a random entry of the account that has the most, so that one account cannot displace the kept keys of the others.
func (c *cache) evict() {
	var victim Name
	counts := map[string]int{}
	for name := range c.entries {
		if counts[name.Account]++; counts[name.Account] >= counts[victim.Account] {
			victim = name
		}
	}
	delete(c.entries, victim)
}

// Status describes the keys of a provider in the cache.
type Status struct {
	Name
	Failing   bool                // the last fetch failed
	Remaining time.Duration       // until the keys are dropped, unless a fetch succeeds; 0 without keys
	Chain     []*x509.Certificate // of the last successful fetch, or the expired ones that fail the fetch
	Rejection Rejection
}

// Rejection says which version of the installation's client a provider rejects. Client is empty if it rejects none.
type Rejection struct {
	Client string
	Since  time.Time
}

// NoteRejection sets the Rejection of an issuer.
func (v *Verifier) NoteRejection(issuer, client string) {
	p := v.cache.provider(issuer, v.trust)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rejection.Client != client {
		p.rejection = Rejection{client, v.now()}
	}
}

// Cached returns the status of all providers in the cache.
func (v *Verifier) Cached() (all []Status) {
	v.cache.mu.Lock()
	defer v.cache.mu.Unlock()
	for name, p := range v.cache.entries {
		p.mu.Lock()
		chain := certexpiry.Rejected(p.err)
		if chain == nil {
			chain = cmp.Or(p.cached, &documents{}).chain
		}
		all = append(all, Status{name, p.err != nil, p.remaining(v.now()), chain, p.rejection})
		p.mu.Unlock()
	}
	return all
}

// Renew fetches an issuer's keys if they have expired or the last fetch has failed. Cached has the result.
func (v *Verifier) Renew(ctx context.Context, issuer string) {
	p := v.cache.provider(issuer, v.trust)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil || v.now().Sub(p.fetched) >= cacheTime {
		v.update(ctx, p, issuer)
	}
}

// Check fetches an issuer's keys, unless that has just happened, and returns the error of the fetch.
func (v *Verifier) Check(ctx context.Context, issuer string) error {
	_, err := v.documents(ctx, issuer, func(*documents) bool { return false })
	return err
}

// Forget removes a provider from the cache.
func (v *Verifier) Forget(name Name) {
	v.cache.mu.Lock()
	defer v.cache.mu.Unlock()
	delete(v.cache.entries, name)
}
