package keystore

import (
	"context"
	"crypto/x509"
	"math"
	"time"

	"keyward/internal/api/xks"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// ProxyHealth is the result of CheckProxy.
type ProxyHealth struct {
	Err                              error // with which a use of a key would fail; like that, it has nothing that the proxy wrote
	Managers                         []xks.KeyManager
	CertificateStart, CertificateEnd *time.Time
	// Unproven has the enabled keys that have not decrypted their test ciphertexts lately. It is empty if Err is set.
	Unproven []KeyTrial
	Keys     int // the number of enabled keys
}

// checkTime limits the trials of CheckProxy. The next check begins with the keys that this one has not reached.
const checkTime = 10 * time.Second

// CheckProxy checks the health of a store's proxy now, and tries its keys. It returns false unless the store is external and CONNECTED.
func (m *Manager) CheckProxy(ctx context.Context, scope arn.Scope, storeID string) (h ProxyHealth, connected bool) {
	e := m.entry(storeID)
	if e == nil || !e.usable || e.proxy == nil || e.record.Scope != scope {
		return h, false
	}
	if e.clientErr != nil {
		return ProxyHealth{Err: fault.New("KMSInternalException", "KMS cannot read the stored credential of the proxy.")}, true
	}
	err := e.proxy.checkHealth(ctx, e.client, "KmsHealthCheck")
	if xks.NameOf(err) == xks.InvalidState { // the call names no key, so the store is disabled
		err = &xks.Failure{Cause: xks.Unhealthy, Err: err}
	}
	h.Err = useError(err)
	h.CertificateEnd, h.Managers = m.ProxyCondition(storeID)
	if chain := e.proxy.endpoint.Chain(); chain != nil {
		h.CertificateStart = new(chain[0].NotBefore)
	}
	if h.Err == nil {
		h.Unproven, h.Keys, h.Err = e.proxy.unprovenKeys(ctx, e.client)
	}
	return h, true
}

// unprovenKeys tries all keys. Each result has the exception that a caller would get, and no Err if its trial did not end in time.
func (l *proxyLink) unprovenKeys(ctx context.Context, c *xks.Client) (unproven []KeyTrial, total int, err error) {
	all, err := l.tryKeys(ctx, c, math.MaxInt, checkTime)
	for _, t := range all {
		switch {
		case t.Replaced:
			t.Err = errKeyReplaced
		case t.Err != nil:
			t.Denied = xks.NameOf(t.Err) == xks.AccessDenied
			t.Err = useError(t.Err)
		case time.Since(t.Began) < checkTime+l.m.timing.Health:
			continue
		}
		unproven = append(unproven, t)
	}
	return unproven, len(all), err
}

// ProxyChains returns the certificates that this process has last seen of the proxies of CONNECTED stores.
func (m *Manager) ProxyChains() map[*Record][]*x509.Certificate {
	all := map[*Record][]*x509.Certificate{}
	for _, e := range *m.view.Load() {
		if e.client != nil && e.proxy.endpoint.Chain() != nil {
			all[e.record] = e.proxy.endpoint.Chain()
		}
	}
	return all
}
