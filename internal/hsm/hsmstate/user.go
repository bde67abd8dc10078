package hsmstate

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"keyward/internal/hsm/hsmproto"
)

// PasswordHash is the stored form of a password. The machine does not interpret it.
type PasswordHash struct {
	Algorithm  string `cbor:"1,keyasint"` // "pbkdf2-sha512"
	Iterations int    `cbor:"2,keyasint"`
	Salt       []byte `cbor:"3,keyasint"`
	Hash       []byte `cbor:"4,keyasint"`
}

type user struct {
	Name     string        `cbor:"1,keyasint"`
	Role     hsmproto.Role `cbor:"2,keyasint"`
	Created  uint64        `cbor:"3,keyasint"`
	Password PasswordHash  `cbor:"4,keyasint"`
	// Version is the version of Password. It is never reused, so a new user with the name of a deleted one has another
	// version.
	Version uint64 `cbor:"5,keyasint"`
	// Failures counts consecutive wrong passwords by HSM id. The user is locked there at hsmproto.MaxWrongPasswords. Earlier releases
	// counted by incarnation; FollowHsms converts these counts.
	Failures map[string]int `cbor:"6,keyasint"`
	// QuorumKey is the SubjectPublicKeyInfo with which the user approves tokens, if one is registered.
	QuorumKey []byte `cbor:"7,keyasint,omitempty"`
	// MFAKey is the SubjectPublicKeyInfo with which the user signs logins, if the user has MFA.
	MFAKey []byte `cbor:"8,keyasint,omitempty"`
}

// NormalName returns the stored form of a name, which is case-insensitive.
func NormalName(name string) string { return strings.ToLower(name) }

// CheckName checks a user name: 1 to 31 letters, digits and underscores.
func CheckName(name string) *hsmproto.Error {
	for _, r := range name {
		letter := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
		if !letter && (r < '0' || r > '9') && r != '_' {
			return refusal(hsmproto.CodeBadName, fmt.Sprintf("Username contains an invalid character: '%c'", r))
		}
	}
	if n := len(name); n < 1 || n > 31 {
		return refusal(hsmproto.CodeBadName, "Username must be 1 to 31 characters")
	}
	return nil
}

// CheckPassword checks a password: 7 to 32 printable ASCII characters except the colon, which separates user and
// password in PKCS #11 PINs.
func CheckPassword(password []byte) *hsmproto.Error {
	if n := utf8.RuneCount(password); n < 7 || n > 32 {
		return refusal(hsmproto.CodeBadPassword, "Password must be 7 to 32 characters")
	}
	for _, c := range password {
		if c == ':' {
			return refusal(hsmproto.CodeBadPassword, "Password contains an invalid character: ':'")
		}
		if c < ' ' || c > '~' { // the error does not contain the character, which is part of a secret
			return refusal(hsmproto.CodeBadPassword, "Password contains an invalid character")
		}
	}
	return nil
}

func (m *Machine) addUser(name string, role hsmproto.Role, password PasswordHash) *user {
	m.created++
	u := &user{Name: name, Role: role, Created: m.created}
	m.setPassword(u, password)
	m.users[name] = u
	return u
}

func (m *Machine) findUser(name string, role hsmproto.Role) *user {
	if u := m.users[NormalName(name)]; u != nil && u.Role == role {
		return u
	}
	return nil
}

func userResult(u *user) Result {
	return Result{User: &hsmproto.UserReply{User: u.Name, Role: u.Role}, PasswordVersion: u.Version}
}

// Users returns all users in order of creation, with the appliance user last. LockedOn holds HSM ids, or incarnation IDs
// until FollowHsms replaces them.
func (m *Machine) Users() []hsmproto.User {
	sorted := slices.SortedFunc(maps.Values(m.users), func(a, b *user) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Created, b.Created))
	})
	list := make([]hsmproto.User, len(sorted))
	for i, u := range sorted {
		list[i] = hsmproto.User{Name: u.Name, Role: u.Role, LockedOn: u.locks()}
	}
	return list
}

func rank(u *user) int {
	if u.Role == hsmproto.RoleAppliance {
		return 1
	}
	return 0
}

// Password returns the hash and version of a user's password. It returns false if no such user can log in.
func (m *Machine) Password(name string, role hsmproto.Role) (PasswordHash, uint64, bool) {
	u := m.findUser(name, role)
	if u == nil || !mayLogIn(role) {
		return PasswordHash{}, 0, false
	}
	return u.Password, u.Version, true
}

func mayLogIn(role hsmproto.Role) bool {
	return role == hsmproto.RoleAdmin || role == hsmproto.RoleCryptoUser
}

func (c *Activate) check(m *Machine) *hsmproto.Error {
	if m.Activated() {
		return refusal(hsmproto.CodeActivated, "")
	}
	return nil
}

func (c *Activate) apply(m *Machine) Result {
	u := m.users[adminName]
	u.Role = hsmproto.RoleAdmin
	m.setPassword(u, c.Password)
	return userResult(u)
}

