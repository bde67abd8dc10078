package hsmnode

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

const (
	modeNonFIPS = "NON_FIPS"
	fipsOn      = "2 [FIPS mode with single factor authentication]"
	fipsOff     = "0 [non-FIPS mode with single factor authentication]"
)

func (n *node) acceptClients(l net.Listener) {
	n.accept(l, newPort(hsmproto.MaxConnections), func(v *visitor) {
		if c := n.handshake(v, n.clientTLS()); c != nil {
			served := &client{node: n, visitor: v, chain: c.ConnectionState().PeerCertificates, signing: newSlots()}
			binding := string(hsmproto.BindingOf(c).Secret)
			n.clients.Store(binding, served)
			defer n.clients.Delete(binding)
			n.serve(c, served)
		}
	})
}

// client serves one connection to the client port.
type client struct {
	node    *node
	visitor *visitor
	chain   []*x509.Certificate // not verified; the client has the key of the first
	renewed atomic.Pointer[[]*x509.Certificate]
	verdict atomic.Pointer[verdict]
	change  sync.Mutex // one login or logout at a time
	signing slots      // limits the CPUs that use private keys
	ivs     issuedIVs
	// session is the id of the connection's session, or nil. The cluster may have ended the session already.
	session   atomic.Pointer[string]
	challenge atomic.Pointer[challenge] // nil if the connection has no unspent one
}

func (c *client) id() string {
	if id := c.session.Load(); id != nil {
		return *id
	}
	return ""
}

func (c *client) authenticated() bool { return c.session.Load() != nil }

func (c *client) close() {
	if id := c.session.Swap(nil); id != nil {
		c.node.sessions.end(*id)
	}
}

func (c *client) inline(f hsmproto.Frame, more bool) bool {
	switch f.Op {
	case hsmproto.OpEncrypt, hsmproto.OpDecrypt, hsmproto.OpIssueIV, hsmproto.OpRandom, hsmproto.OpInfo:
		return true
	case hsmproto.OpSign:
		// Of several signatures that were requested together, all but one are made on other CPUs.
		return !more && c.signsQuickly(f.Body)
	}
	return false
}

// call survives a panic, because a client would repeat its request until it has ended every HSM. The shared state stays whole: requests only
// read it, and another goroutine applies commands.
func (c *client) call(ctx context.Context, op hsmproto.Op, body []byte) (_ any, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("hsmnode: panic in operation %d: %v\n%s", op, cause, debug.Stack())
		}
	}()
	g := c.node.group.Load()
	if g == nil || !g.ready() {
		return nil, unavailable("the HSM has not joined its cluster yet")
	}
	if err := c.enforce(g); err != nil {
		return nil, err
	}
	switch op {
	case hsmproto.OpEncrypt:
		return c.encrypt(g, body)
	case hsmproto.OpDecrypt:
		return c.decrypt(g, body)
	case hsmproto.OpIssueIV:
		return c.issueIV(g, body)
	case hsmproto.OpRandom:
		return c.random(g, body)
	case hsmproto.OpInfo:
		return c.info(g)
	case hsmproto.OpListUsers:
		return c.listUsers(g)
	case hsmproto.OpMTLS:
		return g.mtls(), nil
	case hsmproto.OpRegisterAnchor:
		return handle(ctx, body, c.registerAnchor)
	case hsmproto.OpDeregisterAnchor:
		return handle(ctx, body, c.deregisterAnchor)
	case hsmproto.OpSetEnforcement:
		return handle(ctx, body, c.setEnforcement)
	case hsmproto.OpRenew:
		return handle(ctx, body, c.renew)
	case hsmproto.OpActivate:
		return handle(ctx, body, c.activate)
	case hsmproto.OpLogin:
		return handle(ctx, body, c.recordLogin)
	case hsmproto.OpLogout:
		return handle(ctx, body, c.logout)
	case hsmproto.OpCreateUser:
		return handle(ctx, body, c.createUser)
	case hsmproto.OpDeleteUser:
		return handle(ctx, body, c.recordMissing(hsmproto.AuditDeleteUser, c.deleteUser))
	case hsmproto.OpChangePassword:
		return handle(ctx, body, c.recordMissing(hsmproto.AuditChangePswd, c.changePassword))
	case hsmproto.OpChallenge:
		return c.issueChallenge()
	case hsmproto.OpChangeMFA:
		return handle(ctx, body, c.changeMFA)
	case hsmproto.OpExportUser:
		return handle(ctx, body, c.exportUser)
	case hsmproto.OpInsertUser:
		return handle(ctx, body, c.insertUser)
	case hsmproto.OpGenerateKey:
		return handle(ctx, body, c.generateKey)
	case hsmproto.OpFindKeys:
		return handle(ctx, body, c.findKeys)
	case hsmproto.OpDeleteKey:
		return handle(ctx, body, c.deleteKey)
	case hsmproto.OpGeneratePair:
		return handle(ctx, body, c.generatePair)
	case hsmproto.OpGenerateSecret:
		return handle(ctx, body, c.generateSecret)
	case hsmproto.OpImportKey:
		return handle(ctx, body, c.importKey)
	case hsmproto.OpCopyKey:
		return handle(ctx, body, c.copyKey)
	case hsmproto.OpDeriveKey:
		return handle(ctx, body, c.deriveKey)
	case hsmproto.OpChangeKey:
		return handle(ctx, body, c.changeKey)
	case hsmproto.OpShareKey:
		return handle(ctx, body, c.shareKey)
	case hsmproto.OpSign:
		if c.signsQuickly(body) { // waiting for a CPU would cost more
			return c.sign(g, body)
		}
		return slowly(ctx, c, func() (any, error) { return c.sign(g, body) })
	case hsmproto.OpSignApproved:
		return handle(ctx, body, c.signApproved)
	case hsmproto.OpVerify:
		return slowly(ctx, c, func() (any, error) { return c.verify(g, body) })
	case hsmproto.OpDecryptPrivate:
		return slowly(ctx, c, func() (any, error) { return c.decryptPrivate(g, body) })
	case hsmproto.OpWrapKey:
		return handle(ctx, body, c.wrapKey)
	case hsmproto.OpUnwrapKey:
		return handle(ctx, body, c.unwrapKey)
	case hsmproto.OpTicket:
		return hsmproto.TicketReply{Ticket: c.ticket()}, c.loggedIn()
	case hsmproto.OpExportKey:
		return handle(ctx, body, c.exportKey)
	case hsmproto.OpInsertKey:
		return handle(ctx, body, c.insertKey)
	case hsmproto.OpConfirm:
		return handle(ctx, body, c.confirm)
	case hsmproto.OpQuorum:
		return c.quorum(g)
	case hsmproto.OpKeyApprovers:
		return handle(ctx, body, c.keyApprovers)
	case hsmproto.OpRegisterKey:
		return handle(ctx, body, c.registerKey)
	case hsmproto.OpGenerateToken:
		return handle(ctx, body, c.generateToken)
	case hsmproto.OpListTokens:
		return c.listTokens(g)
	case hsmproto.OpDeleteTokens:
		return handle(ctx, body, c.deleteTokens)
	case hsmproto.OpSetQuorum:
		return handle(ctx, body, c.setQuorum)
	case hsmproto.OpSetTimeouts:
		return handle(ctx, body, c.setTimeouts)
	}
	return nil, hsmproto.ErrUnknownOp
}

