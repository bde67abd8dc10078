// Package hsmproto defines the protocol between an HSM and its clients: frames, messages, error codes, limits. It has
// no behaviour beyond strict encoding and a client connection.
//
// It has three uses:
//
//   - clients (the operators' shell and key stores), over TLS 1.3 on ClientPort; the HSM presents the cluster
//     certificate;
//   - the control plane, over mutual TLS on ManagementPort (manage.go);
//   - the supervisor that starts an HSM process, over its standard input and output (boot.go).
//
// Package hsmnode defines the protocol between HSMs, on PeerPort.
//
// Messages are CBOR maps with integer keys, in the core deterministic encoding (RFC 8949, section 4.2.1). Unknown and
// duplicate keys, indefinite lengths and trailing bytes are refused. New members get new numbers; numbers are never
// reused.
//
// The frames are keyward's own, because a call takes an HSM a few microseconds, and gRPC's overhead is a multiple of that.
package hsmproto

import "crypto"

// Ports of an HSM on its ENI address. Cluster security groups open this range.
const (
	ClientPort     = 2223
	ManagementPort = 2224
	PeerPort       = 2225
)

// Limits.
const (
	// MaxFrame is the maximum size of a frame's body, in bytes.
	MaxFrame = 1 << 20
	// MaxData is the maximum size in bytes of an Encrypt plaintext and of a Random reply. CloudHSM has the same limit
	// for AES-GCM (CloudHSM User Guide, "Supported mechanisms for the PKCS #11 library").
	MaxData = 16224
	// MaxEd25519Data is the maximum size in bytes of a message for MechanismEd25519, as on CloudHSM.
	MaxEd25519Data = 16000
	// MaxWrongPasswords is the number of wrong passwords in a row after which an HSM locks the user.
	MaxWrongPasswords = 5
	// MaxConnections is the maximum number of client connections of one HSM.
	MaxConnections = 2048
	// MaxSessionsPerConnection is the maximum number of calls in progress on one connection. CloudHSM allows an
	// application as many PKCS #11 sessions (CloudHSM User Guide, "AWS CloudHSM quotas").
	MaxSessionsPerConnection = 1024
)

// Op is the operation that a request names.
type Op uint8

// Client operations. Info and ListUsers need no login. FindKeys finds only certificates without one.
const (
	OpInfo Op = iota + 1
	OpListUsers
	OpActivate
	OpLogin
	OpLogout
	OpCreateUser
	OpDeleteUser
	OpChangePassword
	OpGenerateKey
	OpFindKeys
	OpDeleteKey
	OpEncrypt
	OpDecrypt
	OpRandom
	OpGeneratePair
	OpGenerateSecret
	OpImportKey
	OpChangeKey
	OpShareKey
	OpSign
	OpDecryptPrivate // Decrypt with a private key, which takes a millisecond
	OpWrapKey
	OpUnwrapKey
	OpCopyKey
	OpDeriveKey
	OpVerify // Verify a MAC. The request's AAD is the MAC; BAD_CIPHERTEXT means that it is wrong.
	// OpConfirm replies when every HSM has all changes that this one has. Request and reply are Empty.
	OpConfirm
	OpTicket
	OpExportKey
	OpInsertKey
	// OpIssueIV replies with an IV for MechanismAESGCMIssuedIV. Its CryptRequest has only the key.
	OpIssueIV
	OpQuorum // the request is Empty; it needs no login
	OpRegisterKey
	OpGenerateToken
	OpListTokens // the request is Empty
	OpDeleteTokens
	OpSetQuorum
	OpSetTimeouts // the request is Timeouts
	OpSignApproved
)

// Role is the role of a user, in the words of the operators' shell.
type Role string

// Roles (CloudHSM User Guide, "HSM user types for CloudHSM CLI").
const (
	RoleUnactivatedAdmin Role = "unactivated-admin"
	RoleAdmin            Role = "admin"
	RoleCryptoUser       Role = "crypto-user"
	RoleAppliance        Role = "internal(APPLIANCE_USER)"
)

// Empty is the body of requests and replies without members.
type Empty struct{}

