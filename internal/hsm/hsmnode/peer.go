package hsmnode

import (
	"context"
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/hpke"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"keyward/internal/hsm/hsmproto"
)

// Operations between HSMs of a cluster, in addition to Raft.
const (
	opPropose hsmproto.Op = iota + 64
	opApplied
	opEnroll
	opClock

	// An HSM of 0.11.0 sends these before it admits a member, and before some commands. Request and
	// reply are empty.
	opRelease04
	opRelease05
)

const appliedLimit = 30 * time.Second // callers have their own, shorter limit

// proposeRequest asks the leader to replicate a command. The reply is an hsmstate.Result.
type proposeRequest struct {
	Group   uint64 `cbor:"1,keyasint"`
	Command []byte `cbor:"2,keyasint"`
	// Deadline is when the caller gives up, by the leader's clock, in nanoseconds since 1970.
	Deadline int64 `cbor:"3,keyasint"`
}

// clockReply holds the time of the peer's clock, in nanoseconds since 1970.
type clockReply struct {
	Now int64 `cbor:"1,keyasint"`
}

// appliedRequest waits until the HSM has applied the entry.
type appliedRequest struct {
	Group uint64 `cbor:"1,keyasint"`
	Index uint64 `cbor:"2,keyasint"`
}

// enrollRequest adds an HSM to a replication group.
type enrollRequest struct {
	Group uint64 `cbor:"1,keyasint"`
	// Secrets are the cluster's secrets, sealed to the receiver's hardware key (HPKE, RFC 9180: DHKEM P-256,
	// HKDF-SHA256, AES-256-GCM).
	Secrets []byte `cbor:"2,keyasint"`
}

// peers holds one connection to each member for these operations. Connections are opened when needed.
type peers struct {
	node *node

	mu        sync.Mutex
	conns     map[string]*hsmproto.Conn
	addresses map[string]string // of conns, "IP:port"
}

func newPeers(n *node) *peers {
	return &peers{node: n, conns: make(map[string]*hsmproto.Conn), addresses: make(map[string]string)}
}

// get returns a connection that was usable a moment ago.
func (p *peers) get(ctx context.Context, m hsmproto.Member) (*hsmproto.Conn, error) {
	if c := p.existing(m.IncarnationID); c != nil {
		return c, nil
	}
	raw, err := p.node.dialPeer(ctx, p.node.ctx, m, peerProtocol)
	if err != nil {
		return nil, err
	}
	return p.keep(m.IncarnationID, raw.RemoteAddr().String(), hsmproto.NewConn(raw)), nil
}

func (p *peers) existing(incarnation string) *hsmproto.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.conns[incarnation]; c != nil && c.Err() == nil {
		return c
	}
	return nil
}

// keep stores c. If another goroutine has stored a connection meanwhile, it returns that one.
func (p *peers) keep(incarnation, address string, c *hsmproto.Conn) *hsmproto.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if other := p.conns[incarnation]; other != nil && other.Err() == nil {
		c.Close()
		return other
	}
	p.conns[incarnation], p.addresses[incarnation] = c, address
	return c
}

// dropIfMoved closes the connection to a member that listens elsewhere now. After its machine has got a new address, nothing answers at the old
// one, and TCP needs a quarter of an hour to give up.
func (p *peers) dropIfMoved(m hsmproto.Member) {
	entry, err := p.node.entryOf(m)
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.conns[m.IncarnationID]; err == nil && c != nil && entry.Listens[hsmproto.PeerPort] != p.addresses[m.IncarnationID] {
		c.Close()
	}
}

func (n *node) callPeer(ctx context.Context, m hsmproto.Member, op hsmproto.Op, in, out any) error {
	c, err := n.peers.get(ctx, m)
	if err != nil {
		return err
	}
	if err = c.Call(ctx, op, in, out); err != nil && ctx.Err() != nil {
		n.peers.dropIfMoved(m)
	}
	return err
}

// servePeer serves a connection to the peer port after the handshake.
func (n *node) servePeer(c *tls.Conn) {
	member, err := n.peerOf(c.ConnectionState())
	if err != nil {
		_ = c.Close() // fenced since the handshake
		return
	}
	g, protocol := n.group.Load(), c.ConnectionState().NegotiatedProtocol
	switch {
	case protocol == peerProtocol(n.config.Supervisor):
		n.serve(n.links.track(n.ctx, c, member), &peerService{n})
	case g != nil && protocol == raftProtocol(g.number)(n.config.Supervisor):
		g.stream.offer(n.links.track(g.ctx, c, member))
	default:
		_ = c.Close() // the connection is for an earlier group
	}
}

type peerService struct{ node *node }

func (s *peerService) inline(hsmproto.Frame, bool) bool { return false }

func (s *peerService) authenticated() bool { return true }

func (s *peerService) close() {}

