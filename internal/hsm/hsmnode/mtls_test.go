package hsmnode

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"runtime"
	"strconv"
	"testing"
	"time"
	"weak"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/wait"
)

// clientOf connects with a new certificate of a CA.
func (p *process) clientOf(ca *authority) *user {
	t := p.fleet.t
	key := newTestKey(t)
	own := tls.Certificate{Certificate: [][]byte{ca.issue(t, "client", key.Public(), false).Raw}, PrivateKey: key}
	c, err := tls.Dial("tcp", net.JoinHostPort(p.config.Address, strconv.Itoa(hsmproto.ClientPort)), &tls.Config{
		InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	u := &user{t, hsmproto.NewConn(c), random(32)}
	t.Cleanup(u.conn.Close)
	return u
}

// TestEnforcement checks that enforcement ends open connections and survives a restore.
func TestEnforcement(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 2, "cu")
	first, second := f.hsms[0], f.hsms[1]
	ca := newAuthority(t, "clients")
	admin := first.clientOf(ca).login("admin", hsmproto.RoleAdmin, adminPassword)
	admin.must(hsmproto.OpRegisterAnchor, hsmproto.MTLSRequest{Chain: [][]byte{ca.cert.Raw}}, nil)
	second.serves()

	idle, busy := second.client(), second.client()
	wait.Within(t, maxWait, "mutual TLS to be enforced", func() bool {
		return admin.call(hsmproto.OpSetEnforcement, hsmproto.MTLSRequest{Enforced: true}, nil) == nil
	})
	if busy.call(hsmproto.OpListUsers, hsmproto.Empty{}, nil) == nil {
		t.Error("an open connection without a certificate is served")
	}
	if first.clientOf(newAuthority(t, "clients")).call(hsmproto.OpRenew, admin.conn.Binding(), nil) == nil {
		t.Error("a client of another CA has replaced the certificate of a connection")
	}
	refused(t, admin.call(hsmproto.OpRenew, hsmproto.Binding{}, nil), hsmproto.CodeBadRequest)
	_ = second.clientOf(ca).call(hsmproto.OpRenew, busy.conn.Binding(), nil) // fails if busy is closed already
	if busy.call(hsmproto.OpListUsers, hsmproto.Empty{}, nil) == nil {
		t.Error("a refused connection is served after a renewal")
	}
	r := f.from(first.takeBackup())
	restored := r.add(hsmproto.CreateRestore)
	r.setMembers(restored)
	restored.until("leader", voters(1))
	wait.Within(t, maxWait, "a call with the certificate", func() bool { return restored.clientOf(ca).call(hsmproto.OpListUsers, hsmproto.Empty{}, nil) == nil })
	if restored.clientOf(newAuthority(t, "clients")).call(hsmproto.OpListUsers, hsmproto.Empty{}, nil) == nil {
		t.Error("the restored cluster accepts a certificate of another CA")
	}
	wait.Within(t, maxWait, "the idle connection to be closed", func() bool { return idle.conn.Err() != nil })
}

// TestRenewalKeepsNoClient checks that closed connections which have renewed each other cannot fill the memory.
func TestRenewalKeepsNoClient(t *testing.T) {
	n := new(node)
	n.clients.Store("open", &client{node: n})
	closed := &client{node: n}
	if _, err := closed.renew(t.Context(), &hsmproto.Binding{Secret: []byte("open")}); err != nil {
		t.Fatal(err)
	}
	kept := weak.Make(closed)
	runtime.GC()
	if kept.Value() != nil {
		t.Error("the open connection keeps the closed one in memory")
	}
	runtime.KeepAlive(n)
}

// TestExpiredAnchor checks that only the holder of an expired anchor's key gets in, and only if no anchor is left.
func TestExpiredAnchor(t *testing.T) {
	ca, other, later := newAuthority(t, "clients"), newAuthority(t, "other"), time.Now().Add(2*time.Hour)
	extend := func(c *x509.Certificate, signer *authority) *x509.Certificate {
		template := *c
		template.NotAfter = later.Add(time.Hour)
		return sign(t, &template, signer.cert, c.PublicKey, signer.key)
	}
	leaf := extend(ca.issue(t, "client", newTestKey(t).Public(), false), ca)
	expired := []hsmproto.TrustAnchor{{Reference: 1, Chain: [][]byte{ca.cert.Raw}}}
	both := append(expired[:1:1], hsmproto.TrustAnchor{Reference: 2, Chain: [][]byte{extend(other.cert, other).Raw}})
	for name, c := range map[string]struct {
		issuer   *x509.Certificate
		anchors  []hsmproto.TrustAnchor
		accepted bool
	}{
		"expired":                 {ca.cert, expired, false},
		"renewed":                 {extend(ca.cert, ca), expired, true},
		"renewed by another key":  {extend(ca.cert, other), expired, false},
		"another anchor is valid": {extend(ca.cert, ca), both, false},
	} {
		if _, err := verifyClient([]*x509.Certificate{leaf, c.issuer}, c.anchors, later); (err == nil) != c.accepted {
			t.Errorf("%s: %v", name, err)
		}
	}
}
