package hsmnode

import (
	"bufio"
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	mathrand "math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest/loopback"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/parallel"
	"keyward/internal/keywardtest/wait"
)

const (
	reexec    = "KEYWARD_TEST_HSM"
	smallLogs = "KEYWARD_TEST_HSM_SMALL_LOGS" // HSMs make snapshots after 32 KiB of log
	purging   = "KEYWARD_TEST_HSM_PURGING"    // HSMs purge without a request
)

// TestMain runs an HSM if a test has started the binary as one.
func TestMain(m *testing.M) {
	UseQuickHashes()
	if os.Getenv(reexec) == "" {
		heartbeat, leaderLease = 10*time.Millisecond, 10*time.Millisecond // HSMs in the test process have no peers
		parallel.AtLeastEight()
		os.Exit(m.Run())
	}
	heartbeat, leaderLease = 700*time.Millisecond, 650*time.Millisecond
	purgeCheck = time.Hour // tests damage and compare logs
	if os.Getenv(purging) != "" {
		purgeCheck = 10 * time.Millisecond
	}
	if os.Getenv(smallLogs) != "" {
		snapshotBytes = 32 << 10
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	if err := Main(context.Background(), os.Stdin, os.Stdout, log); err != nil {
		log.Error("HSM ends", "error", err)
		os.Exit(1)
	}
	os.Exit(0)
}

const maxWait = 30 * time.Second // for operations that take a second on a quiet machine

// fleet is the control plane and the HSMs of one cluster, with a customer's CA.
type fleet struct {
	t            testing.TB
	network      *loopback.Network
	provider     *authority
	manufacturer *authority
	customer     *authority
	control      tls.Certificate
	platform     []byte
	cluster      string // id
	mode         string
	share        []byte // provider's share of the key for backups
	sealedShare  []byte // the manufacturer's
	backup       string // file to restore from
	epoch        uint64
	hsms         []*process
}

type authority struct {
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

func newAuthority(t testing.TB, name string) *authority {
	t.Helper()
	key := newTestKey(t)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	return &authority{key, sign(t, template, template, &key.PublicKey, key)}
}

func newTestKey(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func sign(t testing.TB, template, parent *x509.Certificate, public, signer any) *x509.Certificate {
	t.Helper()
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, signer)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

// issue issues a certificate for a key.
func (a *authority) issue(t testing.TB, name string, public crypto.PublicKey, ca bool) *x509.Certificate {
	t.Helper()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(mathrand.Int64N(1 << 60)), Subject: pkix.Name{CommonName: name},
		IsCA: ca, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
		NotBefore:   time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	if ca {
		template.KeyUsage |= x509.KeyUsageCertSign
	}
	return sign(t, template, a.cert, public, a.key)
}

func newFleet(t testing.TB) *fleet {
	t.Helper()
	f := &fleet{
		t: t, provider: newAuthority(t, "provider"), manufacturer: newAuthority(t, "manufacturer"),
		customer: newAuthority(t, "customer"), platform: random(masterSize),
		cluster: "cluster-test", mode: "FIPS", share: random(masterSize), network: loopback.Reserve(t),
	}
	f.sealedShare = newShare(t, f.share)
	f.control = f.credential(hsmproto.ControlPlaneName)
	return f
}

// newShare returns a new manufacturer's share, sealed under the provider's.
func newShare(t testing.TB, provider []byte) []byte {
	t.Helper()
	share, err := CreateShare(secret.New(provider))
	if err != nil {
		t.Fatal(err)
	}
	return share
}

func (f *fleet) credential(name string) tls.Certificate {
	key := newTestKey(f.t)
	cert := f.provider.issue(f.t, name, &key.PublicKey, false)
	return tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key}
}

type process struct {
	env    []string // in addition to the test's
	fleet  *fleet
	config hsmproto.BootConfig
	ready  hsmproto.BootHello // of its last start
	member hsmproto.Member
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	stderr *bytes.Buffer // of the last start
	log    io.Writer     // of all starts
	gone   chan struct{}

	mu      sync.Mutex // guards managed
	managed *hsmproto.Conn
}

// add starts a new HSM that is not a member yet.
func (f *fleet) add(create hsmproto.Create) *process {
	f.t.Helper()
	p := f.plan(create)
	p.start()
	f.t.Cleanup(p.end)
	return p
}

// plan returns a new HSM without starting it.
func (f *fleet) plan(create hsmproto.Create) *process {
	number := len(f.hsms) + 1
	p := &process{fleet: f, config: hsmproto.BootConfig{
		HsmID: fmt.Sprintf("hsm-%d", number), ClusterID: f.cluster, IncarnationID: fmt.Sprintf("node-%d", number),
		Address: f.network.Address(number), Dir: filepath.Join(f.t.TempDir(), "hsm"), HsmType: "hsm2m.medium",
		Mode: f.mode, PlatformSecret: f.platform, ProviderRoot: f.provider.cert.Raw,
		ManufacturerRoot: f.manufacturer.cert.Raw, Create: create,
		ProviderShare: f.share, ManufacturerShares: f.sealedShare, Backup: f.backup,
	}}
	f.hsms = append(f.hsms, p)
	return p
}

// start starts the process and waits until it is ready.
func (p *process) start() {
	p.fleet.t.Helper()
	if err := p.tryStart(); err != nil {
		p.fleet.t.Fatalf("%s: %v", p.config.HsmID, err)
	}
}

func (p *process) tryStart() error {
	t := p.fleet.t
	self, err := os.Executable()
	if err != nil {
		return err
	}
	p.cmd = exec.Command(self)
	p.cmd.Env = append(append(os.Environ(), reexec+"=1"), p.env...)
	p.cmd.ExtraFiles = []*os.File{p.fleet.network.Lock}
	p.stderr = new(bytes.Buffer)
	if p.log == nil {
		p.log = logs.Capture(p.fleet.t, p.config.HsmID)
	}
	p.cmd.Stderr = io.MultiWriter(p.stderr, p.log)
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		return err
	}
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := p.cmd.Start(); err != nil {
		return err
	}
	err = json.NewEncoder(p.stdin).Encode(p.config)
	if err == nil {
		err = p.converse(t, bufio.NewReader(stdout))
	}
	cmd, gone := p.cmd, make(chan struct{})
	p.gone = gone
	go func() {
		_ = cmd.Wait() // tests do not check the exit status
		close(gone)
	}()
	if err != nil { // another start may follow
		p.kill()
		return fmt.Errorf("%w\n%s", err, p.stderr)
	}
	return nil
}

func (p *process) converse(t testing.TB, out *bufio.Reader) error {
	for {
		line, err := out.ReadBytes('\n')
		if err != nil {
			return fmt.Errorf("reading the start messages: %w", err)
		}
		var hello hsmproto.BootHello
		if err := json.Unmarshal(line, &hello); err != nil {
			return err
		}
		switch {
		case hello.Loss:
			return lossError(hello.Error)
		case hello.Error != "":
			return errors.New(hello.Error)
		case hello.Ready:
			p.ready = hello
			return nil
		case hello.Reads > 0:
			continue
		}
		key, err := x509.ParsePKIXPublicKey(hello.HardwareKey)
		if err != nil {
			return err
		}
		provider := p.fleet.provider.issue(t, p.config.IncarnationID, key, true)
		manufacturer := p.fleet.manufacturer.issue(t, p.config.IncarnationID, key, true)
		p.member = hsmproto.Member{
			HsmID: p.config.HsmID, IncarnationID: p.config.IncarnationID, Address: p.config.Address, Hardware: provider.Raw,
		}
		reply := hsmproto.BootCertificates{Provider: provider.Raw, Manufacturer: manufacturer.Raw}
		if err := json.NewEncoder(p.stdin).Encode(reply); err != nil {
			return err
		}
	}
}

// kill kills the process with SIGKILL.
func (p *process) kill() {
	_ = p.cmd.Process.Kill() // an error means that the process has ended already
	<-p.gone
}

// end closes standard input, like a dying supervisor.
func (p *process) end() {
	_ = p.stdin.Close()
	select {
	case <-p.gone:
	case <-time.After(maxWait):
		wait.Late(p.fleet.t, "%s does not end with its standard input", p.config.HsmID)
		p.kill()
	}
}

// open opens the directory of an HSM that has ended, so that a test can reach into the HSM.
func (p *process) open() *node {
	t := p.fleet.t
	t.Helper()
	config := p.config
	config.PlatformSecret = bytes.Clone(config.PlatformSecret) // newNode wipes it
	n, err := newNode(t.Context(), config, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// replicate starts replication without opening ports.
func (n *node) replicate(t testing.TB) *group {
	t.Helper()
	g, err := n.startGroup()
	if err != nil {
		t.Fatal(err)
	}
	n.group.Store(g)
	return g
}

// manage makes a management call on a reused connection.
func (p *process) manage(op hsmproto.Op, in, out any) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.managed == nil || p.managed.Err() != nil {
		conn, err := p.dialManagement(p.fleet.control)
		if err != nil {
			return err
		}
		p.managed = conn
	}
	ctx, cancel := context.WithTimeout(context.Background(), maxWait)
	defer cancel()
	return p.managed.Call(ctx, op, in, out)
}

// manageAs makes one management call with this client certificate.
func (p *process) manageAs(credential tls.Certificate, op hsmproto.Op, in, out any) error {
	conn, err := p.dialManagement(credential)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), maxWait)
	defer cancel()
	return conn.Call(ctx, op, in, out)
}

