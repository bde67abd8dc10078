package addressbook

import (
	"net"
	"strconv"
	"strings"
	"testing"

	"keyward/internal/hsm/hsmproto"
)

func sharedEntry(hsmID, host string, port int) Entry {
	return Entry{HsmID: hsmID, Supervisor: "other", Listens: map[int]string{
		hsmproto.ClientPort: net.JoinHostPort(host, strconv.Itoa(port)),
		hsmproto.PeerPort:   net.JoinHostPort(host, strconv.Itoa(port+1)),
	}}
}

func TestStoppedHsmsKeepTheirPorts(t *testing.T) {
	const host = "127.0.0.1"
	earlier := []Entry{sharedEntry("stopped", host, 2200), sharedEntry("deleted", host, 2202)}
	b := NewShared("", host, earlier, func(hsmID string) bool { return hsmID == "stopped" })
	b.SetOthers([]Entry{sharedEntry("neighbour", host, 2204), sharedEntry("remote", "127.0.0.2", 2206)})

	for hsmID, want := range map[string]string{
		"new":     host + ":,2202,2203,2206,2207,",
		"stopped": host + ":2201,2202,2203,2206,2207,",
	} {
		if got := b.Wanted(hsmID, "10.0.0.4", hsmproto.PeerPort); !strings.HasPrefix(got, want) {
			t.Errorf("the %s HSM would try %s", hsmID, got)
		}
	}
}

func TestHsmDoesNotStartOnAFullHost(t *testing.T) {
	const host = "127.0.0.1"
	var earlier []Entry
	for port := FirstSharedPort; port < LastSharedPort; port += 2 {
		earlier = append(earlier, sharedEntry(strconv.Itoa(port), host, port))
	}
	b := NewShared("", host, earlier, func(string) bool { return true })

	if l, err := Listen(b.Wanted("new", "10.0.0.4", hsmproto.ClientPort)); err == nil {
		t.Errorf("it listens on %s; closing: %v", l.Addr(), l.Close())
	}
	if busy := b.BusyPorts(func(hsmID string) bool { return hsmID != "2200" }); busy != 2 {
		t.Errorf("an HSM without a record has %d ports", busy)
	}
}

func TestPortInUse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := l.Addr().(*net.TCPAddr).Port

	if !isInUse("127.0.0.1", port) {
		t.Error("a listener's port is free")
	}
	if err := l.Close(); err != nil || isInUse("127.0.0.1", port) {
		t.Errorf("a closed port is in use: %v", err)
	}
}
