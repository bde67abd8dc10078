package hsmnode

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
)

const (
	dialLimit        = 2 * time.Second
	raftStreamsQueue = 16
)

// protocol returns an ALPN protocol between HSMs. Like hsmproto.Protocol, it contains the name of the supervisor that started the HSM which
// accepts the connection, so that HSMs of a copied installation cannot connect to the HSMs of its original.
type protocol func(supervisor string) string

// peerProtocol is the protocol of operations.
func peerProtocol(supervisor string) string { return "keyward-peer/" + supervisor }

// raftProtocol returns the protocol of a replication group. HSMs of an earlier group cannot connect to the new one.
func raftProtocol(group uint64) protocol {
	return func(supervisor string) string {
		return "keyward-raft/" + supervisor + "/" + strconv.FormatUint(group, 10)
	}
}

// stream connects Raft to its peers. Incoming connections arrive through offer, because Raft shares its port with other
// requests.
type stream struct {
	ctx      context.Context // ends with the group
	node     *node
	protocol protocol
	incoming chan net.Conn
	closed   chan struct{}
	once     sync.Once
}

func newStream(ctx context.Context, n *node, group uint64) *stream {
	return &stream{
		ctx: ctx, node: n, protocol: raftProtocol(group), incoming: make(chan net.Conn, raftStreamsQueue), closed: make(chan struct{}),
	}
}

// offer passes a connection to Raft, or closes it if the stream is closed.
func (s *stream) offer(c net.Conn) {
	select {
	case <-s.closed:
		_ = c.Close() // refused
	case s.incoming <- c:
	}
}

// Accept implements net.Listener.
func (s *stream) Accept() (net.Conn, error) {
	select {
	case <-s.closed:
		return nil, net.ErrClosed
	case c := <-s.incoming:
		return c, nil
	}
}

// Close implements net.Listener.
func (s *stream) Close() error {
	s.once.Do(func() { close(s.closed) })
	return nil
}

// Addr implements net.Listener.
func (s *stream) Addr() net.Addr {
	return &net.TCPAddr{IP: net.ParseIP(s.node.config.Address), Port: hsmproto.PeerPort}
}

// ServerAddr implements raft.ServerAddressProvider. It makes the transport dial and pool its
// connections by incarnation, because a recreated HSM keeps its IP address. Raft retries a removed
// server for some seconds, and a snapshot meant for that server would roll back its replacement.
func (s *stream) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	return raft.ServerAddress(id), nil
}

// Dial implements raft.StreamLayer. Its target comes from ServerAddr.
func (s *stream) Dial(incarnation raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	m, ok := s.node.vault.get().member(string(incarnation))
	if !ok {
		return nil, fmt.Errorf("hsmnode: %s is not a member", incarnation)
	}

	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()

	return s.node.dialPeer(ctx, s.ctx, m, s.protocol)
}

func peerAddress(ip string) string { return net.JoinHostPort(ip, strconv.Itoa(hsmproto.PeerPort)) }

// dialPeer connects to a member and verifies its identity. The connection is closed when life ends.
func (n *node) dialPeer(ctx, life context.Context, m hsmproto.Member, p protocol) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialLimit)
	defer cancel()
	entry, err := n.entryOf(m)
	if err != nil {
		return nil, err
	}
	raw, err := entry.Dial(ctx, hsmproto.PeerPort, n.config.Address)
	if err != nil {
		return nil, err
	}
	c := tls.Client(raw, n.dialTLS(m, p(cmp.Or(entry.Supervisor, n.config.Supervisor))))
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	found, err := n.peerOf(c.ConnectionState())
	if err != nil || found.incarnation != m.IncarnationID {
		return nil, errors.Join(errors.New("hsmnode: the certificate belongs to another HSM"), err, c.Close())
	}
	return n.links.track(life, c, found), nil
}

// entryOf returns where a member listens. The address book is read again each time, because a restarted HSM may have another
// address.
func (n *node) entryOf(m hsmproto.Member) (addressbook.Entry, error) {
	if n.config.AddressBook == "" {
		return addressbook.Entry{HsmID: m.HsmID, IP: m.Address, Listens: map[int]string{hsmproto.PeerPort: peerAddress(m.Address)}}, nil
	}
	entries, err := addressbook.Read(n.config.AddressBook)
	if err != nil {
		return addressbook.Entry{}, err
	}
	return addressbook.Find(entries, m.HsmID)
}

// links tracks all connections to and from peers, so that connections of fenced HSMs can be closed.
type links struct {
	mu    sync.Mutex
	conns map[*link]struct{}
}

type link struct {
	net.Conn
	peer    peerID
	links   *links
	release func() bool // the connection no longer needs to be closed; guarded by links.mu
}

func newLinks() *links { return &links{conns: make(map[*link]struct{})} }

// track also closes the connection when ctx ends.
func (l *links) track(ctx context.Context, c net.Conn, peer peerID) net.Conn {
	k := &link{Conn: c, peer: peer, links: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[k] = struct{}{}
	k.release = context.AfterFunc(ctx, func() { _ = k.Close() }) // after an error the connection is unusable too
	return k
}

// Close implements net.Conn.
func (k *link) Close() error {
	k.links.mu.Lock()
	delete(k.links.conns, k)
	k.release()
	k.links.mu.Unlock()
	return k.Conn.Close()
}

// list returns the open connections.
func (l *links) list() []*link {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.conns))
}

// cut closes the connections to incarnations for which fenced returns true.
func (l *links) cut(fenced func(peer string) bool) {
	for _, k := range l.list() {
		if fenced(k.peer.incarnation) {
			_ = k.Close() // after an error the connection is unusable too
		}
	}
}