func (p *process) dialManagement(credential tls.Certificate) (*hsmproto.Conn, error) {
	config := &tls.Config{Certificates: []tls.Certificate{credential}, InsecureSkipVerify: true}
	config.VerifyConnection = func(s tls.ConnectionState) error {
		if !bytes.Equal(s.PeerCertificates[0].Raw, p.member.Hardware) {
			return errors.New("not the HSM's hardware certificate")
		}
		return nil
	}
	c, err := tls.Dial("tcp", net.JoinHostPort(p.config.Address, strconv.Itoa(hsmproto.ManagementPort)), config)
	if err != nil {
		return nil, err
	}
	return hsmproto.NewConn(c), nil
}

func (p *process) status() (hsmproto.StatusReply, error) {
	var s hsmproto.StatusReply
	return s, p.manage(hsmproto.OpStatus, hsmproto.Empty{}, &s)
}

// until polls the HSM's status until wanted returns true.
func (p *process) until(what string, wanted func(hsmproto.StatusReply) bool) hsmproto.StatusReply {
	p.fleet.t.Helper()
	var s hsmproto.StatusReply
	var err error
	reached := func() bool {
		s, err = p.status()
		return err == nil && wanted(s)
	}
	if !wait.Poll(maxWait, reached) {
		wait.Timeout(p.fleet.t, "%s never became %s: %+v, %v", p.config.HsmID, what, s, err)
	}
	return s
}

