//go:build long

// Package acme tests the endpoint's certificates by ACME, with a real CA.
package acme

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlite"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }

// TestUp follows one installation from wrong flags to its first certificate, a new name, a restore while the CA is down, and a new CA.
func TestUp(t *testing.T) {
	t.Parallel()
	ca := acmetest.Start(t, acmetest.Options{Binding: true})
	dir := t.TempDir()
	data := dir + "/data"
	up := func(flags ...[]string) *keywardtest.Installation {
		return keywardtest.Start(t, keywardtest.Options{Data: data, Args: append([]string{"--dev", "--listen", ca.Checked}, slices.Concat(flags...)...)})
	}

	// The first start builds the example store through its own endpoint, which has no certificate yet.
	i := up([]string{"--acme-directory", ca.Directory, "--acme-name", "localhost"})
	awaitLog(i, "the CA is not trusted: specify its root certificate with --acme-ca FILE")
	i.Shell(dir, "keyward admin ready", "")
	i.Stop()
	i = up(ca.Flags("localhost"))
	awaitLog(i, "whether the CA needs --acme-eab-id.*externalAccountRequired")
	if left := gauge(t, i, "remaining"); left != 0 {
		t.Errorf("%v are left without a certificate", left)
	}
	i.Stop()

	i = up(ca.Flags("localhost"), ca.Binding, []string{"--acme-email", "ops@example.com"})
	first := awaitCertificate(i, ca, "localhost")
	oldRoot, err := rootkey.Open(data+"/root.key", rootkey.KeyFile(data+"/seal.key"))
	if err != nil {
		t.Fatal(err)
	}
	i.Shell(dir, "keyward clock advance 48h; keyward admin rotate-root-key", "") // with DIR/env
	if left, life := gauge(t, i, "remaining"), gauge(t, i, "lifetime"); left < 23*time.Hour || left > life || life.Round(time.Minute) != 24*time.Hour {
		t.Errorf("%v of %v are left", left, life)
	}
	if !withoutName(t, i).Equal(first) {
		t.Error("a client that sends no name gets another certificate")
	}
	if _, err := ca.Served(ca.Checked, "stranger.test"); err == nil {
		t.Error("a stranger's name has a certificate")
	}
	if _, err := tls.Dial("tcp", ca.Checked, &tls.Config{ServerName: "localhost", NextProtos: []string{"acme-tls/1"}, InsecureSkipVerify: true}); err == nil {
		t.Error("the challenge is still answered")
	}
	i.Stop()
	stored, err := sqlite.ReadSetting(t.Context(), data+"/keyward.db", sealedsetting.EndpointACME)
	if _, opened := oldRoot.Uncover(stored); err != nil || !errors.Is(opened, rootkey.ErrLacksSecret) {
		t.Errorf("the rotation has left the private keys to the old root key: %v, %v", err, opened)
	}

	both := ca.Flags("localhost", "kms.test") // the account exists, and needs no binding
	i = up(both)
	second := awaitCertificate(i, ca, "kms.test")
	if ca.Orders() != 2 {
		t.Errorf("%d orders for two certificates", ca.Orders())
	}
	ca.Stop()
	i.Shell(dir, "umask 077; echo correct horse battery staple > paper; keyward admin backup --to all.backup --passphrase-file paper", "")
	i.Stop()

	// A third name cannot be ordered, so the stored certificate stays in use.
	i.Shell(dir, "unset KEYWARD_DATA; keyward admin restore all.backup --data restored --passphrase-file paper", "")
	data = dir + "/restored"
	i = up(ca.Flags("kms.test", "third.test"))
	awaitLog(i, "the CA cannot be reached: check that it is running.*connection refused")
	if c, err := ca.Served(ca.Checked, "kms.test"); err != nil || !c.Equal(second) {
		t.Errorf("the stored certificate is not served: %v", err)
	}
	i.Stop()

	// The stored certificate is not due, but clients of the new CA reject it.
	ca.Install()
	awaitCertificate(up(both, ca.Binding), ca, "kms.test")
}