// InfoReply identifies the HSM and its cluster.
type InfoReply struct {
	HsmID         string `cbor:"1,keyasint"`
	ClusterID     string `cbor:"2,keyasint"`
	Vendor        string `cbor:"3,keyasint"`
	Model         string `cbor:"4,keyasint"`
	Serial        string `cbor:"5,keyasint"`
	HardwareMajor string `cbor:"6,keyasint"`
	HardwareMinor string `cbor:"7,keyasint"`
	FirmwareMajor string `cbor:"8,keyasint"`
	FirmwareMinor string `cbor:"9,keyasint"`
	FirmwareBuild string `cbor:"10,keyasint"`
	FirmwareID    string `cbor:"11,keyasint"`
	FIPSState     string `cbor:"12,keyasint"`
	// Members are the client addresses (IP, no port) of all HSMs of the cluster, including this one.
	Members []string `cbor:"13,keyasint"`
	// Activated is false until the first admin password is set.
	Activated bool `cbor:"14,keyasint"`
	// Version is the version of the newest user change that the HSM has applied.
	Version uint64 `cbor:"15,keyasint,omitempty"`
}

// IsFIPS reports whether the cluster is in FIPS mode. The state of other clusters begins with 0.
func (r *InfoReply) IsFIPS() bool { return r.FIPSState == "" || r.FIPSState[0] != '0' }

// User is an entry of ListUsersReply. It describes the user in the whole cluster.
type User struct {
	Name string `cbor:"1,keyasint"`
	Role Role   `cbor:"2,keyasint"`
	// LockedOn names the HSMs on which the user is locked out.
	LockedOn []string `cbor:"3,keyasint"`
}

// ListUsersReply lists users in order of creation. It also lists the cluster's HSMs, because a lock-out on only some of
// them is shown as "inconsistent".
type ListUsersReply struct {
	Users []User   `cbor:"1,keyasint"`
	Hsms  []string `cbor:"2,keyasint"`
}

// Locked returns the value of "locked" in `user list` of CloudHSM CLI: "true" if the user is locked out on all HSMs,
// "inconsistent" if on some, else "false".
func (r *ListUsersReply) Locked(u User) string {
	switch {
	case len(u.LockedOn) == 0:
		return "false"
	case len(u.LockedOn) >= len(r.Hsms):
		return "true"
	default:
		return "inconsistent"
	}
}

// ActivateRequest sets the first password of user "admin".
type ActivateRequest struct {
	Password []byte `cbor:"1,keyasint"`
}

// LoginRequest opens this connection's session and replaces an earlier one.
type LoginRequest struct {
	User     string `cbor:"1,keyasint"`
	Role     Role   `cbor:"2,keyasint"`
	Password []byte `cbor:"3,keyasint"`
	// Client is 32 random bytes that identify the client. They link its logins on several HSMs, and let a login after a
	// reconnection replace the old one.
	Client []byte `cbor:"4,keyasint"`
	// Exclusive keeps other clients from logging in as this user while the session lasts. If another client is logged
	// in already, the login fails with CodeUserLoggedIn.
	Exclusive bool `cbor:"5,keyasint"`
	// Instance distinguishes the processes of one client, which do not replace each other's logins. It may be empty.
	Instance []byte `cbor:"6,keyasint,omitempty"`
	// PasswordVersion is that of an earlier reply. If the password has changed since, the login fails and does not count as a wrong
	// password. Zero means that the client knows none.
	PasswordVersion uint64 `cbor:"7,keyasint,omitempty"`
	// Signature is that of the connection's challenge, for a user with MFA.
	Signature []byte `cbor:"8,keyasint,omitempty"`
	// KeepLastAttempt makes the login fail with CodeLastAttempt if a wrong password would lock the
	// user.
	KeepLastAttempt bool `cbor:"9,keyasint,omitempty"`
}

// LogoutRequest ends this connection's session.
type LogoutRequest struct {
	// Client ends the sessions of all connections of a client instead, whose identity is secret. It needs no login.
	Client []byte `cbor:"1,keyasint,omitempty"`
}

// LoginReply holds the user as stored.
type LoginReply struct {
	User string `cbor:"1,keyasint"`
	Role Role   `cbor:"2,keyasint"`
	// PasswordVersion is set if the request has an Instance.
	PasswordVersion uint64 `cbor:"3,keyasint,omitempty"`
}

// UserRequest creates a user, deletes one (no password) or changes a password.
type UserRequest struct {
	User     string `cbor:"1,keyasint"`
	Role     Role   `cbor:"2,keyasint"`
	Password []byte `cbor:"3,keyasint"`
	// Version is InfoReply.Version as the client saw it. If the user has changed since, the request is refused with
	// CodeConflict. So a request that arrives late cannot undo a newer change. Zero means the HSM's version when the
	// request arrives.
	Version uint64 `cbor:"4,keyasint,omitempty"`
	// WantVersion asks for UserReply.PasswordVersion.
	WantVersion bool      `cbor:"5,keyasint,omitempty"`
	Approval    *Approval `cbor:"6,keyasint,omitempty"`
	// DeregisterQuorum makes a change of the password also remove the user's registered key.
	DeregisterQuorum bool `cbor:"7,keyasint,omitempty"`
}

