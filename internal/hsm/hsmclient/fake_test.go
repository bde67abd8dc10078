package hsmclient

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"math/big"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// authority is a customer's CA.
type authority struct {
	key         *ecdsa.PrivateKey
	certificate *x509.Certificate
}

func newAuthority(t testing.TB) *authority {
	t.Helper()
	a := &authority{key: newKey(t)}
	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "customer CA"},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(time.Hour),
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	a.certificate = sign(t, template, template, &a.key.PublicKey, a.key)
	return a
}

func (a *authority) pem() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.certificate.Raw})
}

// issue issues a certificate without host names and key usages, like a cluster certificate.
func (a *authority) issue(t testing.TB, commonName string) tls.Certificate {
	t.Helper()
	key := newKey(t)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(2),
		Subject:      pkix.Name{CommonName: commonName},
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     time.Now().Add(time.Hour),
	}
	leaf := sign(t, template, a.certificate, &key.PublicKey, a.key)
	return tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}
}

func newKey(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.Do(t, err)
	return key
}

func sign(t testing.TB, template, parent *x509.Certificate, public *ecdsa.PublicKey, key *ecdsa.PrivateKey) *x509.Certificate {
	t.Helper()
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, key)
	must.Do(t, err)
	certificate, err := x509.ParseCertificate(der)
	must.Do(t, err)
	return certificate
}

// fate is what happens to a request.
type fate int

const (
	serve             fate = iota
	cutBefore              // the connection breaks before the request is executed
	cutAfter               // the request is executed and the reply is lost
	ignore                 // there is no reply
	refuseUnavailable      // refused with UNAVAILABLE
	refuseNotLoggedIn      // refused with NOT_LOGGED_IN
	serveThenRefuse        // executed, and refused with UNAVAILABLE
	lagging                // FindKeys returns no keys
	refuseConflict         // refused with CONFLICT
)

// fakeCluster is the state that the fake HSMs share: users and keys, without any cryptography.
type fakeCluster struct {
	authority *authority
	identity  tls.Certificate

	mu       sync.Mutex
	password string // of "kmsuser", crypto-user
	keys     []hsmproto.Key
	fate     func(h *fakeHsm, op hsmproto.Op) fate // nil: serve
}

// fakeHsm is a server for the HSM protocol.
type fakeHsm struct {
	cluster *fakeCluster
	t       testing.TB
	address string

	wg       sync.WaitGroup
	mu       sync.Mutex
	listener net.Listener
	conns    map[net.Conn]bool
	failures int            // wrong passwords of kmsuser
	asked    []hsmproto.Op  // except Info, which is also the heartbeat
	logins   map[string]int // by password

	clusterID string   // for Info
	members   []string // for Info
}

func newFakeCluster(t testing.TB, n int) (*fakeCluster, []*fakeHsm) {
	t.Helper()
	a := newAuthority(t)
	c := &fakeCluster{authority: a, identity: a.issue(t, "HSM:1A2B:PARTN:1, for FIPS mode"), password: "password-1"}
	hsms := make([]*fakeHsm, n)
	for i := range hsms {
		hsms[i] = c.newHsm(t)
	}
	slices.SortFunc(hsms, func(a, b *fakeHsm) int { return strings.Compare(a.address, b.address) })
	return c, hsms
}

func (c *fakeCluster) newHsm(t testing.TB) *fakeHsm {
	h := &fakeHsm{cluster: c, t: t, address: freeAddress(t), logins: make(map[string]int)}
	h.start()
	t.Cleanup(h.kill)
	return h
}

// freeAddress returns an address for an HSM, which keeps it when it restarts.
func freeAddress(t testing.TB) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.Do(t, err)
	must.Do(t, listener.Close())
	return listener.Addr().String()
}

func (c *fakeCluster) setFate(f func(h *fakeHsm, op hsmproto.Op) fate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fate = f
}

func (c *fakeCluster) setPassword(password string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.password = password
}

// start listens on the HSM's address, also after kill.
func (h *fakeHsm) start() {
	listener, err := net.Listen("tcp", h.address)
	must.Do(h.t, err)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.listener, h.conns = listener, make(map[net.Conn]bool)
	h.wg.Go(func() { h.accept(listener) })
}

// kill closes the listener and all connections and waits for their goroutines.
func (h *fakeHsm) kill() {
	h.mu.Lock()
	_ = h.listener.Close()
	for conn := range h.conns {
		_ = conn.Close()
	}
	h.mu.Unlock()
	h.wg.Wait()
}

func (h *fakeHsm) accept(listener net.Listener) {
	for {
		raw, err := listener.Accept()
		if err != nil {
			return
		}
		conn := tls.Server(raw, &tls.Config{Certificates: []tls.Certificate{h.cluster.identity}, MinVersion: tls.VersionTLS13})
		h.mu.Lock()
		h.conns[conn] = true
		h.mu.Unlock()
		h.wg.Go(func() { h.talk(conn) })
	}
}

