package hsmnode

import (
	"crypto/x509"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"keyward/internal/base/durable"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// machines has an address book for HSMs that each have a supervisor of their own.
type machines struct {
	*fleet
	book string
}

// restart starts an HSM under a new supervisor. One without a peer key is of 0.4.0.
func (m machines) restart(p *process, withPeerKey bool) {
	p.kill()
	p.config.AddressBook, p.config.Supervisor, p.config.PeerKey = m.book, "supervisor of "+p.config.HsmID, nil
	if withPeerKey {
		p.config.PeerKey = must.Get(x509.MarshalPKCS8PrivateKey(newTestKey(m.t)))
	}
	p.start()
	var entries []addressbook.Entry
	for _, p := range m.hsms {
		entries = append(entries, addressbook.Entry{HsmID: p.config.HsmID, Listens: p.ready.Listens, Supervisor: p.config.Supervisor, PeerKey: p.ready.PeerKey})
	}
	m.list(entries)
}

func (m machines) list(entries []addressbook.Entry) {
	must.Do(m.t, durable.WriteFile(m.book, must.Get(json.Marshal(entries))))
}

// copyOf opens a copy of an HSM's directory, which trusts the other HSMs as the address book lists them now.
func (m machines) copyOf(p *process, peerKey []byte) *node {
	config := p.config
	config.Dir, config.PlatformSecret, config.PeerKey = m.t.TempDir(), slices.Clone(config.PlatformSecret), peerKey
	config.AddressBook = filepath.Join(config.Dir, "book")
	must.Do(m.t, durable.WriteFile(config.AddressBook, must.Get(os.ReadFile(m.book))))
	for _, name := range []string{deviceFile, saltFile} {
		must.Do(m.t, durable.WriteFile(filepath.Join(config.Dir, name), must.Get(os.ReadFile(filepath.Join(p.config.Dir, name)))))
	}
	n := must.Get(newNode(m.t.Context(), config, nil, slog.New(slog.DiscardHandler)))
	m.t.Cleanup(func() { must.Do(m.t, n.audit.close()) })
	return n
}

// TestPeerKeys upgrades the machines of two HSMs, while copies of the second one's directory call the first one.
func TestPeerKeys(t *testing.T) {
	t.Parallel()
	m := machines{newCluster(t, 2, "user"), filepath.Join(t.TempDir(), "book")}
	a, b := m.hsms[0], m.hsms[1]
	call := func(from *node) error {
		return from.callPeer(t.Context(), a.member, opClock, hsmproto.Empty{}, new(clockReply))
	}
	replicates := func() { // a login needs both HSMs
		for _, p := range m.hsms {
			p.serves()
			wait.Within(t, maxWait, "a login", func() bool { return p.client().tryLogin("user", hsmproto.RoleCryptoUser, userPassword, false) == nil })
		}
	}
	m.restart(b, false)
	m.restart(a, true)
	replicates()
	early := m.copyOf(b, nil)
	if err := call(early); err != nil {
		t.Fatalf("an HSM of 0.4.0 is refused: %v", err)
	}

	m.restart(b, true)
	replicates()
	wait.Within(t, maxWait, "a call to be refused", func() bool { return call(early) != nil }) // on its open connection
	for name, n := range map[string]*node{"no peer key": early, "another one": m.copyOf(b, must.Get(x509.MarshalPKCS8PrivateKey(newTestKey(t))))} {
		if call(n) == nil {
			t.Errorf("a copy with %s is accepted", name)
		}
	}
	if err := call(m.copyOf(b, b.config.PeerKey)); err != nil {
		t.Errorf("a copy with the right peer key is refused: %v", err)
	}

	// While a machine is away, the others' books have no entry for its HSM, or one from before their own start.
	for _, entries := range [][]addressbook.Entry{nil, {{HsmID: b.config.HsmID}}} {
		m.list(entries)
		if call(early) == nil {
			t.Errorf("a copy is accepted with the entries %v", entries)
		}
	}
}