// UserReply holds the user as stored (lower case).
type UserReply struct {
	User string `cbor:"1,keyasint"`
	Role Role   `cbor:"2,keyasint"`
	// PasswordVersion is the version of the new password, as in LoginReply.
	PasswordVersion uint64 `cbor:"3,keyasint,omitempty"`
}

// Classes of keys.
const (
	ClassSecret      = "secret-key"
	ClassPrivate     = "private-key"
	ClassPublic      = "public-key"
	ClassCertificate = "certificate"
)

// Types of keys.
const (
	TypeAES     = "aes"
	TypeGeneric = "generic-secret"
	TypeRSA     = "rsa"
	TypeEC      = "ec"
	TypeEd25519 = "ed25519" // a search for TypeEC finds these too, because they have that type on AWS
	TypeMLDSA   = "ml-dsa"
	TypeX509    = "x509" // certificates
)

// GenerateKeyRequest generates a secret AES token key, owned by the crypto user that is logged in.
type GenerateKeyRequest struct {
	Label  string `cbor:"1,keyasint"`
	ID     []byte `cbor:"2,keyasint"`
	Length int    `cbor:"3,keyasint"` // bytes: 16, 24, 32
	// Set holds boolean attributes whose values differ from the defaults, for example "extractable" (CloudHSM User
	// Guide, "Supported attributes for CloudHSM CLI").
	Set map[string]bool `cbor:"4,keyasint"`
	// MinHsms is the number of HSMs that must have the key: 2 by default (0), or 1 if the client has disabled the key
	// availability check.
	MinHsms int `cbor:"5,keyasint"`
}

// Key describes a key without its material.
type Key struct {
	Reference   uint64          `cbor:"1,keyasint"`
	Owner       string          `cbor:"2,keyasint"`
	SharedWith  []string        `cbor:"3,keyasint"`
	Class       string          `cbor:"4,keyasint"`
	Type        string          `cbor:"5,keyasint"`
	Label       string          `cbor:"6,keyasint"`
	ID          []byte          `cbor:"7,keyasint"`
	Length      int             `cbor:"8,keyasint"`
	CheckValue  []byte          `cbor:"9,keyasint"`
	Attributes  map[string]bool `cbor:"10,keyasint"` // all boolean attributes
	CoveredHsms []string        `cbor:"11,keyasint"` // HSMs that have the key
	// Public is the SubjectPublicKeyInfo of a public or private key, or an X.509 certificate.
	Public []byte `cbor:"12,keyasint,omitempty"`
	// Session is true if the key ends with the last session of its client.
	Session bool       `cbor:"13,keyasint,omitempty"`
	Extras  Extras     `cbor:"14,keyasint,omitempty"`
	Quorum  *KeyQuorum `cbor:"15,keyasint,omitempty"`
}

// FindKeysRequest selects keys that are visible to the session. A key must match all members that are set.
type FindKeysRequest struct {
	Reference  *uint64         `cbor:"1,keyasint"`
	Label      *string         `cbor:"2,keyasint"`
	ID         *[]byte         `cbor:"3,keyasint"`
	Class      *string         `cbor:"4,keyasint"`
	Type       *string         `cbor:"5,keyasint"`
	Length     *int            `cbor:"6,keyasint"`
	CheckValue *[]byte         `cbor:"7,keyasint"`
	Attributes map[string]bool `cbor:"8,keyasint"`
	Offset     int             `cbor:"9,keyasint"`
	Max        int             `cbor:"10,keyasint"`           // at most 1000; 0 means 1000
	Extras     bool            `cbor:"11,keyasint,omitempty"` // asks for Key.Extras
	Quorum     bool            `cbor:"12,keyasint,omitempty"` // asks for Key.Quorum
}

// FindKeysReply holds one page, ordered by reference, and the number of all matches.
type FindKeysReply struct {
	Keys  []Key `cbor:"1,keyasint"`
	Total int   `cbor:"2,keyasint"`
}

// GenerateKeyReply describes the new key.
type GenerateKeyReply struct {
	Key Key `cbor:"1,keyasint"`
}

// DeleteKeyRequest deletes one key of the user that is logged in.
type DeleteKeyRequest struct {
	Reference uint64 `cbor:"1,keyasint"`
}

// Mechanism is an algorithm and its hash.
type Mechanism uint8

