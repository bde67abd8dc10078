package hsmnode

import (
	"context"
	"crypto/sha256"
	"net"
	"sync"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

const maxManagers = 64 // maximum number of connections of the control plane

func (n *node) acceptManagement(l net.Listener) {
	n.accept(l, newPort(maxManagers), func(v *visitor) {
		if c := n.authenticate(v, n.managementTLS()); c != nil {
			n.serve(c, &manager{node: n})
		}
	})
}

// manager serves one connection of the control plane.
type manager struct {
	node *node

	mu             sync.Mutex         // guards the fields below
	backup         []byte             // the backup that is being read
	backupSum      [sha256.Size]byte  // of the newest backup
	backupManifest *hsmproto.Manifest // of the newest backup
	manifest       *hsmproto.Manifest // the newest one of the running HSM
}

func (m *manager) inline(hsmproto.Frame, bool) bool { return false }

func (m *manager) authenticated() bool { return true }

func (m *manager) close() {}

func (m *manager) call(ctx context.Context, op hsmproto.Op, body []byte) (any, error) {
	switch op {
	case hsmproto.OpStatus:
		return m.node.status(), nil
	case hsmproto.OpCertificates:
		return m.certificates()
	case hsmproto.OpInitialize:
		return handle(ctx, body, m.initialize)
	case hsmproto.OpSetMembers:
		return handle(ctx, body, func(_ context.Context, q *hsmproto.SetMembersRequest) (any, error) {
			return hsmproto.Empty{}, m.node.setMembers(q)
		})
	case hsmproto.OpTakeOver:
		return handle(ctx, body, func(_ context.Context, q *hsmproto.TakeOverRequest) (any, error) {
			return hsmproto.Empty{}, m.node.takeOver(q)
		})
	case hsmproto.OpCreateShare:
		share, err := CreateShare(m.node.provider)
		return hsmproto.CreateShareReply{Share: share}, err
	case hsmproto.OpBackup:
		return handle(ctx, body, m.readBackup)
	case hsmproto.OpDigest:
		return m.node.digest()
	case hsmproto.OpManifest:
		return handle(ctx, body, func(_ context.Context, q *hsmproto.ManifestRequest) (any, error) { return m.readManifest(q) })
	case hsmproto.OpSetReadOnly:
		return handle(ctx, body, m.node.readOnly.set)
	case hsmproto.OpRemains:
		return handle(ctx, body, m.node.remains)
	case hsmproto.OpAuditLog:
		return handle(ctx, body, m.readAudit)
	default:
		return nil, hsmproto.ErrUnknownOp
	}
}

func (n *node) status() hsmproto.StatusReply {
	d, g := n.vault.get(), n.group.Load()
	reply := hsmproto.StatusReply{IncarnationID: n.config.IncarnationID, Epoch: d.Epoch}
	if g == nil {
		return reply
	}
	if _, leader := g.raft.LeaderWithID(); !g.leftBehind() {
		reply.Leader = string(leader)
	}
	reply.LastIndex, reply.Joined, reply.Voters = g.raft.LastIndex(), g.joinRecorded(d), g.voters()
	reply.Progress = hsmproto.Progress{Group: g.number, Audit: n.audit.nextSequence()}
	reply.Progress.Applied, _ = g.state.progress()
	ready := g.ready()
	g.state.read(func(m *hsmstate.Machine) {
		certificate, _ := m.ClusterCertificate()
		reply.Initialized, reply.Activated = certificate != "", ready && m.Activated()
		_, reply.Sessions, reply.Keys = m.Counts()
		reply.WrongPasswords = m.WrongPasswords()
	})
	return reply
}

func (m *manager) certificates() (any, error) {
	a := m.node.vault.get().Attestation
	if a == nil || m.node.status().Initialized {
		return nil, &hsmproto.Error{Code: hsmproto.CodeBadRequest, Detail: "only the first HSM of an uninitialized cluster has them"}
	}
	return hsmproto.CertificatesReply{ClusterCSR: a.CSR, HsmCertificate: a.Certificate}, nil
}

func (m *manager) initialize(ctx context.Context, q *hsmproto.InitializeRequest) (any, error) {
	g := m.node.group.Load()
	if g == nil {
		return nil, unavailable("the HSM has not joined its cluster yet")
	}
	if err := checkClusterCertificate(q, g.partitionKey); err != nil {
		return nil, err
	}
	result, err := m.node.propose(ctx, &hsmstate.Initialize{Certificate: q.ClusterCertificate, TrustAnchor: q.TrustAnchor})
	if err == nil && result.Refusal != nil {
		err = result.Refusal
	}
	return hsmproto.Empty{}, err
}
