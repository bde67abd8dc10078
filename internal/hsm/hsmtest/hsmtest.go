// Package hsmtest starts clusters of real HSM processes on loopback addresses, for tests of HSM clients. It acts as
// supervisor and control plane, with the HSM's own protocols, and as the customer who signs the cluster certificate.
//
// The HSM processes run the test binary itself: the TestMain of a package that uses Start must first call RunHsm.
package hsmtest

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"math/big"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmnode"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest/loopback"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// hsmVariable is the environment variable that makes a test binary run as an HSM. Its value chooses the cost of password hashes.
const (
	hsmVariable    = "KEYWARD_TEST_HSM"
	quickHashes    = "quick"
	releasedHashes = "released" // for benchmarks
)

// Passwords of the users that Activate creates.
const (
	AdminPassword = "admin-password"
	UserPassword  = "user-password"
)

// joinLimit is the maximum time for HSMs to form a cluster.
const joinLimit = 60 * time.Second

// RunHsm runs an HSM and exits in a process that Start created. In other processes it does nothing.
func RunHsm() {
	if os.Getenv(hsmVariable) == "" {
		return
	}
	if os.Getenv(hsmVariable) == quickHashes {
		hsmnode.UseQuickHashes()
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	if err := hsmnode.Main(context.Background(), os.Stdin, os.Stdout, log); err != nil {
		log.Error("HSM ended", "error", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// Cluster is an initialised cluster of HSM processes. It ends with the test.
type Cluster struct {
	ID   string
	Hsms []*Hsm // in the order of their addresses
	// CA is the customer's CA certificate (the trust anchor) and Certificate the cluster certificate, both PEM.
	CA, Certificate []byte

	t            testing.TB
	mode         string
	provider     *authority // issues certificates for HSMs and the control plane
	manufacturer *authority
	customer     *authority
	controlPlane tls.Certificate
	platform     []byte
	network      *loopback.Network
}

// Start starts a cluster of n HSMs. It is initialised but not activated.
func Start(t testing.TB, n int) *Cluster {
	t.Helper()
	return StartInMode(t, n, "FIPS")
}

// StartInMode is Start for a cluster in the mode FIPS or NON_FIPS.
func StartInMode(t testing.TB, n int, mode string) *Cluster {
	t.Helper()
	c := &Cluster{
		ID: "cluster-" + randomID(), t: t, mode: mode, platform: random(32),
		provider: newAuthority(t, "provider root"), manufacturer: newAuthority(t, "manufacturer root"), customer: newAuthority(t, "customer CA"),
		network: loopback.Reserve(t),
	}
	c.CA = encodePEM(c.customer.certificate)
	c.controlPlane = c.provider.identity(t, hsmproto.ControlPlaneName, x509.ExtKeyUsageClientAuth)
	for i := range n {
		c.Hsms = append(c.Hsms, c.newHsm(c.network.Address(i+1)))
	}
	for i, h := range c.Hsms {
		create := hsmproto.CreateJoin
		if i == 0 {
			create = hsmproto.CreateFirst
		}
		h.boot(create)
	}
	c.initialize()
	c.join()
	return c
}

// Addresses returns the HSMs' IPs.
func (c *Cluster) Addresses() []string {
	list := make([]string, len(c.Hsms))
	for i, h := range c.Hsms {
		list[i] = h.Address
	}
	return list
}

// initialize signs the first HSM's certificate request, like a customer.
func (c *Cluster) initialize() {
	c.t.Helper()
	first := c.Hsms[0].manage()
	defer first.Close()
	var request hsmproto.CertificatesReply
	must.Do(c.t, first.Call(c.t.Context(), hsmproto.OpCertificates, hsmproto.Empty{}, &request))
	block, _ := pem.Decode([]byte(request.ClusterCSR))
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	must.Do(c.t, err)
	leaf := c.customer.issue(c.t, &x509.Certificate{Subject: csr.Subject}, csr.PublicKey)
	c.Certificate = encodePEM(leaf)
	in := hsmproto.InitializeRequest{ClusterCertificate: string(c.Certificate), TrustAnchor: string(c.CA)}
	must.Do(c.t, first.Call(c.t.Context(), hsmproto.OpInitialize, in, nil))
}

// join sends the membership to every HSM and waits until all have joined.
func (c *Cluster) join() {
	c.t.Helper()
	request := hsmproto.SetMembersRequest{Epoch: 1}
	for _, h := range c.Hsms {
		request.Members = append(request.Members, hsmproto.Member{HsmID: h.ID, IncarnationID: h.incarnation, Address: h.Address, Hardware: h.hardware})
	}
	for _, h := range c.Hsms {
		conn := h.manage()
		must.Do(c.t, conn.Call(c.t.Context(), hsmproto.OpSetMembers, request, nil))
		conn.Close()
	}
	for _, h := range c.Hsms {
		h.awaitJoined()
	}
}

// Client returns a connected client of these HSMs, or of all HSMs. It is closed with the test.
func (c *Cluster) Client(addresses ...string) *hsmclient.Cluster {
	c.t.Helper()
	if len(addresses) == 0 {
		addresses = c.Addresses()
	}
	client, err := hsmclient.New(hsmclient.Config{
		Addresses:   func(context.Context) ([]string, error) { return addresses, nil },
		TrustAnchor: c.CA, ClusterCertificate: c.Certificate,
	})
	must.Do(c.t, err)
	c.t.Cleanup(func() { must.Do(c.t, client.Close()) })
	must.Do(c.t, client.Connect(c.t.Context()))
	return client
}

// Activate sets the password of the user admin to AdminPassword and creates crypto users with UserPassword.
func (c *Cluster) Activate(users ...string) {
	c.t.Helper()
	client := c.Client()
	ctx := c.t.Context()
	must.Do(c.t, client.Activate(ctx, secret.FromString(AdminPassword)))
	_, err := client.Login(ctx, Admin())
	must.Do(c.t, err)
	for _, user := range users {
		_, err := client.CreateUser(ctx, user, hsmproto.RoleCryptoUser, secret.FromString(UserPassword))
		must.Do(c.t, err)
	}
	must.Do(c.t, client.Logout(ctx))
	must.Do(c.t, client.Close())
}

// UntrustedServer returns a certificate that is not from the customer's CA.
func UntrustedServer(t testing.TB) tls.Certificate {
	t.Helper()
	return newAuthority(t, "another CA").identity(t, "stranger")
}

// Admin returns the credentials of the user admin after Activate.
func Admin() hsmclient.Credentials {
	return hsmclient.Credentials{User: "admin", Role: hsmproto.RoleAdmin, Password: secret.FromString(AdminPassword)}
}

// User returns the credentials of a crypto user that Activate created.
func User(name string) hsmclient.Credentials {
	return hsmclient.Credentials{User: name, Role: hsmproto.RoleCryptoUser, Password: secret.FromString(UserPassword)}
}

// AwaitLogins waits until client is logged in on every HSM.
func (c *Cluster) AwaitLogins(client *hsmclient.Cluster) {
	c.t.Helper()
	wait.Within(c.t, joinLimit, "the client to log in on every HSM", func() bool {
		return !slices.ContainsFunc(client.State(), func(state hsmclient.HsmState) bool { return !state.LoggedIn })
	})
}

// AwaitLoss waits until client has lost its connection to this HSM.
func (c *Cluster) AwaitLoss(client *hsmclient.Cluster, h *Hsm) {
	c.t.Helper()
	wait.Within(c.t, joinLimit, "the client to notice the loss of "+h.ID, func() bool {
		for _, state := range client.State() {
			if ip, _, _ := net.SplitHostPort(state.Address); ip == h.Address {
				return !state.Connected
			}
		}
		return true
	})
}

type authority struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

func newAuthority(t testing.TB, name string) *authority {
	t.Helper()
	a := &authority{key: newKey()}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	a.certificate = template
	a.certificate = a.issue(t, template, &a.key.PublicKey)
	return a
}

// issue issues a certificate for a public key. It sets the serial number and dates.
func (a *authority) issue(t testing.TB, template *x509.Certificate, public any) *x509.Certificate {
	t.Helper()
	template.SerialNumber = new(big.Int).SetBytes(random(8))
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, public, a.key)
	must.Do(t, err)
	certificate, err := x509.ParseCertificate(der)
	must.Do(t, err)
	return certificate
}

// identity returns a new key with a certificate.
func (a *authority) identity(t testing.TB, name string, usages ...x509.ExtKeyUsage) tls.Certificate {
	t.Helper()
	key := newKey()
	leaf := a.issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: name}, ExtKeyUsage: usages}, &key.PublicKey)
	return tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}
}

func encodePEM(certificate *x509.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw})
}

// randomID returns what follows the prefix in the ID of a cluster or an HSM.
func randomID() string { return strings.ToLower(rand.Text()[:11]) }

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // it never fails
	return b
}

func newKey() *ecdsa.PrivateKey { return must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }
