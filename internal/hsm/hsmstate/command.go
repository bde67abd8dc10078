package hsmstate

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/fxamacker/cbor/v2"

	"keyward/internal/hsm/hsmproto"
)

// Command is a change of the machine. commandTypes lists all its types.
type Command interface {
	apply(*Machine) Result
}

// Activate sets the first password of the user admin.
type Activate struct {
	Password PasswordHash `cbor:"1,keyasint"`
}

// LoginFailed counts a wrong password for a user on one HSM.
type LoginFailed struct {
	User            string `cbor:"1,keyasint"`
	IncarnationID   string `cbor:"2,keyasint"`
	PasswordVersion uint64 `cbor:"3,keyasint"`
	// Hsm is the id of the HSM. The count belongs to it and outlives its incarnation. Commands of earlier releases
	// have no Hsm.
	Hsm string `cbor:"4,keyasint,omitempty"`
}

// OpenSession logs a user in. The HSM has verified the password.
type OpenSession struct {
	Session
	PasswordVersion uint64 `cbor:"16,keyasint"`
	// Replaces is the connection's previous session, if any.
	Replaces string `cbor:"17,keyasint,omitempty"`
	// Hsm is the id of the HSM, as in LoginFailed.
	Hsm string `cbor:"18,keyasint,omitempty"`
}

// CloseSession logs out. It does nothing if the session does not exist.
type CloseSession struct {
	Session string `cbor:"1,keyasint"`
	// Client ends all sessions of a client instead.
	Client []byte `cbor:"2,keyasint,omitempty"`
}

// CloseSessionsOf ends all sessions of an HSM that has restarted.
type CloseSessionsOf struct {
	IncarnationID string `cbor:"1,keyasint"`
}

// ForgetHsm ends the sessions and lock-outs of an incarnation that left the cluster. Only earlier releases write it; FollowHsms
// replaces it.
type ForgetHsm struct {
	IncarnationID string `cbor:"1,keyasint"`
}

// FollowHsms ends the sessions of incarnations that are not members, and the lock-outs of HSMs that left the cluster.
type FollowHsms struct {
	// Members maps the members' incarnations to the ids of their HSMs.
	Members map[string]string `cbor:"1,keyasint"`
	// Absent lists fenced HSMs, which still belong to the cluster and will return as other incarnations.
	Absent []string `cbor:"2,keyasint"`
}

// CreateUser creates a user. Session must be an admin's. Machine.Version explains Seen.
type CreateUser struct {
	Session  string        `cbor:"1,keyasint"`
	User     string        `cbor:"2,keyasint"`
	Role     hsmproto.Role `cbor:"3,keyasint"`
	Password PasswordHash  `cbor:"4,keyasint"`
	Seen     uint64        `cbor:"5,keyasint,omitempty"`
	Approval *Approval     `cbor:"6,keyasint,omitempty"`
}

// DeleteUser deletes a user. Session must be an admin's.
type DeleteUser struct {
	Session  string        `cbor:"1,keyasint"`
	User     string        `cbor:"2,keyasint"`
	Role     hsmproto.Role `cbor:"3,keyasint"`
	Seen     uint64        `cbor:"4,keyasint,omitempty"`
	Approval *Approval     `cbor:"5,keyasint,omitempty"`
}

// ChangePassword sets the password of the session's user or, for an admin, of any user. It also unlocks the user on all
// HSMs.
type ChangePassword struct {
	Session  string        `cbor:"1,keyasint"`
	User     string        `cbor:"2,keyasint"`
	Role     hsmproto.Role `cbor:"3,keyasint"`
	Password PasswordHash  `cbor:"4,keyasint"`
	Seen     uint64        `cbor:"5,keyasint,omitempty"`
	Approval *Approval     `cbor:"6,keyasint,omitempty"`
	// DeregisterQuorum also removes the user's registered key.
	DeregisterQuorum bool       `cbor:"7,keyasint,omitempty"`
	MFA              *MFAChange `cbor:"8,keyasint,omitempty"`
}

// GenerateKey adds a key. The HSM has generated and wrapped its material.
type GenerateKey struct {
	Session    string          `cbor:"1,keyasint"`
	Label      string          `cbor:"2,keyasint"`
	ID         []byte          `cbor:"3,keyasint"`
	Length     int             `cbor:"4,keyasint"`
	Set        map[string]bool `cbor:"5,keyasint"`
	CheckValue []byte          `cbor:"6,keyasint"`
	Wrapped    []byte          `cbor:"7,keyasint"`
	// MinHsms is the number of HSMs that must have the key; zero means 2. Hsms is the number of HSMs that will have it:
	// the leader sets it to the number of voters.
	MinHsms int `cbor:"8,keyasint"`
	Hsms    int `cbor:"9,keyasint"`
	// Imported is true if the material was not generated in an HSM. The key then lacks the attributes local,
	// always-sensitive and never-extractable.
	Imported bool `cbor:"10,keyasint,omitempty"`
}