// confirm replicates a command without an effect. HSMs apply commands in order, so they have all earlier ones afterwards.
func (c *client) confirm(ctx context.Context, _ *hsmproto.Empty) (any, error) {
	if err := c.loggedIn(); err != nil {
		return nil, err
	}
	// The reply acknowledges an earlier change, which a read-only HSM must not do.
	always := func(*hsmstate.Machine, hsmstate.Command) bool { return true }
	_, err := c.node.proposeForClient(ctx, &hsmstate.CloseSession{}, always) // no session has the empty ID
	return hsmproto.Empty{}, err
}

// propose has the cluster execute a client's command, unless the machine would refuse it. It returns a refusal as an
// error.
func (c *client) propose(ctx context.Context, command hsmstate.Command) (hsmstate.Result, error) {
	if err := c.check(command); err != nil {
		return hsmstate.Result{}, err
	}
	result, err := c.node.proposeForClient(ctx, command, lostInMove)
	if err == nil && result.Refusal != nil {
		err = result.Refusal
	}
	return result, err
}

// check returns the machine's refusal of a command. This HSM has applied every acknowledged change, so other HSMs would
// decide the same.
func (c *client) check(command hsmstate.Command) error {
	var refusal *hsmproto.Error
	c.node.group.Load().state.read(func(m *hsmstate.Machine) { refusal = m.Check(command) })
	if refusal != nil {
		return refusal
	}
	return nil
}

func (c *client) info(g *group) (any, error) {
	d := c.node.vault.get()
	reply := hsmproto.InfoReply{
		HsmID: d.HsmID, ClusterID: d.ClusterID, Vendor: "keyward", Model: "KEYWARD-HSM", Serial: d.Serial,
		HardwareMajor: "1", HardwareMinor: "0", FirmwareMajor: "1", FirmwareMinor: "0", FirmwareBuild: "1",
		FirmwareID: "KEYWARD-HSM-FW-1.0-1", FIPSState: fipsOn,
	}
	if c.node.config.Mode == modeNonFIPS {
		reply.FIPSState = fipsOff
	}
	for _, m := range d.Members {
		reply.Members = append(reply.Members, m.Address)
	}
	if len(reply.Members) == 0 {
		reply.Members = []string{c.node.config.Address}
	}
	g.state.read(func(m *hsmstate.Machine) { reply.Activated, reply.Version = m.Activated(), m.Version() })
	return reply, nil
}

func (d *device) hsmIDs() []string {
	if len(d.Members) == 0 {
		return []string{d.HsmID}
	}
	ids := make([]string, len(d.Members))
	for i, m := range d.Members {
		ids[i] = m.HsmID
	}
	return ids
}

// allHsms returns the ids of the cluster's HSMs, including fenced ones.
func (d *device) allHsms() []string { return append(d.hsmIDs(), d.Absent...) }

// lockedOn converts the lock-outs of hsmstate.Machine to ids of the cluster's HSMs.
func (d *device) lockedOn(locks []string) []string {
	all, ids := d.allHsms(), []string{}
	for _, id := range locks {
		if m, ok := d.member(id); ok { // an earlier release counted by incarnation
			id = m.HsmID
		}
		if slices.Contains(all, id) && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}