// setPassword sets a password and unlocks the user.
func (m *Machine) setPassword(u *user, p PasswordHash) {
	m.version++
	u.Password, u.Version, u.Failures = p, m.version, nil
	m.endLastingTokens(u.Name)
}

func (c *CreateUser) check(m *Machine) *hsmproto.Error {
	if err := m.authorize(c.Session, hsmproto.RoleAdmin); err != nil {
		return err
	}
	if err := CheckName(c.User); err != nil {
		return err
	}
	switch {
	case !mayLogIn(c.Role):
		return refusal(hsmproto.CodeBadRequest, "users are made with role admin or crypto-user")
	case m.users[NormalName(c.User)] != nil:
		return refusal(hsmproto.CodeUserExists, "User already exists")
	case changedSince(c.Seen, m.deletion):
		return refusal(hsmproto.CodeConflict, "")
	case len(m.users) >= MaxUsers:
		return refusal(hsmproto.CodeTooManyUsers, fmt.Sprintf("The cluster has %d users already", MaxUsers))
	}
	return m.checkApproval(c.Session, c.Approval, m.userDemand(c.Role))
}

func (c *CreateUser) apply(m *Machine) Result {
	m.spend(c.Approval)
	return userResult(m.addUser(NormalName(c.User), c.Role, c.Password))
}

func (c *DeleteUser) check(m *Machine) *hsmproto.Error {
	if err := m.authorize(c.Session, hsmproto.RoleAdmin); err != nil {
		return err
	}
	u := m.findUser(c.User, c.Role)
	switch {
	case u == nil:
		return refusal(hsmproto.CodeUserNotFound, "User does not exist")
	case !mayLogIn(u.Role):
		return refusal(hsmproto.CodePermission, "")
	case changedSince(c.Seen, u.Version):
		return refusal(hsmproto.CodeConflict, "")
	case u.Role == hsmproto.RoleAdmin && m.admins() == 1:
		return refusal(hsmproto.CodeLastAdmin, "The last admin cannot be deleted")
	case m.owns(u.Name):
		return refusal(hsmproto.CodeUserOwnsKeys, "User owns keys and cannot be deleted")
	case m.loggedIn(u.Name):
		return refusal(hsmproto.CodeUserLoggedIn, "User is currently logged in")
	}
	if err := m.checkQuorumKey(u, nil); err != nil {
		return err
	}
	return m.checkApproval(c.Session, c.Approval, m.userDemand(u.Role))
}

func (c *DeleteUser) apply(m *Machine) Result {
	m.spend(c.Approval)
	u := m.findUser(c.User, c.Role)
	delete(m.users, u.Name)
	m.endLastingTokens(u.Name)
	for _, k := range m.keys {
		k.share(u.Name, false)
	}
	if c.Seen != 0 { // deletions of earlier releases must not change the version
		m.version++
		m.deletion = m.version
	}
	return userResult(u)
}

// changedSince reports whether a change at version changed is newer than the version that a command names.
func changedSince(seen, changed uint64) bool { return seen != 0 && changed > seen }

func (m *Machine) admins() int {
	n := 0
	for _, u := range m.users {
		if u.Role == hsmproto.RoleAdmin {
			n++
		}
	}
	return n
}

func (m *Machine) owns(name string) bool {
	for _, k := range m.keys {
		if k.Owner == name {
			return true
		}
	}
	return false
}

func (c *ChangePassword) check(m *Machine) *hsmproto.Error {
	s, err := m.session(c.Session)
	if err != nil {
		return err
	}
	self := NormalName(c.User) == s.User && c.Role == s.Role
	if !self && s.Role != hsmproto.RoleAdmin {
		return refusal(hsmproto.CodePermission, "")
	}
	u := m.findUser(c.User, c.Role)
	switch {
	case u == nil:
		return refusal(hsmproto.CodeUserNotFound, "User does not exist")
	case !mayLogIn(u.Role):
		return refusal(hsmproto.CodePermission, "")
	case changedSince(c.Seen, u.Version):
		return refusal(hsmproto.CodeConflict, "")
	}
	if err := m.checkOtherClients(u.Name, s.Client); err != nil {
		return err
	}
	d := m.userDemand(u.Role)
	if self {
		d.approvals = 0
	}
	if err := c.MFA.check(); err != nil {
		return err
	}
	key, err := c.quorumKey(u)
	if err != nil {
		return err
	}
	if !bytes.Equal(key, u.QuorumKey) {
		if err := m.checkQuorumKey(u, key); err != nil {
			return err
		}
		d.approvals = max(d.approvals, m.quorumKeyDemand(u).approvals)
	}
	return m.checkApproval(c.Session, c.Approval, d)
}

func (c *ChangePassword) apply(m *Machine) Result {
	m.spend(c.Approval)
	u := m.findUser(c.User, c.Role)
	m.setPassword(u, c.Password)
	u.QuorumKey, _ = c.quorumKey(u) // checked already
	if c.MFA != nil {
		u.MFAKey = c.MFA.PublicKey
	}
	return userResult(u)
}