// serves waits until the HSM serves clients. After a restart it must first replay its log.
func (p *process) serves() {
	p.fleet.t.Helper()
	wait.Success(p.fleet.t, maxWait, p.config.HsmID+" to serve clients", p.tryServe)
}

func (p *process) tryServe() error {
	conn, err := p.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	return (&user{p.fleet.t, conn, random(32)}).call(hsmproto.OpInfo, hsmproto.Empty{}, nil)
}

func joined(s hsmproto.StatusReply) bool { return s.Joined && s.Leader != "" }

func voters(n int) func(hsmproto.StatusReply) bool {
	return func(s hsmproto.StatusReply) bool { return joined(s) && len(s.Voters) == n }
}

// setMembers sends a new membership to its members.
func (f *fleet) setMembers(members ...*process) {
	f.t.Helper()
	f.epoch++
	q := f.membership(members...)
	for _, p := range members {
		if err := p.manage(hsmproto.OpSetMembers, q, nil); err != nil {
			f.t.Fatalf("%s refuses its membership: %v", p.config.HsmID, err)
		}
	}
}

func (f *fleet) membership(members ...*process) hsmproto.SetMembersRequest {
	q := hsmproto.SetMembersRequest{Epoch: f.epoch}
	for _, p := range members {
		q.Members = append(q.Members, p.member)
	}
	return q
}

// newCluster starts an initialized cluster of n HSMs. If there are users, it is activated and they are created as
// crypto users.
func newCluster(t testing.TB, n int, users ...string) *fleet {
	t.Helper()
	return newClusterInMode(t, "FIPS", n, users...)
}

func newClusterInMode(t testing.TB, mode string, n int, users ...string) *fleet {
	t.Helper()
	f := newFleet(t)
	f.mode = mode
	first := f.add(hsmproto.CreateFirst)
	f.setMembers(first)
	first.until("leader", joined)
	first.initialize()
	if len(users) > 0 {
		first.activate(users)
	}
	for len(f.hsms) < n {
		f.add(hsmproto.CreateJoin)
	}
	if n > 1 {
		f.setMembers(f.hsms...)
	}
	for _, p := range f.hsms {
		p.until("joined", voters(n))
	}
	return f
}

func (p *process) activate(users []string) {
	c := p.client()
	c.must(hsmproto.OpActivate, hsmproto.ActivateRequest{Password: []byte(adminPassword)}, nil)
	c.login("admin", hsmproto.RoleAdmin, adminPassword)
	for _, name := range users {
		c.must(hsmproto.OpCreateUser, hsmproto.UserRequest{
			User: name, Role: hsmproto.RoleCryptoUser, Password: []byte(userPassword),
		}, nil)
	}
	c.must(hsmproto.OpLogout, hsmproto.Empty{}, nil)
	c.conn.Close()
}

