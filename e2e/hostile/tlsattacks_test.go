//go:build long

package hostile

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"math/big"
	"net"
	"time"

	"keyward/internal/hsm/hsmproto"
)

// halfHandshake sends an incomplete ClientHello.
func halfHandshake(a *assault) {
	hello := greeting()
	a.connect(600, func(c net.Conn) {
		if _, err := c.Write(hello[:len(hello)-10]); err == nil {
			hold(c)
		}
	})
}

// greeting returns a ClientHello.
func greeting() []byte {
	near, far := net.Pipe()
	go func() { _ = tls.Client(near, unverifiedTLS).Handshake() }() // ends with the pipe
	defer func() { _ = far.Close() }()
	hello := make([]byte, 4096)
	n, err := far.Read(hello)
	if err != nil {
		panic(err) // cannot happen: net.Pipe has no deadline here
	}
	return hello[:n]
}

// noTLS sends random bytes, or a ClientHello twice, which looks like a renegotiation.
func noTLS(a *assault) {
	hello := greeting()
	a.connect(50, func(c net.Conn) {
		bytes := make([]byte, 16<<10)
		_, _ = rand.Read(bytes) // never fails
		if bytes[0]%2 == 0 {
			bytes = append(hello[:len(hello):len(hello)], hello...)
		}
		if _, err := c.Write(bytes); err == nil {
			hold(c)
		}
	})
}

// falseCertificates calls all operations of the management protocol with a self-signed certificate in the control plane's name.
func falseCertificates(a *assault) {
	a.secure(20, impostor(a.target), func(raw net.Conn) {
		c := hsmproto.NewConn(raw)
		defer c.Close()
		for op := hsmproto.OpStatus; op < hsmproto.KindOK; op++ {
			if err := c.Call(a, op, hsmproto.Empty{}, nil); err == nil {
				a.succeed("operation %d succeeds with a forged certificate", op)
			}
		}
	})
}

// impostor returns a TLS configuration with a forged certificate of the control plane. It also offers the protocol that HSMs
// use among themselves.
func impostor(t target) *tls.Config {
	config := unverifiedTLS.Clone()
	config.Certificates = []tls.Certificate{selfSigned(hsmproto.ControlPlaneName)}
	config.NextProtos = []string{hsmproto.Protocol(t.Supervisor), "keyward-peer/" + t.Supervisor}
	return config
}

func selfSigned(name string) tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err) // cannot happen: P-256 is supported
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{Organization: []string{"keyward"}, CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		panic(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// endlessCertificates sends most of a certificate chain of nearly the maximum size, and then stops.
func endlessCertificates(a *assault) {
	const chain = 240 << 10 // bytes; crypto/tls accepts 256 KiB
	config := impostor(a.target)
	long := config.Certificates[0]
	long.Certificate = append(long.Certificate, make([]byte, chain))
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &long, nil }
	a.connect(300, func(c net.Conn) {
		_ = tls.Client(&stalling{c, chain}, config).HandshakeContext(a) // never succeeds
	})
}

// stalling is a connection that stops sending after left bytes.
type stalling struct {
	net.Conn
	left int
}

func (s *stalling) Write(p []byte) (int, error) {
	if len(p) > s.left {
		hold(s.Conn)
		return 0, io.ErrClosedPipe
	}
	s.left -= len(p)
	return s.Conn.Write(p)
}