// Mechanisms of AES keys. With the first two, the HSM generates the IV. The result is the IV, the ciphertext and a 16-byte tag.
const (
	// MechanismAESGCM is CloudHSM's AES-GCM: a 12-byte IV.
	MechanismAESGCM Mechanism = iota + 1
	// MechanismXAES256GCM is XAES-256-GCM (c2sp.org/XAES-256-GCM). Half of its 24-byte IV derives a key for this one
	// message, so any number of messages can be encrypted under one key. It needs a 32-byte key.
	MechanismXAES256GCM
	// The parameter of CBC and CTR has 16 bytes: the IV, or the first counter block.
	MechanismAESCBC
	MechanismAESCBCPad // with PKCS #5's padding
	MechanismAESCTR
	MechanismAESECB
	MechanismAESCMAC
	// AES key wrap, with the paddings of package aeskw.
	MechanismAESWrap
	MechanismAESWrapPKCS5
	MechanismAESWrapZeros
	// MechanismAESGCMGivenIV encrypts like MechanismAESGCM, with the IV that precedes the plaintext. An IV that is used twice lets others forge
	// ciphertexts, so HSMs refuse it in FIPS mode and for the keys of KMSUser.
	MechanismAESGCMGivenIV
	// MechanismAESGCMIssuedIV is the same for an IV of OpIssueIV, in any mode and with any key. The IV is valid once, on the same connection.
	MechanismAESGCMIssuedIV
)

// GCMIVSize is the length of an IV of AES-GCM, in bytes.
const GCMIVSize = 12

// KMSUser is the crypto user that owns the keys of KMS.
const KMSUser = "kmsuser"

// Mechanisms of key pairs.
const (
	// MechanismRSAPKCS is PKCS #1 v1.5. Signatures are of a DigestInfo.
	MechanismRSAPKCS Mechanism = iota + 0x10
	MechanismRSARaw
	// MechanismECDSA signs a digest. The signature is r‖s.
	MechanismECDSA
	// MechanismEd25519 signs at most MaxEd25519Data bytes, and MechanismEd25519ph a digest of SHA-512 (RFC 8032, section 5.1).
	MechanismEd25519
	MechanismEd25519ph
	// MechanismMLDSA signs μ, the 64-byte hash of public key and message (FIPS 204, algorithm 7). The signature is hedged.
	MechanismMLDSA
)

// Mechanisms with a hash, to which one of the hashes is added.
const (
	MechanismRSAOAEP Mechanism = 0x20
	MechanismRSAPSS  Mechanism = 0x30 // signs a digest; the parameter is the salt's length (2 bytes, big endian)
	MechanismRSAAES  Mechanism = 0x40 // wraps a key with an AES key, and that with OAEP
	MechanismHMAC    Mechanism = 0x50

	hashBits = 0x0f
)

// Hashes of mechanisms.
const (
	SHA1 Mechanism = iota + 1
	SHA224
	SHA256
	SHA384
	SHA512
)

// Split returns a mechanism without its hash, and the hash. The hash is 0 if the mechanism has none, or an unknown one.
func (m Mechanism) Split() (Mechanism, crypto.Hash) {
	if m < MechanismRSAOAEP {
		return m, 0
	}
	hashes := [...]crypto.Hash{SHA1: crypto.SHA1, SHA224: crypto.SHA224, SHA256: crypto.SHA256, SHA384: crypto.SHA384, SHA512: crypto.SHA512}
	if hash := m & hashBits; int(hash) < len(hashes) {
		return m &^ hashBits, hashes[hash]
	}
	return m &^ hashBits, 0
}

// CryptRequest encrypts, decrypts or signs Data with the secret key with this ID or, if ID is empty, the key with this Reference. AAD is
// the parameter of mechanisms without additional authenticated data.
type CryptRequest struct {
	ID        []byte    `cbor:"1,keyasint,omitempty"`
	Reference uint64    `cbor:"2,keyasint,omitempty"`
	Mechanism Mechanism `cbor:"3,keyasint"`
	AAD       []byte    `cbor:"4,keyasint"`
	Data      []byte    `cbor:"5,keyasint"`
}

// CryptReply holds a ciphertext, plaintext or signature.
type CryptReply struct {
	Data []byte `cbor:"1,keyasint"`
}

// RandomRequest requests bytes of the HSM's random number generator, at most MaxData.
type RandomRequest struct {
	Length int `cbor:"1,keyasint"`
}

// RandomReply holds the requested bytes.
type RandomReply struct {
	Data []byte `cbor:"1,keyasint"`
}