// AddKeys adds keys that belong together, such as a pair: all of them, or none.
type AddKeys struct {
	Session string   `cbor:"1,keyasint"`
	Keys    []NewKey `cbor:"2,keyasint"`
	// Temporary keys end with the last session of their client, and are in no backup.
	// All HSMs have them, so they survive the loss of an HSM.
	Temporary bool `cbor:"3,keyasint,omitempty"`
	// MinHsms and Hsms have the same meaning as in GenerateKey.
	MinHsms int `cbor:"4,keyasint"`
	Hsms    int `cbor:"5,keyasint"`
	// Secondhand is for the audit log. It marks an unwrapped key if that is Imported, and otherwise a copy. Released HSMs reject new fields.
	Secondhand bool `cbor:"6,keyasint,omitempty"`
}

// NewKey is a key of AddKeys.
type NewKey struct {
	Class      string              `cbor:"1,keyasint"`
	Type       string              `cbor:"2,keyasint"`
	Label      string              `cbor:"3,keyasint"`
	ID         []byte              `cbor:"4,keyasint"`
	Length     int                 `cbor:"5,keyasint"`
	Set        map[string]bool     `cbor:"6,keyasint"`
	SharedWith []string            `cbor:"7,keyasint"`
	CheckValue []byte              `cbor:"8,keyasint"`
	Wrapped    []byte              `cbor:"9,keyasint,omitempty"`  // material of secret and private keys
	Public     []byte              `cbor:"10,keyasint,omitempty"` // as in hsmproto.Key
	Imported   bool                `cbor:"11,keyasint,omitempty"` // as in GenerateKey
	Extras     hsmproto.Extras     `cbor:"12,keyasint,omitempty"`
	Quorum     *hsmproto.KeyQuorum `cbor:"13,keyasint,omitempty"`
}

// InsertKey adds a key that Machine.Export has returned in a clone of the cluster, unless its owner has it. Session must be an admin's or the
// owner's.
type InsertKey struct {
	Session string `cbor:"1,keyasint"`
	Record  []byte `cbor:"2,keyasint"`
	// MinHsms and Hsms have the same meaning as in GenerateKey.
	MinHsms int `cbor:"3,keyasint"`
	Hsms    int `cbor:"4,keyasint"`
}

// ChangeKey changes attributes of a key. Members that are nil stay as they are.
type ChangeKey struct {
	Session   string          `cbor:"1,keyasint"`
	Reference uint64          `cbor:"2,keyasint"`
	Set       map[string]bool `cbor:"3,keyasint"`
	Label     *string         `cbor:"4,keyasint"`
	ID        *[]byte         `cbor:"5,keyasint"`
	Extras    hsmproto.Extras `cbor:"6,keyasint,omitempty"`
	Approval  *Approval       `cbor:"7,keyasint,omitempty"`
}

// ShareKey lets another crypto user use a key of the session's user, or ends that.
type ShareKey struct {
	Session   string    `cbor:"1,keyasint"`
	Reference uint64    `cbor:"2,keyasint"`
	User      string    `cbor:"3,keyasint"`
	Shared    bool      `cbor:"4,keyasint"`
	Approval  *Approval `cbor:"5,keyasint,omitempty"`
}

// UseKeys spends the tokens for one operation with keys: all of them, or none. The HSM of the session then signs, wraps or unwraps.
type UseKeys struct {
	Session string           `cbor:"1,keyasint"`
	Service hsmproto.Service `cbor:"2,keyasint"`
	Uses    []KeyUse         `cbor:"3,keyasint"`
}

// KeyUse is a key of UseKeys.
type KeyUse struct {
	Reference uint64    `cbor:"1,keyasint"`
	Approval  *Approval `cbor:"2,keyasint,omitempty"`
}

// DeleteKey deletes a key of the session's user.
type DeleteKey struct {
	Session   string `cbor:"1,keyasint"`
	Reference uint64 `cbor:"2,keyasint"`
}

// Initialize records the cluster certificate and the customer's CA (PEM). They cannot be changed later.
type Initialize struct {
	Certificate string `cbor:"1,keyasint"`
	TrustAnchor string `cbor:"2,keyasint"`
}

// FollowMembership records that the leader applies the control plane's membership of this epoch, so that a later leader
// does not apply an older one.
type FollowMembership struct {
	Epoch uint64 `cbor:"1,keyasint"`
}

// kind is the number of a command's type in its encoding. Numbers are never reused.
type kind uint8

var commandTypes = map[kind]reflect.Type{
	1:  reflect.TypeFor[Activate](),
	2:  reflect.TypeFor[LoginFailed](),
	3:  reflect.TypeFor[OpenSession](),
	4:  reflect.TypeFor[CloseSession](),
	5:  reflect.TypeFor[CloseSessionsOf](),
	6:  reflect.TypeFor[ForgetHsm](),
	7:  reflect.TypeFor[CreateUser](),
	8:  reflect.TypeFor[DeleteUser](),
	9:  reflect.TypeFor[ChangePassword](),
	10: reflect.TypeFor[GenerateKey](),
	11: reflect.TypeFor[DeleteKey](),
	12: reflect.TypeFor[Initialize](),
	13: reflect.TypeFor[FollowMembership](),
	14: reflect.TypeFor[FollowHsms](),
	15: reflect.TypeFor[AddKeys](),
	16: reflect.TypeFor[ChangeKey](),
	17: reflect.TypeFor[ShareKey](),
	18: reflect.TypeFor[InsertKey](),
	19: reflect.TypeFor[RegisterKey](),
	20: reflect.TypeFor[GenerateToken](),
	21: reflect.TypeFor[DeleteTokens](),
	22: reflect.TypeFor[SetQuorum](),
	23: reflect.TypeFor[SetTimeouts](),
	24: reflect.TypeFor[UseKeys](),
	25: reflect.TypeFor[RegisterAnchor](),
	26: reflect.TypeFor[DeregisterAnchor](),
	27: reflect.TypeFor[SetEnforcement](),
	28: reflect.TypeFor[InsertUser](),
}

type envelope struct {
	Kind kind            `cbor:"1,keyasint"`
	Body cbor.RawMessage `cbor:"2,keyasint"`
	// Format is the format of the release that wrote the command, or zero for releases before formats were numbered.
	Format uint64 `cbor:"3,keyasint"`
}

var errUnknownCommand = errors.New("hsm: unknown command")

// kindOf returns 0 if c does not point to one of commandTypes.
func kindOf(c Command) kind {
	for k, t := range commandTypes {
		if reflect.TypeOf(c) == reflect.PointerTo(t) {
			return k
		}
	}
	return 0
}

// newCommand returns nil for an unknown kind.
func newCommand(k kind) Command {
	t, ok := commandTypes[k]
	if !ok {
		return nil
	}
	return reflect.New(t).Interface().(Command)
}

// EncodeCommand encodes a command, which must be a pointer to one of commandTypes.
func EncodeCommand(c Command) ([]byte, error) {
	k := kindOf(c)
	if k == 0 {
		return nil, errUnknownCommand
	}
	body, err := encoder.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("hsm: encoding a command: %w", err)
	}
	return encoder.Marshal(envelope{k, body, Format})
}

// DecodeCommand decodes a command strictly. It returns *FormatError for a command of another format.
func DecodeCommand(data []byte) (Command, error) {
	var e envelope
	if err := decoder.Unmarshal(data, &e); err != nil {
		return nil, fmt.Errorf("hsm: decoding a command: %w", err)
	}
	if e.Format != Format {
		return nil, &FormatError{e.Format}
	}
	c := newCommand(e.Kind)
	if c == nil {
		return nil, errUnknownCommand
	}
	if err := decoder.Unmarshal(e.Body, c); err != nil {
		return nil, fmt.Errorf("hsm: decoding a command: %w", err)
	}
	return c, nil
}

// The encoding is deterministic, so that equal states have equal snapshots.
var (
	encoder = must(cbor.CoreDetEncOptions().EncMode())
	decoder = must(cbor.DecOptions{
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		IndefLength:       cbor.IndefLengthForbidden,
		ExtraReturnErrors: cbor.ExtraDecErrorUnknownField,
		TagsMd:            cbor.TagsForbidden,
		MaxNestedLevels:   8,
		MaxArrayElements:  MaxSessions, // above MaxKeys and MaxUsers
		MaxMapPairs:       MaxUsers,
	}.DecMode())
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err) // the options are constants, so only a mistake in this file gets here
	}
	return v
}

func (c *Initialize) apply(m *Machine) Result {
	given := identity{c.Certificate, c.TrustAnchor}
	switch m.identity {
	case identity{}:
		m.identity = given
	case given: // repeated request
	default:
		return refuse(hsmproto.CodeBadRequest, "the cluster has another certificate")
	}
	return Result{}
}