const (
	adminPassword = "admin-password-1"
	userPassword  = "userPassword1"
)

func (p *process) initialize() {
	t := p.fleet.t
	t.Helper()
	var certificates hsmproto.CertificatesReply
	if err := p.manage(hsmproto.OpCertificates, hsmproto.Empty{}, &certificates); err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode([]byte(certificates.ClusterCSR))
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	if err := csr.CheckSignature(); err != nil {
		t.Fatal(err)
	}
	signed := p.fleet.customer.issue(t, csr.Subject.CommonName, csr.PublicKey, false)
	q := hsmproto.InitializeRequest{
		ClusterCertificate: encodePEM(pemCertificate, signed.Raw),
		TrustAnchor:        encodePEM(pemCertificate, p.fleet.customer.cert.Raw),
	}
	if err := p.manage(hsmproto.OpInitialize, q, nil); err != nil {
		t.Fatal(err)
	}
}

// user is a client connection.
type user struct {
	t      testing.TB
	conn   *hsmproto.Conn
	client []byte
}

// dial connects like a client that trusts the customer's CA.
func (p *process) dial() (*hsmproto.Conn, error) {
	pool := x509.NewCertPool()
	pool.AddCert(p.fleet.customer.cert)
	config := &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(s tls.ConnectionState) error {
		_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{
			Roots: pool, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
		})
		return err
	}}
	c, err := tls.Dial("tcp", net.JoinHostPort(p.config.Address, strconv.Itoa(hsmproto.ClientPort)), config)
	if err != nil {
		return nil, err
	}
	return hsmproto.NewConn(c), nil
}

func (p *process) client() *user {
	t := p.fleet.t
	t.Helper()
	conn, err := p.dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return &user{t, conn, random(32)}
}

func (u *user) call(op hsmproto.Op, in, out any) error {
	ctx, cancel := context.WithTimeout(context.Background(), maxWait)
	defer cancel()
	return u.conn.Call(ctx, op, in, out)
}

func (u *user) must(op hsmproto.Op, in, out any) {
	u.t.Helper()
	if err := u.call(op, in, out); err != nil {
		u.t.Fatalf("operation %d: %v", op, err)
	}
}

func (u *user) tryLogin(name string, role hsmproto.Role, password string, exclusive bool) error {
	return u.call(hsmproto.OpLogin, hsmproto.LoginRequest{
		User: name, Role: role, Password: []byte(password), Client: u.client, Exclusive: exclusive,
	}, nil)
}

func (u *user) login(name string, role hsmproto.Role, password string) *user {
	u.t.Helper()
	if err := u.tryLogin(name, role, password, false); err != nil {
		u.t.Fatalf("login as %s: %v", name, err)
	}
	return u
}

// refused checks that err is a refusal with this code.
func refused(t testing.TB, err error, code hsmproto.Code) {
	t.Helper()
	if !hsmproto.IsCode(err, code) {
		t.Errorf("got %v, want %s", err, code)
	}
}

func (u *user) generate(label string, id []byte, minHsms int) hsmproto.Key {
	u.t.Helper()
	var reply hsmproto.GenerateKeyReply
	u.must(hsmproto.OpGenerateKey, hsmproto.GenerateKeyRequest{
		Label: label, ID: id, Length: 32, MinHsms: minHsms,
		Set: map[string]bool{"encrypt": true, "decrypt": true, "extractable": false},
	}, &reply)
	return reply.Key
}

func (u *user) encrypt(id []byte, text string) ([]byte, error) {
	var reply hsmproto.CryptReply
	err := u.call(hsmproto.OpEncrypt, hsmproto.CryptRequest{
		ID: id, Mechanism: hsmproto.MechanismXAES256GCM, AAD: []byte("aad"), Data: []byte(text),
	}, &reply)
	return reply.Data, err
}

func (u *user) decrypt(id, sealed []byte) (string, error) {
	var reply hsmproto.CryptReply
	err := u.call(hsmproto.OpDecrypt, hsmproto.CryptRequest{
		ID: id, Mechanism: hsmproto.MechanismXAES256GCM, AAD: []byte("aad"), Data: sealed,
	}, &reply)
	return string(reply.Data), err
}

// loop calls f in several goroutines until stop is called.
func loop(workers int, f func()) (stop func()) {
	done := make(chan struct{})
	var work sync.WaitGroup
	for range workers {
		work.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
					f()
				}
			}
		})
	}
	return func() { close(done); work.Wait() }
}
