//go:build long

package hsmnode

import (
	"context"
	"crypto/tls"
	"net"
	"strconv"
	"testing"
	"time"

	"keyward/internal/hsm/hsmproto"
)

// TestSilentClientsKeepNobodyOut checks that clients that stay idle after the TLS handshake do not prevent logins.
func TestSilentClientsKeepNobodyOut(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "cu").hsms[0]
	address := net.JoinHostPort(p.config.Address, strconv.Itoa(hsmproto.ClientPort))
	for range hsmproto.MaxConnections {
		c, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	p.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
}

// TestIdleConnectionsKeepNobodyOut opens more idle connections than a port accepts. Clients, the control plane and
// peers must still be able to connect.
func TestIdleConnectionsKeepNobodyOut(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "cu").hsms[0]
	for _, port := range []int{hsmproto.ClientPort, hsmproto.ManagementPort, hsmproto.PeerPort} {
		address := net.JoinHostPort(p.config.Address, strconv.Itoa(port))
		for range hsmproto.MaxConnections + 100 {
			c, err := net.Dial("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		config := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{p.fleet.control}}
		c, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
		cancel()
		if err != nil {
			t.Errorf("port %d: %v", port, err)
			continue
		}
		_ = c.Close()
	}
}