// TestNodes lets the CA's checks arrive at a node that has not ordered, and that has other flags.
func TestNodes(t *testing.T) {
	t.Parallel()
	ca := acmetest.Start(t, acmetest.Options{})
	database := postgrestest.Database(t, "")
	flags := keywardtest.Options{Args: ca.Flags("localhost")}
	nodes := keywardtest.Nodes(t, database, 2, flags)
	for _, node := range nodes { // nothing listens at ca.Checked
		awaitLog(node, "the CA's validation of localhost failed: port 443 of that host name must reach a keyward process.*next attempt at")
		node.Shell(t.TempDir(), "keyward admin ready", "") // a load balancer would pass the next check on
	}
	other := nodes[0].Join(database, keywardtest.Options{Args: append(ca.Flags("other.test"), "--listen", ca.Checked)})
	shared := awaitCertificate(nodes[0], ca, "localhost")
	if !awaitCertificate(nodes[1], ca, "localhost").Equal(shared) {
		t.Error("the nodes have different certificates")
	}
	awaitCertificate(other, ca, "other.test")

	orders := ca.Orders()
	awaitLog(nodes[0], "using the endpoint's certificate")
	nodes[0].Kill()
	nodes[0].Up()
	awaitLog(nodes[0], "(?s)using the endpoint's certificate.*using the endpoint's certificate")
	if !withoutName(t, nodes[0]).Equal(shared) || ca.Orders() != orders {
		t.Error("a restart has caused an order")
	}
	ca.Stop()
	if !withoutName(t, nodes[0].Join(database, flags)).Equal(shared) {
		t.Error("a new node lacks the certificate while the CA is down")
	}
}

// TestRenewal has two nodes behind the documentation's HAProxy, from their first start on. Certificates last ten seconds.
func TestRenewal(t *testing.T) {
	t.Parallel()
	balancer := keywardtest.NewBalancer(t)
	ca := acmetest.Start(t, acmetest.Options{Lifetime: 10 * time.Second, Checked: balancer.Address})
	first, second := acmetest.FreeAddress(t), acmetest.FreeAddress(t)
	config := keywardtest.Blocks(t, "../../docs/operations/tls.md", "balancer-tcp", "haproxy")[0].Text
	balancer.HAProxy(regexp.MustCompile(`ca-file \S+`).ReplaceAllString(config, "verify none"),
		&keywardtest.Installation{Endpoint: "https://" + first}, &keywardtest.Installation{Endpoint: "https://" + second})
	at := func(listen string) keywardtest.Options {
		return keywardtest.Options{
			Args: append(ca.Flags("localhost"), "--listen", listen, "--trusted-proxies", keywardtest.BalancerIP, "--proxy-headers", "proxy-protocol"),
		}
	}
	database := postgrestest.Database(t, "")
	a := keywardtest.Nodes(t, database, 1, at(first))[0]
	b := a.Join(database, at(second))
	last := awaitCertificate(a, ca, "localhost")
	renewed := last
	a.Await("a new certificate at both nodes", func() bool {
		renewed = withoutName(t, a)
		return !renewed.Equal(last) && withoutName(t, b).Equal(renewed)
	})

	// Like a restored database, this one then has only an expired certificate.
	a.Stop()
	b.Stop()
	expired := time.Now().Add(10 * time.Second)
	a.Await("the certificate to expire", func() bool { return time.Now().After(expired) })
	a.Up()
	b.Up()
	a.Await("a valid certificate through the balancer", func() bool {
		_, err := ca.Served(balancer.Address, "localhost")
		return err == nil
	})
}

func address(i *keywardtest.Installation) string {
	_, port, _ := net.SplitHostPort(strings.TrimPrefix(i.Endpoint, "https://"))
	return "127.0.0.1:" + port
}

func awaitLog(i *keywardtest.Installation, pattern string) {
	i.T.Helper()
	i.Await("the log line "+pattern, func() bool { return regexp.MustCompile(pattern).MatchString(i.Log()) })
}

// awaitCertificate returns the first valid certificate for a name.
func awaitCertificate(i *keywardtest.Installation, ca *acmetest.CA, name string) (c *x509.Certificate) {
	i.T.Helper()
	i.Await("a certificate for "+name, func() bool {
		c, _ = ca.Served(address(i), name)
		return c != nil
	})
	return c
}

// dial connects like a health check, which sends no name and verifies nothing.
func dial(t *testing.T, i *keywardtest.Installation) *tls.Conn {
	t.Helper()
	conn, err := tls.Dial("tcp", address(i), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

// withoutName returns the certificate that health checks get.
func withoutName(t *testing.T, i *keywardtest.Installation) *x509.Certificate {
	t.Helper()
	conn := dial(t, i)
	defer func() { _ = conn.Close() }() // nothing was sent
	return conn.ConnectionState().PeerCertificates[0]
}

// gauge returns a metric of the endpoint's certificate.
func gauge(t *testing.T, i *keywardtest.Installation, name string) time.Duration {
	t.Helper()
	conn := dial(t, i)
	defer func() { _ = conn.Close() }() // the answer was read
	if _, err := io.WriteString(conn, "GET /metrics HTTP/1.0\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(conn)
	line := regexp.MustCompile(`(?m)^keyward_endpoint_certificate_` + name + `_seconds (.*)`).FindSubmatch(text)
	if line == nil {
		t.Fatalf("no metric of the %s time: %v", name, err)
	}
	seconds, err := strconv.ParseFloat(string(line[1]), 64)
	if err != nil {
		t.Fatal(err)
	}
	return time.Duration(seconds * float64(time.Second))
}
