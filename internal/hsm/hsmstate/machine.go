// Package hsmstate implements the state that the HSMs of a cluster share: users, lock-outs, sessions and keys. It is a
// deterministic state machine.
//
// The same commands in the same order lead to the same state and results on every HSM. So this package has no clock,
// randomness or I/O: session ids, password hashes and wrapped keys are part of the commands. It never has a password or
// key in the clear. Package hsmnode replicates the commands and locks the Machine. A Machine is not safe for concurrent
// use, but queries may run concurrently.
//
// The rules follow the CloudHSM User Guide ("HSM user types for CloudHSM CLI", "Supported attributes for CloudHSM
// CLI", "AWS CloudHSM quotas") and, for kmsuser, the AWS KMS Developer Guide ("Troubleshooting a custom key store").
package hsmstate

import (
	"keyward/internal/hsm/hsmproto"
)

// Limits of an hsm2m.medium cluster (CloudHSM User Guide, "AWS CloudHSM quotas").
const (
	// MaxUsers is the maximum number of users, including the appliance user.
	MaxUsers = 1024
	// MaxKeys is the maximum number of keys.
	MaxKeys = 16666
	// MaxAsymmetric is the maximum number of private and public keys.
	MaxAsymmetric = 3333
	// MaxCertificates is the maximum number of certificates.
	MaxCertificates = 60
	// MaxLabel is the maximum length of a key's label, in characters.
	MaxLabel = 127
	// MaxID is the maximum length of a key's id, in bytes.
	MaxID = 255
	// MaxSessions is the maximum number of sessions: one for each connection of 28 HSMs, the largest cluster of
	// CloudHSM.
	MaxSessions = 28 * hsmproto.MaxConnections
	// ClientSize is the length of a client's id, in bytes.
	ClientSize = 32
)

const (
	adminName     = "admin"
	applianceName = "app_user"
)

// Machine is the shared state. Use New to create one.
type Machine struct {
	users     map[string]*user
	created   uint64 // number of users ever created, which orders them
	version   uint64 // incremented by every new password and deletion of a user
	deletion  uint64 // version of the newest deletion of a user
	sessions  map[string]*Session
	keys      map[uint64]*key
	order     []uint64            // references in ascending order
	ids       map[string][]uint64 // references of keys with an id, in ascending order
	classes   map[string]int      // numbers of keys
	temporary map[uint64]*key     // session keys
	public    []uint64            // references of public keys and certificates in ascending order
	guarded   []uint64            // references of keys with a quorum in ascending order
	ended     bool                // a session has ended during the current command
	reference uint64              // of the newest key
	identity  identity
	mtls      *hsmproto.MTLSReply
	epoch     uint64 // epoch of the newest membership that a leader has applied
	quorum    quorum
	tokens    []*token             // oldest first
	approvers []hsmproto.UserReply // of the current command
}

// identity holds the PEM certificates from InitializeCluster.
type identity struct {
	Certificate string `cbor:"1,keyasint"`
	TrustAnchor string `cbor:"2,keyasint"`
}

// New returns the state of a cluster before activation. The users are app_user and admin, which has no password yet.
func New() *Machine {
	m := empty()
	m.addUser(adminName, hsmproto.RoleUnactivatedAdmin, PasswordHash{})
	m.addUser(applianceName, hsmproto.RoleAppliance, PasswordHash{})
	return m
}

func empty() *Machine {
	return &Machine{
		users:    make(map[string]*user),
		sessions: make(map[string]*Session),
		keys:     make(map[uint64]*key),
		ids:      make(map[string][]uint64), classes: make(map[string]int), temporary: make(map[uint64]*key),
	}
}

// Result is the result of a command. A refused command changes nothing.
type Result struct {
	Refusal *hsmproto.Error     `cbor:"1,keyasint,omitempty"`
	User    *hsmproto.UserReply `cbor:"2,keyasint,omitempty"`
	Key     *hsmproto.Key       `cbor:"3,keyasint,omitempty"`
	Keys    []hsmproto.Key      `cbor:"4,keyasint,omitempty"`
	// PasswordVersion is that of User.
	PasswordVersion uint64               `cbor:"5,keyasint,omitempty"`
	Token           *hsmproto.TokenReply `cbor:"6,keyasint,omitempty"`
	// Approvers has the users who have approved the command.
	Approvers []hsmproto.UserReply `cbor:"-"`
	// Anchor is the reference of a new trust anchor.
	Anchor uint64 `cbor:"20,keyasint,omitempty"`
	// Gone has the references of keys that the command deleted.
	Gone []uint64 `cbor:"-"`
}

// CodeStale is the refusal of a LoginFailed or OpenSession command if the password has changed since the HSM verified
// it. The HSM must verify it again. Clients never receive this code.
const CodeStale hsmproto.Code = "STALE"

func refuse(code hsmproto.Code, detail string) Result {
	return Result{Refusal: refusal(code, detail)}
}

func refusal(code hsmproto.Code, detail string) *hsmproto.Error {
	return &hsmproto.Error{Code: code, Detail: detail}
}

// Apply executes a command or refuses it.
func (m *Machine) Apply(c Command) Result {
	if err := m.Check(c); err != nil {
		return Result{Refusal: err}
	}
	r := c.apply(m)
	r.Approvers, m.approvers = m.approvers, nil
	if m.ended {
		m.ended = false
		m.endOrphanedTokens()
		r.Gone = append(r.Gone, m.endTemporaryKeys()...)
	}
	return r
}

// Check returns the refusal that Apply would return, and changes nothing. HSMs check a client's command before they
// propose it, so that refused commands do not enter the replicated log.
//
// Check cannot know how many HSMs will have a new key, because the leader sets that number. Apply refuses the command
// if there are too few.
func (m *Machine) Check(c Command) *hsmproto.Error {
	if c, ok := c.(checked); ok {
		return c.check(m)
	}
	return nil
}

// checked is a Command with conditions that can be checked without applying it.
type checked interface {
	check(*Machine) *hsmproto.Error
}

// Activated reports whether the user admin has a password.
func (m *Machine) Activated() bool {
	return m.users[adminName] == nil || m.users[adminName].Role != hsmproto.RoleUnactivatedAdmin
}

// ClusterCertificate returns the PEM certificates of Initialize, or empty strings before it.
func (m *Machine) ClusterCertificate() (certificate, trustAnchor string) {
	return m.identity.Certificate, m.identity.TrustAnchor
}

// Version returns the version of the newest user change. A command that changes a user has the version that its client
// saw in Seen, and is refused if the user has changed since. So a delayed request that was reported as failed cannot
// undo a newer change. Commands of earlier releases have no Seen.
func (m *Machine) Version() uint64 { return m.version }

// Epoch returns the epoch of the newest membership that a leader has applied.
func (m *Machine) Epoch() uint64 { return m.epoch }

// Counts returns the numbers of users, sessions and keys.
func (m *Machine) Counts() (users, sessions, keys int) {
	return len(m.users), len(m.sessions), len(m.keys)
}