func (s *peerService) call(ctx context.Context, op hsmproto.Op, body []byte) (any, error) {
	switch op {
	case opPropose:
		return handle(ctx, body, s.propose)
	case opApplied:
		return handle(ctx, body, s.applied)
	case opEnroll:
		return handle(ctx, body, s.enroll)
	case opRelease04, opRelease05:
		return hsmproto.Empty{}, nil
	case opClock:
		return clockReply{Now: time.Now().UnixNano()}, nil
	default:
		return nil, hsmproto.ErrUnknownOp
	}
}

// current returns the group if it has this number.
func (s *peerService) current(number uint64) (*group, error) {
	g := s.node.group.Load()
	if g == nil || g.number != number {
		return nil, &hsmproto.Error{Code: codeNotHere}
	}
	return g, nil
}

func (s *peerService) propose(ctx context.Context, q *proposeRequest) (any, error) {
	g, err := s.current(q.Group)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithDeadline(ctx, time.Unix(0, q.Deadline))
	defer cancel()
	result, err := g.proposeAsLeader(ctx, q.Command)
	if errors.Is(err, errNotProposed) {
		err = &hsmproto.Error{Code: codeNotHere}
	}
	return result, err
}

func (s *peerService) applied(ctx context.Context, q *appliedRequest) (any, error) {
	g, err := s.current(q.Group)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, appliedLimit)
	defer cancel()
	if err := g.state.await(ctx, q.Index); err != nil {
		return nil, unavailable("not applied yet")
	}
	return hsmproto.Empty{}, s.node.syncAudit()
}

// enroll joins the group and leaves an older one. The control plane must have sent the membership for which the group
// was created: a peer alone cannot make this HSM delete its state.
func (s *peerService) enroll(_ context.Context, q *enrollRequest) (any, error) {
	n := s.node
	n.regroup.Lock()
	defer n.regroup.Unlock()
	d := n.vault.get()
	switch {
	case d.Secrets != nil && d.Group == q.Group:
		return hsmproto.Empty{}, nil
	case d.Secrets != nil && d.Group > q.Group, d.Epoch < q.Group:
		return nil, &hsmproto.Error{Code: codeNotHere, Detail: "another group"}
	}
	secrets, err := n.openSecrets(q)
	if err != nil {
		return nil, err
	}
	err = n.changeGroup(func(d *device) error {
		d.Secrets, d.Group, d.RaftDir, d.Start = secrets, q.Group, raftDirOf(q.Group), startFresh
		return nil
	})
	return hsmproto.Empty{}, err
}

// sealSecrets seals the cluster's secrets to a member's hardware key.
func (n *node) sealSecrets(m hsmproto.Member, group uint64) ([]byte, error) {
	_, public, err := n.roots.parseHardware(m.Hardware, m.IncarnationID)
	if err != nil {
		return nil, err
	}
	exchange, err := public.ECDH()
	if err != nil {
		return nil, err
	}
	receiver, err := hpke.NewDHKEMPublicKey(exchange)
	if err != nil {
		return nil, err
	}
	plain, err := hsmproto.Marshal(n.vault.get().Secrets)
	if err != nil {
		return nil, fmt.Errorf("hsmnode: encoding the cluster's secrets: %w", err)
	}
	defer clear(plain)
	return hpke.Seal(receiver, hpke.HKDFSHA256(), hpke.AES256GCM(), enrolment(n.config.ClusterID, m.IncarnationID, group), plain)
}

func (n *node) openSecrets(q *enrollRequest) (*clusterSecrets, error) {
	exchange, err := n.hardware.PrivateKey.(*ecdsa.PrivateKey).ECDH()
	if err != nil {
		return nil, err
	}
	receiver, err := hpke.NewDHKEMPrivateKey(ecdh.KeyExchanger(exchange))
	if err != nil {
		return nil, err
	}
	info := enrolment(n.config.ClusterID, n.config.IncarnationID, q.Group)
	plain, err := hpke.Open(receiver, hpke.HKDFSHA256(), hpke.AES256GCM(), info, q.Secrets)
	if err != nil {
		return nil, errUnseal
	}
	defer clear(plain)
	secrets := new(clusterSecrets)
	if err := hsmproto.Unmarshal(plain, secrets); err != nil {
		return nil, fmt.Errorf("hsmnode: decoding the cluster's secrets: %w", err)
	}
	return secrets, nil
}

// enrolment returns the data that binds sealed secrets to their cluster, receiver and group.
func enrolment(cluster, incarnation string, group uint64) []byte {
	return fmt.Appendf(nil, "%s\x00%s\x00%s\x00%d", purposeEnroll, cluster, incarnation, group)
}

// acceptPeers serves the peer port until the listener is closed.
func (n *node) acceptPeers(l net.Listener) {
	n.accept(l, newPort(hsmproto.MaxConnections), func(v *visitor) {
		g := n.group.Load()
		protocols := []string{peerProtocol(n.config.Supervisor)}
		if g != nil {
			protocols = append(protocols, raftProtocol(g.number)(n.config.Supervisor))
		}
		if c := n.authenticate(v, n.peerTLS(protocols...)); c != nil {
			n.servePeer(c)
		}
	})
}
