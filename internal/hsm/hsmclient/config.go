// Package hsmclient connects a client to all HSMs of a cluster. It verifies their certificates, logs in on each,
// distributes calls, fails over within a call, and reconnects when HSMs restart or join.
//
// It uses the HSM protocol (hsmproto) and does not depend on its users: KMS, key stores and the operators' shell. It
// never receives key material. It keeps the password only to log in again after a connection was lost.
//
// Calls read an immutable view of the live connections and take no lock. One goroutine per HSM replaces the view when
// connections change; so do Login and Logout.
package hsmclient

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/hsm/hsmproto"
)

// MaxHsms is the maximum number of addresses of a cluster. AWS allows 28 HSMs in a cluster.
const MaxHsms = 28

// ClientIDLength is the length in bytes of Config.Client.
const ClientIDLength = 32

// Config configures a Cluster.
type Config struct {
	// Addresses returns the HSMs as IPs or host:port (default port: hsmproto.ClientPort). It is called by Connect,
	// after a connection was lost, and every Refresh.
	Addresses func(ctx context.Context) ([]string, error)
	// Machines are names or IPs of machines that run HSMs for `keyward serve`. If there are any, the Cluster searches them for the HSMs of
	// ClusterID instead of calling Addresses.
	Machines []string
	// ClusterID is optional without Machines. If it is set, each connection is checked for it before a password is sent.
	ClusterID string
	// TrustAnchor holds one or more PEM certificates, usually the customer's CA. An HSM's certificate must chain to one
	// of them, and its common name must be that of an HSM partition. Host names and key usages are not checked. A
	// cluster certificate with another common name can itself be an anchor, which also pins it.
	TrustAnchor []byte
	// ClusterCertificate (PEM) is optional. If it is set, only this HSM certificate is accepted, whatever its common
	// name and even after it or its CA has expired.
	ClusterCertificate []byte
	// Pins (PEM) are optional. These cluster certificates stay valid after they or their CAs expire.
	// Unlike ClusterCertificate, they do not exclude other, unexpired certificates.
	Pins []byte
	// LookUpPins is optional. It returns more Pins when an HSM presents an expired certificate.
	LookUpPins func(context.Context) []byte
	// ClientCertificate is optional. It returns the certificate for mutual TLS. Each heartbeat calls it, and takes another pointer for a renewal.
	ClientCertificate func() *tls.Certificate
	// Dial opens a connection; nil means net.Dialer with a timeout of two seconds.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Supervisor is optional. It is called after Dial with the same address. Unless it returns "", the connection succeeds only if this
	// supervisor started the HSM (hsmproto.Protocol).
	Supervisor func(address string) string
	// Client has ClientIDLength bytes and identifies this client to the HSMs, also after a restart. Nil means new
	// random bytes.
	Client []byte
	// Instance is optional. It distinguishes this process from others with the same Client, so that they can be logged in together.
	Instance []byte
	// MayLogIn is called before the login is renewed. An error postpones that. Nil allows it always.
	MayLogIn func(context.Context) error
	// MaxSessions is the maximum number of calls in progress; zero means hsmproto.MaxSessionsPerConnection.
	MaxSessions int
	// Failover is the time without a reply after which a repeatable call tries another HSM; zero means 500 ms. If it is set, calls do
	// not move to HSMs that are known to be slow.
	Failover time.Duration
	// Refresh is the time between calls of Addresses while all HSMs are connected; zero means five seconds, negative
	// never, or every second with Machines.
	Refresh time.Duration
	// Now is the clock for the validity of certificates; nil means time.Now.
	Now func() time.Time
	// Refused is called when a call finds no free session, but at most once a minute; nil does nothing.
	Refused func()
	// Log receives changes of connections; nil discards them.
	Log *slog.Logger
}

// timing holds the timeouts and intervals of a Cluster. They are measured in real time, not by Config.Now, which may be
// moved.
type timing struct {
	connect   time.Duration // for dialling and the TLS handshake
	heartbeat time.Duration // between heartbeats
	failover  time.Duration // without a reply, before a repeatable call tries another HSM
	noReply   time.Duration // without a reply to a heartbeat or logout, before the connection is closed
	lookup    time.Duration // for Config.Addresses
	nextPort  time.Duration // between two ports of a machine in a search
	login     time.Duration // for one login on one HSM
	change    time.Duration // for one change of users or keys, which the HSMs must agree on
	confirm   time.Duration // for all HSMs to have a new key; longer than the control plane needs to replace its own node and exclude an HSM
	maxWait   time.Duration // that a call waits for a lost connection or for starting HSMs
	refresh   time.Duration // between address lookups while an HSM is missing
	backoff   time.Duration // before the first retry of a connection or login; doubles each time
	backoffTo time.Duration // maximum of backoff
}

var defaultTiming = timing{
	connect:   4 * time.Second,
	heartbeat: time.Second,
	failover:  500 * time.Millisecond,
	noReply:   3 * time.Second,
	lookup:    15 * time.Second,
	nextPort:  10 * time.Millisecond,
	login:     10 * time.Second,
	change:    30 * time.Second,
	confirm:   25 * time.Second,
	maxWait:   10 * time.Second,
	refresh:   time.Second,
	backoff:   50 * time.Millisecond,
	backoffTo: 2 * time.Second,
}

// pauses returns exponential pauses between attempts. Random jitter keeps the clients of a restarted HSM from
// reconnecting at the same moment.
func (t *timing) pauses() *delay.Backoff {
	return &delay.Backoff{First: t.backoff, Max: t.backoffTo, JitterPercent: 25}
}

// New creates a Cluster. It does not connect.
func New(cfg Config) (*Cluster, error) {
	if cfg.Addresses == nil && (len(cfg.Machines) == 0 || cfg.ClusterID == "") {
		return nil, errors.New("hsmclient: Config has neither Addresses nor Machines and ClusterID")
	}
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	trust, err := newTrust(cfg)
	if err != nil {
		return nil, err
	}
	return newCluster(cfg, trust), nil
}

// complete sets the defaults.
func (cfg *Config) complete() error {
	switch len(cfg.Client) {
	case ClientIDLength:
	case 0:
		cfg.Client = make([]byte, ClientIDLength)
		_, _ = rand.Read(cfg.Client) // never fails
	default:
		return fmt.Errorf("hsmclient: the client id has %d bytes instead of %d", len(cfg.Client), ClientIDLength)
	}
	if cfg.Dial == nil {
		cfg.Dial = (&net.Dialer{Timeout: 2 * time.Second}).DialContext
	}
	if cfg.Supervisor == nil {
		cfg.Supervisor = func(string) string { return "" }
	}
	if cfg.ClientCertificate == nil {
		cfg.ClientCertificate = sync.OnceValue(func() *tls.Certificate { return new(tls.Certificate) })
	}
	if cfg.MayLogIn == nil {
		cfg.MayLogIn = func(context.Context) error { return nil }
	}
	if cfg.MaxSessions <= 0 {
		cfg.MaxSessions = hsmproto.MaxSessionsPerConnection
	}
	if cfg.Refresh == 0 {
		cfg.Refresh = 5 * time.Second
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	return nil
}
