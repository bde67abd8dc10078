package hsmstate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"keyward/internal/hsm/hsmproto"
)

// state is the content of a snapshot. Its lists are sorted, so that equal machines have equal snapshots.
type state struct {
	Users     []*user             `cbor:"1,keyasint"`
	Created   uint64              `cbor:"2,keyasint"`
	Sessions  []*Session          `cbor:"3,keyasint"`
	Keys      []*key              `cbor:"4,keyasint"`
	Reference uint64              `cbor:"5,keyasint"`
	Identity  identity            `cbor:"6,keyasint"`
	Version   uint64              `cbor:"7,keyasint"`
	Epoch     uint64              `cbor:"8,keyasint"`
	Format    uint64              `cbor:"9,keyasint"`
	Deletion  uint64              `cbor:"10,keyasint,omitempty"`
	Extended  bool                `cbor:"11,keyasint,omitempty"` // see markContents
	Release   uint8               `cbor:"12,keyasint,omitempty"` // likewise
	MTLS      *hsmproto.MTLSReply `cbor:"20,keyasint,omitempty"`
	Quorum    quorum              `cbor:"13,keyasint,omitzero"`
	Tokens    []*token            `cbor:"14,keyasint,omitempty"`
}

// Format is the version of the rules by which commands are applied and snapshots are read. All HSMs of a cluster must
// have the same one, because the same log leads to another state under other rules. Increment it with every change of a
// command's effect.
const Format = 1

// FormatError is returned for a command or snapshot of another Format.
type FormatError struct{ Format uint64 }

func (e *FormatError) Error() string {
	return fmt.Sprintf("hsm: written by state machine format %d, while this HSM has format %d", e.Format, Format)
}

var errBadSnapshot = errors.New("hsm: inconsistent snapshot")

// Snapshot returns the whole state in deterministic CBOR. It contains wrapped keys and password hashes and must be
// sealed.
func (m *Machine) Snapshot() ([]byte, error) { return encoder.Marshal(m.state()) }

// Backup returns a Snapshot without sessions, their keys and tokens, lock-outs and memberships, which belong to HSMs that will not exist after
// a restore. It keeps users with their passwords, keys and the cluster's certificate.
func (m *Machine) Backup() ([]byte, error) { return encoder.Marshal(m.lasting()) }

// lasting returns the content of a Backup.
func (m *Machine) lasting() state {
	s := m.state()
	s.Sessions, s.Tokens, s.Epoch = nil, nil, 0
	s.Keys = slices.DeleteFunc(s.Keys, func(k *key) bool { return len(k.Client) > 0 })
	s.markContents()
	for i, u := range s.Users {
		unlocked := *u
		unlocked.Failures = nil
		s.Users[i] = &unlocked
	}
	return s
}

func (m *Machine) state() state {
	s := state{
		Format: Format,
		Users:  slices.SortedFunc(maps.Values(m.users), func(a, b *user) int { return cmp.Compare(a.Created, b.Created) }),
		Sessions: slices.SortedFunc(maps.Values(m.sessions),
			func(a, b *Session) int { return strings.Compare(a.ID, b.ID) }),
		Keys:    make([]*key, len(m.order)),
		Created: m.created, Reference: m.reference, Identity: m.identity, Version: m.version, Epoch: m.epoch,
		Deletion: m.deletion, MTLS: m.mtls, Quorum: m.quorum, Tokens: m.tokens,

		// Without these, an HSM of 0.11.0 rejects some commands while another HSM is absent.
		Extended: true, Release: markedRelease,
	}
	for i, reference := range m.order {
		s.Keys[i] = m.keys[reference]
	}
	return s
}

// Restore returns the machine of a Snapshot or Backup. It decodes strictly and validates the state. It returns
// *FormatError for another Format.
func Restore(snapshot []byte) (*Machine, error) {
	if err := checkFormat(snapshot, 9); err != nil {
		return nil, err
	}
	var s state
	if err := decoder.Unmarshal(snapshot, &s); err != nil {
		return nil, fmt.Errorf("hsm: decoding a snapshot: %w", err)
	}
	m := empty()
	m.created, m.reference, m.identity, m.version, m.epoch = s.Created, s.Reference, s.Identity, s.Version, s.Epoch
	m.deletion = s.Deletion
	m.quorum, m.tokens = s.Quorum, s.Tokens
	if slices.Contains(s.Tokens, nil) || !m.loadUsers(s.Users) || !m.loadSessions(s.Sessions) || !m.loadKeys(s.Keys) || !m.loadMTLS(s.MTLS) {
		return nil, errBadSnapshot
	}
	return m, nil
}

// checkFormat checks the format, which is the member with this number, before the rest is decoded. Data of another
// format may have members that this release does not know.
func checkFormat(data []byte, number uint64) error {
	var members map[uint64]cbor.RawMessage
	if err := decoder.Unmarshal(data, &members); err != nil {
		return fmt.Errorf("hsm: decoding the members of a snapshot: %w", err)
	}
	var format uint64 // zero in releases before formats were numbered
	if raw, ok := members[number]; ok {
		if err := decoder.Unmarshal(raw, &format); err != nil {
			return fmt.Errorf("hsm: decoding the format of a snapshot: %w", err)
		}
	}
	if format != Format {
		return &FormatError{format}
	}
	return nil
}

func (m *Machine) loadUsers(users []*user) bool {
	var last uint64
	for _, u := range users {
		if u == nil || m.users[u.Name] != nil || u.Created <= last || u.Created > m.created || u.Version > m.version || len(m.users) == MaxUsers {
			return false
		}
		last = u.Created
		m.users[u.Name] = u
	}
	return true
}

func (m *Machine) loadSessions(sessions []*Session) bool {
	last := ""
	for _, s := range sessions {
		if s == nil || s.ID <= last || len(s.Client) != ClientSize || m.users[s.User] == nil {
			return false
		}
		last = s.ID
		m.sessions[s.ID] = s
	}
	return true
}

func (m *Machine) loadKeys(keys []*key) bool {
	var last uint64
	for _, k := range keys {
		if k == nil || k.Reference <= last || k.Reference > m.reference || m.users[k.Owner] == nil ||
			m.checkID(k.class(), k.ID) != nil || k.Attributes&^allAttributes != 0 || m.checkSpace(k.class()) != nil || checkExtras(k.Extras) != nil ||
			!k.Quorum.valid() {
			return false
		}
		last = k.Reference
		m.addKey(k)
	}
	return true
}