// talk serves the requests of one connection in order.
func (h *fakeHsm) talk(conn net.Conn) {
	defer func() {
		_ = conn.Close()
		h.mu.Lock()
		delete(h.conns, conn)
		h.mu.Unlock()
	}()
	user := ""
	for {
		frame, err := hsmproto.ReadFrame(conn)
		if err != nil {
			return
		}
		reply, ok := h.answer(&user, frame)
		if !ok {
			return
		}
		if reply == nil {
			continue
		}
		if _, err := conn.Write(reply); err != nil {
			return
		}
	}
}

func (h *fakeHsm) fateOf(op hsmproto.Op) fate {
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	if h.cluster.fate == nil {
		return serve
	}
	return h.cluster.fate(h, op)
}

func (h *fakeHsm) answer(user *string, frame hsmproto.Frame) (reply []byte, ok bool) {
	if frame.Op != hsmproto.OpInfo {
		h.mu.Lock()
		h.asked = append(h.asked, frame.Op)
		h.mu.Unlock()
	}
	var out any
	var err error
	switch h.fateOf(frame.Op) {
	case cutBefore:
		return nil, false
	case cutAfter:
		_, _ = h.execute(user, frame)
		return nil, false
	case ignore:
		return nil, true
	case refuseUnavailable:
		err = errUnavailable
	case serveThenRefuse:
		_, _ = h.execute(user, frame)
		err = errUnavailable
	case lagging:
		out = hsmproto.FindKeysReply{}
	case refuseNotLoggedIn:
		*user, err = "", ErrNotLoggedIn
	case refuseConflict:
		err = errConflict
	case serve:
		out, err = h.execute(user, frame)
	}
	return h.encode(frame.Call, out, err), true
}

func (h *fakeHsm) encode(call uint64, out any, err error) []byte {
	kind := hsmproto.KindOK
	if err != nil {
		kind, out = hsmproto.KindError, err
	}
	body, err := hsmproto.Marshal(out)
	if err != nil {
		h.t.Error(err)
	}
	reply, err := hsmproto.AppendFrame(nil, call, kind, body)
	if err != nil {
		h.t.Error(err)
	}
	return reply
}

func refuse(code hsmproto.Code) error { return &hsmproto.Error{Code: code} }

func decode[T any](frame hsmproto.Frame) (request T, err error) {
	if hsmproto.Unmarshal(frame.Body, &request) != nil {
		err = refuse(hsmproto.CodeBadRequest)
	}
	return request, err
}

func (h *fakeHsm) execute(user *string, frame hsmproto.Frame) (any, error) {
	c := h.cluster
	switch frame.Op {
	case hsmproto.OpInfo:
		h.mu.Lock()
		defer h.mu.Unlock()
		return hsmproto.InfoReply{HsmID: h.address, ClusterID: h.clusterID, Members: h.members}, nil
	case hsmproto.OpListUsers:
		return hsmproto.ListUsersReply{Users: []hsmproto.User{{Name: "kmsuser", Role: hsmproto.RoleCryptoUser}}}, nil
	case hsmproto.OpLogin:
		request, err := decode[hsmproto.LoginRequest](frame)
		if err != nil {
			return nil, err
		}
		return h.logIn(user, request)
	}
	if *user == "" {
		return nil, ErrNotLoggedIn
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch frame.Op {
	case hsmproto.OpLogout:
		*user = ""
		return hsmproto.Empty{}, nil
	case hsmproto.OpConfirm:
		return hsmproto.Empty{}, nil
	case hsmproto.OpChangePassword:
		request, err := decode[hsmproto.UserRequest](frame)
		c.password = string(request.Password)
		return hsmproto.UserReply{User: request.User, Role: request.Role}, err
	case hsmproto.OpGenerateKey:
		return c.generate(frame)
	case hsmproto.OpFindKeys:
		return c.find(frame)
	case hsmproto.OpDeleteKey:
		return c.delete(frame)
	case hsmproto.OpEncrypt, hsmproto.OpDecrypt:
		request, err := decode[hsmproto.CryptRequest](frame)
		return hsmproto.CryptReply{Data: request.Data}, err
	case hsmproto.OpIssueIV:
		return hsmproto.CryptReply{Data: make([]byte, hsmproto.GCMIVSize)}, nil
	case hsmproto.OpRandom:
		request, err := decode[hsmproto.RandomRequest](frame)
		return hsmproto.RandomReply{Data: make([]byte, request.Length)}, err
	}
	return nil, refuse(hsmproto.CodeBadRequest)
}

func (h *fakeHsm) logIn(user *string, request hsmproto.LoginRequest) (any, error) {
	h.cluster.mu.Lock()
	right := h.cluster.password == string(request.Password)
	h.cluster.mu.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.logins[string(request.Password)]++
	switch {
	case len(request.Client) != ClientIDLength:
		return nil, refuse(hsmproto.CodeBadRequest)
	case h.failures >= 5:
		return nil, refuse(hsmproto.CodeLocked)
	case request.KeepLastAttempt && h.failures == 4:
		return nil, refuse(hsmproto.CodeLastAttempt)
	case !right:
		h.failures++
		return nil, refuse(hsmproto.CodeIncorrectCredentials)
	}
	h.failures, *user = 0, request.User
	return hsmproto.LoginReply{User: request.User, Role: request.Role}, nil
}

func (c *fakeCluster) generate(frame hsmproto.Frame) (any, error) {
	request, err := decode[hsmproto.GenerateKeyRequest](frame)
	if err != nil {
		return nil, err
	}
	for _, key := range c.keys {
		if bytes.Equal(key.ID, request.ID) {
			return nil, errKeyExists
		}
	}
	key := hsmproto.Key{Reference: uint64(len(c.keys) + 1), Label: request.Label, ID: request.ID, Length: request.Length}
	c.keys = append(c.keys, key)
	return hsmproto.GenerateKeyReply{Key: key}, nil
}

func (c *fakeCluster) find(frame hsmproto.Frame) (any, error) {
	request, err := decode[hsmproto.FindKeysRequest](frame)
	var reply hsmproto.FindKeysReply
	for _, key := range c.keys {
		if request.ID == nil || bytes.Equal(key.ID, *request.ID) {
			reply.Keys = append(reply.Keys, key)
		}
	}
	reply.Total = len(reply.Keys)
	return reply, err
}

func (c *fakeCluster) delete(frame hsmproto.Frame) (any, error) {
	request, err := decode[hsmproto.DeleteKeyRequest](frame)
	if err != nil {
		return nil, err
	}
	before := len(c.keys)
	c.keys = slices.DeleteFunc(c.keys, func(k hsmproto.Key) bool { return k.Reference == request.Reference })
	if len(c.keys) == before {
		return nil, errKeyNotFound
	}
	return hsmproto.Empty{}, nil
}

func (h *fakeHsm) count(op hsmproto.Op) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := 0
	for _, o := range h.asked {
		if o == op {
			n++
		}
	}
	return n
}

