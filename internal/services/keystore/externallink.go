package keystore

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"keyward/internal/api/xks"
	"keyward/internal/api/xks/keytrial"
	"keyward/internal/base/delay"
	"keyward/internal/services/keystore/connection"
)

// proxyLink is what link is for a cluster. A proxy keeps no session, so each process calls it on its own, and a start has nothing to restore.
type proxyLink struct {
	m        *Manager
	record   *Record         // when the link started
	lead     context.Context // of the attempt to connect
	endpoint *xks.Endpoint
	cancel   context.CancelFunc
	trials   *keytrial.Results // by the ID of the KMS key

	managers atomic.Pointer[[]xks.KeyManager] // of the latest health check
	logged   atomic.Int64                     // when a failure was logged last, in seconds since 1970
}

// ProxyObserver counts the calls to proxies. operation is that of the KMS API.
type ProxyObserver interface {
	// Called reports a call. cause is empty if it succeeded.
	Called(storeID, operation string, call xks.Call, cause xks.Cause, transient bool, took time.Duration)
	// Throttled reports an operation that the store's rate has kept from the proxy.
	Throttled(storeID, operation string)
	// Deleted reports that the store no longer exists.
	Deleted(storeID string)
}

// followProxy gives the entry of an external key store the link and the client that its record needs. A new path or credential keeps the
// connections. m.mu must be held.
func (m *Manager) followProxy(e *entry) {
	r := e.record
	connecting := r.State == connection.Connecting && m.leading != nil
	if l := e.proxy; l != nil && (l.record.Attempt != r.Attempt || !e.usable && (!connecting || l.lead != m.leading)) {
		l.cancel()
		e.proxy = nil
	}
	if e.proxy == nil && (e.usable || connecting) {
		e.proxy = m.startProxyLink(r)
	}
	if e.usable {
		e.client, e.clientErr = m.clientOf(e.proxy.endpoint, r)
	}
	if r.State == connection.Gone && m.observer != nil {
		m.observer.Deleted(r.ID)
	}
}

func (m *Manager) clientOf(e *xks.Endpoint, r *Record) (*xks.Client, error) {
	key, err := OpenCredential(m.sealer, r)
	if err != nil {
		return nil, err
	}
	return e.Client(r.Proxy.Path, r.Scope.Region, r.Proxy.AccessKeyID, key), nil
}

func (m *Manager) startProxyLink(r *Record) *proxyLink {
	ctx, cancel := context.WithCancel(m.life)
	l := &proxyLink{m: m, record: r, lead: m.leading, endpoint: m.proxies.Endpoint(r.Proxy.Endpoint), cancel: cancel}
	l.trials = keytrial.NewResults(ctx, m.timing.Trial, m.log.With(r.logAttr()))
	m.work.Go(func() {
		defer l.endpoint.Close()
		defer l.trials.Wait()
		if r.State == connection.Connecting {
			l.connect(ctx)
		}
		l.watch(ctx)
	})
	return l
}

// connectTries is how often an attempt to connect meets a transient error before it fails. Only an operator ends the state FAILED.
const connectTries = 3

// connect runs an attempt and stores its result.
func (l *proxyLink) connect(life context.Context) {
	ctx, end := context.WithCancel(l.lead)
	defer end()
	defer context.AfterFunc(life, end)()
	client, err := l.m.clientOf(l.endpoint, l.record)
	for tries := 1; client != nil; tries++ {
		err = l.checkHealth(ctx, client, "ConnectCustomKeyStore")
		if !symptoms[xks.CauseOf(err)].transient || tries == connectTries || !delay.Sleep(ctx, l.m.timing.MaxBackoff/2) {
			break
		}
	}
	switch {
	case ctx.Err() != nil: // the canceller changed the record, or the next holder of the lease resumes
	case err != nil:
		code := proxyErrorCode(err)
		l.m.log.Warn("connecting a key store failed", l.record.logAttr(), "code", code, "error", err)
		l.m.advance(ctx, l.record, connection.AttemptFailed, func(r *Record) { r.ErrorCode, r.LastErrorCode = code, code })
	case l.m.advance(ctx, l.record, connection.AttemptSucceeded, func(r *Record) { r.LastErrorCode = "" }):
		l.m.log.Info("key store connected", l.record.logAttr(), "proxy", l.record.Proxy.Endpoint)
	}
}

// certificateNotice is how long before its end a proxy's certificate causes a daily warning.
const certificateNotice = 30 * 24 * time.Hour

// watch checks the proxy's health and tries its keys until ctx ends. That feeds the metrics and the log, and keeps a connection open. It never
// changes the state. The first check is early, because keys of earlier releases have no test ciphertext yet.
func (l *proxyLink) watch(ctx context.Context) {
	var warned time.Time
	for wait := min(l.m.timing.Trial, l.m.timing.Health); delay.Sleep(ctx, wait); wait = l.m.timing.Health {
		if e := l.m.entry(l.record.ID); e != nil && e.proxy == l && e.client != nil {
			l.check(ctx, e.client)
		}
		if end := l.endpoint.CertificateEnd(); end != nil && time.Until(*end) < certificateNotice && time.Since(warned) > 24*time.Hour {
			warned = time.Now()
			l.m.log.Warn("the certificate of an external key store's proxy expires soon: renew it", l.record.logAttr(), "expires", *end)
		}
	}
}

func (l *proxyLink) check(ctx context.Context, c *xks.Client) {
	if l.checkHealth(ctx, c, "KmsHealthCheck") != nil { // it logs the failure
		return
	}
	if _, err := l.tryKeys(ctx, c, trialsPerCheck, time.Minute); err != nil && ctx.Err() == nil {
		l.m.log.Warn("listing the keys of an external key store failed", l.record.logAttr(), "error", err)
	}
}

func (l *proxyLink) checkHealth(ctx context.Context, c *xks.Client, operation string) error {
	about, began := xks.RequestMetadata{Operation: operation, RequestID: uuid.NewString()}, time.Now()
	h, err := c.Health(ctx, about)
	l.managers.Store(&h.Managers)
	l.note(xks.GetHealthStatus, about, began, err)
	return err
}

// note counts a call. It logs one failure a second at most; only the log has the proxy's message.
func (l *proxyLink) note(call xks.Call, about xks.RequestMetadata, began time.Time, err error) {
	cause := xks.CauseOf(err)
	if err != nil && cause == "" {
		return // the caller has left
	}
	if l.m.observer != nil {
		l.m.observer.Called(l.record.ID, about.Operation, call, cause, symptoms[cause].transient, time.Since(began))
	}
	if now := time.Now().Unix(); err != nil && l.logged.Swap(now) != now {
		l.m.log.Warn("a call to the proxy of an external key store failed", l.record.logAttr(), "call", call, "request", about.RequestID, "error", err)
	}
}

// ProxyCondition returns what this process saw last of the proxy of a CONNECTED store. Each result is nil if it is unknown.
func (m *Manager) ProxyCondition(storeID string) (certificateEnd *time.Time, managers []xks.KeyManager) {
	e := m.entry(storeID)
	if e == nil || e.client == nil {
		return nil, nil
	}
	if seen := e.proxy.managers.Load(); seen != nil {
		managers = *seen
	}
	return e.proxy.endpoint.CertificateEnd(), managers
}
