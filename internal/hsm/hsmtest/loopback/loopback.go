// Package loopback reserves addresses for the HSMs of tests. HSMs always have the same ports, so two of them cannot share
// an address, and the tests of several packages run at the same time.
package loopback

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"testing"
)

// Network is a network 127.255.x.0/24. Installations never use these addresses (network.LoopbackBlock).
type Network struct {
	// Lock reserves the network while any process has it open. HSMs inherit it (exec.Cmd.ExtraFiles), because they may
	// outlive the test that started them.
	Lock *os.File

	prefix string
}

// Address returns the address with this last octet, which is at most 253.
func (n *Network) Address(last int) string { return fmt.Sprintf("%s.%d", n.prefix, last) }

// Reserve returns a network for the test's exclusive use until the test and its HSMs have ended.
func Reserve(t testing.TB) *Network {
	t.Helper()
	for x := 1; x < 255; x++ {
		n := &Network{prefix: fmt.Sprintf("127.255.%d", x)}
		// The port does not matter, because only Reserve uses this address. UDP needs no connections.
		lock, err := net.ListenPacket("udp4", n.Address(254)+":2223")
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err == nil {
			n.Lock, err = lock.(*net.UDPConn).File()
			err = errors.Join(err, lock.Close())
		}
		if err != nil {
			t.Fatal("reserving a loopback network: ", err)
		}
		t.Cleanup(func() { _ = n.Lock.Close() })
		return n
	}
	t.Fatal("all loopback networks are reserved")
	return nil
}