// lock locks kmsuser out on this HSM.
func (h *fakeHsm) lock() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failures = 5
}

func (h *fakeHsm) offered(password string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.logins[password]
}

var quick = timing{
	connect:   2 * time.Second,
	heartbeat: 20 * time.Millisecond,
	failover:  50 * time.Millisecond,
	noReply:   300 * time.Millisecond,
	lookup:    2 * time.Second,
	login:     2 * time.Second,
	change:    2 * time.Second,
	confirm:   2 * time.Second,
	maxWait:   2 * time.Second,
	refresh:   20 * time.Millisecond,
	backoff:   2 * time.Millisecond,
	backoffTo: 20 * time.Millisecond,
}

// client returns a Cluster for these HSMs that is not connected yet.
func (c *fakeCluster) client(t testing.TB, change func(*Config), hsms ...*fakeHsm) *Cluster {
	t.Helper()
	cfg := Config{
		TrustAnchor: c.authority.pem(),
		Addresses: func(context.Context) ([]string, error) {
			var list []string
			for _, h := range hsms {
				list = append(list, h.address)
			}
			return list, nil
		},
	}
	if change != nil {
		change(&cfg)
	}
	client, err := New(cfg)
	must.Do(t, err)
	client.timing = quick
	t.Cleanup(func() { closeAll(t, client) })
	return client
}

func closeAll(t testing.TB, closers ...io.Closer) {
	for _, c := range closers {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	}
}

// connected returns a Cluster that is logged in as kmsuser.
func (c *fakeCluster) connected(t testing.TB, change func(*Config), hsms ...*fakeHsm) *Cluster {
	t.Helper()
	client := c.client(t, change, hsms...)
	must.Do(t, client.Connect(t.Context()))
	_, err := client.Login(t.Context(), kmsuser("password-1"))
	must.Do(t, err)
	return client
}

// patient is connected for tests that count calls. The client gives up no connection, however slow this machine is.
func (c *fakeCluster) patient(t testing.TB, failover time.Duration, hsms ...*fakeHsm) *Cluster {
	t.Helper()
	client := c.client(t, nil, hsms...)
	client.timing.failover, client.timing.connect, client.timing.login, client.timing.noReply = failover, time.Minute, time.Minute, time.Minute
	must.Do(t, client.Connect(t.Context()))
	_, err := client.Login(t.Context(), kmsuser("password-1"))
	must.Do(t, err)
	return client
}

func kmsuser(password string) Credentials {
	return Credentials{User: "kmsuser", Role: hsmproto.RoleCryptoUser, Password: secret.FromString(password)}
}

// eventually waits until the cluster's state matches.
func eventually(t testing.TB, c *Cluster, what string, holds func([]HsmState) bool) {
	t.Helper()
	deadline := time.After(10 * time.Second)
	for {
		v := c.view.Load()
		if holds(c.State()) {
			return
		}
		select {
		case <-v.changed:
		case <-deadline:
			wait.Timeout(t, "never: %s; %+v", what, c.State())
		}
	}
}

func allLoggedIn(n int) func([]HsmState) bool {
	return func(states []HsmState) bool {
		return len(states) == n && !slices.ContainsFunc(states, func(s HsmState) bool { return !s.LoggedIn })
	}
}
