// Package xksproxy is the proxy of an external key store. Through it, AWS KMS or keyward encrypts and decrypts with keys that stay in a
// device or in a cluster. It needs no database and no root key, only its Folder.
//
// A request passes through handler.go (size, signature), request.go (path, JSON), calls.go (the keys) and audit.go. trials.go notices
// keys that were replaced.
package xksproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/api/wire/httpserver"
	"keyward/internal/api/xks"
	"keyward/internal/api/xks/keytrial"
	"keyward/internal/base/delay"
	"keyward/internal/base/quota"
	"keyward/internal/endpointcert"
	"keyward/internal/server/metrics"
)

// Limits of the endpoint.
const (
	maxHeader       = 8 << 10          // bytes
	transferTimeout = 10 * time.Second // for a handshake, a request or an answer
	idleTimeout     = 11 * time.Minute // longer than load balancers keep connections
)

// Times of the health check.
const (
	healthInterval = 10 * time.Second // also keeps a YubiHSM's session from expiring
	healthRetry    = time.Second      // while no HSM is available
	healthTimeout  = 5 * time.Second
)

// Config configures a Proxy.
type Config struct {
	Folder    Folder
	Keys      xks.Keys
	HealthKey string // see Settings.HealthKey
	// Timeout limits the time that Keys have for a request. The KMS gives up after 250 ms.
	Timeout time.Duration
	Version string // of this program
	Metrics *metrics.Metrics
	Log     *slog.Logger
}

// Proxy serves one external key store.
type Proxy struct {
	Config
	settings        currentSettings
	audit           *auditLog
	health          atomic.Pointer[xks.Health]
	trials          *keytrial.Results
	endTrials       context.CancelFunc
	countEncryption func(keyID string)

	strangerLines, failureLines *quota.Limiter // of the log
}

// Open opens the audit log and checks it and the HSMs once. The caller closes the proxy, and then the keys.
func Open(ctx context.Context, c Config) (p *Proxy, err error) {
	p = &Proxy{
		Config: c, settings: currentSettings{folder: c.Folder},
		strangerLines: quota.NewLimiter(0.1), failureLines: quota.NewLimiter(1),
	}
	p.audit, err = openAuditLog(c.Folder.Path(AuditDir), c.Metrics.ObserveWrite)
	if err != nil {
		return nil, err
	}
	_ = p.audit.check() // for /healthz; watchAudit logs a failure
	if err := c.Folder.hideFromGit(); err != nil {
		c.Log.Warn(err.Error())
	}
	p.reportCopy()
	p.checkHealth(ctx)
	ctx, p.endTrials = context.WithCancel(context.WithoutCancel(ctx))
	p.trials = keytrial.NewResults(ctx, maxTrialAge, c.Log)
	p.countEncryption = c.Metrics.AddProxy(string(c.Folder), p.health.Load, p.trials.Replaced)
	return p, nil
}

// Close ends the trials of keys, and closes the proxy's files.
func (p *Proxy) Close() error {
	p.endTrials()
	p.trials.Wait()
	p.settings.close()
	return p.audit.close()
}

// Serve serves HTTPS until ctx ends, and then finishes the requests in progress. It offers only HTTP/1.1, in which a connection that
// dies costs one call.
func (p *Proxy) Serve(ctx context.Context, l net.Listener, certificate *endpointcert.Files, maxConnections int) error {
	server := httpserver.New(&http.Server{
		Handler: p, MaxHeaderBytes: maxHeader, ErrorLog: slog.NewLogLogger(p.Log.Handler(), slog.LevelWarn),
		ReadHeaderTimeout: transferTimeout, ReadTimeout: transferTimeout, WriteTimeout: transferTimeout + p.Timeout, IdleTimeout: idleTimeout,
	})
	server.LimitConns(maxConnections)
	p.Metrics.AddConnections(server, maxConnections)
	p.Metrics.AddCertificate(certificate)
	config := &tls.Config{GetCertificate: certificate.Certificate, MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}}

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var running sync.WaitGroup
	var failure error
	running.Go(func() { p.watchHealth(ctx) })
	running.Go(func() { p.watchAudit(ctx) })
	running.Go(func() { p.watchKeys(ctx) })
	running.Go(func() {
		if err := server.Serve(tls.NewListener(l, config)); !errors.Is(err, http.ErrServerClosed) {
			failure = err
		}
		stop()
	})
	<-ctx.Done()
	finish, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.Timeout+time.Second)
	defer cancel()
	_ = server.Shutdown(finish) // the KMS has given up on requests that take longer
	running.Wait()
	return failure
}

func (p *Proxy) watchHealth(ctx context.Context) {
	for {
		wait := healthInterval
		if !p.health.Load().Usable() {
			wait = healthRetry
		}
		if !delay.Sleep(ctx, wait) {
			return
		}
		p.checkHealth(ctx)
		p.reportCopy()
	}
}

// watchAudit checks the audit log, because a load balancer sends no requests to a proxy that fails /healthz.
func (p *Proxy) watchAudit(ctx context.Context) {
	var passed time.Time
	for delay.Sleep(ctx, healthRetry) {
		if p.audit.works() && time.Since(passed) < healthInterval {
			continue
		}
		if err := p.audit.check(); err == nil {
			passed = time.Now()
		} else if p.failureLines.Admit(time.Now()) {
			p.Log.Error("audit lines cannot be written", "error", err)
		}
	}
}

// checkHealth lists active HSMs first, because the protocol may have no room for all.
func (p *Proxy) checkHealth(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	vendor, managers := p.Keys.Health(limited)
	before := p.health.Load()
	if ctx.Err() != nil && before != nil {
		return
	}
	order := []string{xks.Active, xks.Degraded, xks.Unavailable}
	managers = slices.SortedStableFunc(slices.Values(managers), func(a, b xks.KeyManager) int {
		return slices.Index(order, a.Status) - slices.Index(order, b.Status)
	})
	managers = managers[:min(len(managers), xks.MaxKeyManagers)]
	for _, m := range managers {
		if before == nil || !slices.Contains(before.Managers, m) {
			p.Log.Info("health of an HSM", "hsm", m.ID, "status", m.Status)
		}
	}
	p.health.Store(&xks.Health{FleetSize: 1, ProxyVendor: "keyward", ProxyModel: p.Version, Vendor: vendor, Managers: managers})
}
