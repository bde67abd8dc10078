package hsmproto

// NewKey has the names and attributes of a new key.
type NewKey struct {
	Label string `cbor:"1,keyasint"`
	ID    []byte `cbor:"2,keyasint"`
	// Set holds boolean attributes whose values differ from the defaults of the key's class.
	Set        map[string]bool `cbor:"3,keyasint"`
	SharedWith []string        `cbor:"4,keyasint"` // other crypto users
	Extras     Extras          `cbor:"5,keyasint,omitempty"`
	Quorum     *KeyQuorum      `cbor:"6,keyasint,omitempty"`
}

// Lifetime says where new keys are, and for how long.
type Lifetime struct {
	// Session keys end with the last session of their client.
	Session bool `cbor:"1,keyasint,omitempty"`
	// MinHsms is that of GenerateKeyRequest. It does not matter for session keys.
	MinHsms int `cbor:"2,keyasint,omitempty"`
}

// GeneratePairRequest generates a key pair: Ed25519, ML-DSA or RSA if that member or Bits is set, and otherwise EC. The reply
// has the private key first.
type GeneratePairRequest struct {
	Bits     int      `cbor:"1,keyasint,omitempty"` // of the modulus
	Curve    string   `cbor:"2,keyasint,omitempty"` // ecc.Curve
	Private  NewKey   `cbor:"3,keyasint"`
	Public   NewKey   `cbor:"4,keyasint"`
	Lifetime Lifetime `cbor:"5,keyasint"`
	Ed25519  bool     `cbor:"6,keyasint,omitempty"`
	MLDSA    string   `cbor:"7,keyasint,omitempty"` // the parameter set, such as "ML-DSA-44"
}

// GenerateSecretRequest generates a secret key of any type.
type GenerateSecretRequest struct {
	Type     string   `cbor:"1,keyasint"`
	Length   int      `cbor:"2,keyasint"` // bytes
	Key      NewKey   `cbor:"3,keyasint"`
	Lifetime Lifetime `cbor:"4,keyasint"`
}

// ImportKeyRequest adds a key that was made elsewhere. Material is raw for secret keys, PKCS #8 for private ones, SubjectPublicKeyInfo for
// public ones, or an X.509 certificate.
type ImportKeyRequest struct {
	Class    string   `cbor:"1,keyasint"`
	Type     string   `cbor:"2,keyasint"`
	Material []byte   `cbor:"3,keyasint"`
	Key      NewKey   `cbor:"4,keyasint"`
	Lifetime Lifetime `cbor:"5,keyasint"`
}

// CopyKeyRequest adds a copy of a key. Attributes that Key does not set stay as they are. The copy's attributes cannot expose more than the
// original's, and cannot differ from them if the original is not modifiable.
type CopyKeyRequest struct {
	Reference uint64   `cbor:"1,keyasint"`
	Key       NewKey   `cbor:"2,keyasint"`
	Lifetime  Lifetime `cbor:"3,keyasint"`
}

// DeriveKeyRequest adds a secret key from the x coordinate of the point that two elliptic keys share (ECDH), or from another secret key.
type DeriveKeyRequest struct {
	Reference uint64 `cbor:"1,keyasint"` // the private key
	Public    []byte `cbor:"2,keyasint"` // SubjectPublicKeyInfo of the other key
	// Hash is that of the key derivation function of ANSI X9.63, and Info its shared information. Without a hash, the key is the end of the
	// coordinate.
	Hash     Mechanism `cbor:"3,keyasint"`
	Info     []byte    `cbor:"4,keyasint"`
	Type     string    `cbor:"5,keyasint"`
	Length   int       `cbor:"6,keyasint"` // bytes
	Key      NewKey    `cbor:"7,keyasint"`
	Lifetime Lifetime  `cbor:"8,keyasint"`
	// Counter is set if Reference is a secret key. Info is then the fixed input data, which follows the counter.
	Counter *CounterMode `cbor:"9,keyasint,omitempty"`
}

// CounterMode has the parameters of the key derivation function of NIST SP 800-108.
type CounterMode struct {
	PRF  Mechanism `cbor:"1,keyasint"` // HMAC or AES-CMAC
	Bits int       `cbor:"2,keyasint"` // of the counter: 16 or 32
}

// Addition is a request that adds keys. The reply is a KeysReply.
type Addition interface{ Op() Op }

// Op implements Addition.
func (*GeneratePairRequest) Op() Op { return OpGeneratePair }

// Op implements Addition.
func (*GenerateSecretRequest) Op() Op { return OpGenerateSecret }

// Op implements Addition.
func (*ImportKeyRequest) Op() Op { return OpImportKey }

// Op implements Addition.
func (*UnwrapKeyRequest) Op() Op { return OpUnwrapKey }

// Op implements Addition.
func (*CopyKeyRequest) Op() Op { return OpCopyKey }

// Op implements Addition.
func (*DeriveKeyRequest) Op() Op { return OpDeriveKey }

// KeysReply describes new keys.
type KeysReply struct {
	Keys []Key `cbor:"1,keyasint"`
}

// ChangeKeyRequest changes attributes of a key. Members that are nil stay as they are. Admins can only set "trusted".
type ChangeKeyRequest struct {
	Reference uint64          `cbor:"1,keyasint"`
	Set       map[string]bool `cbor:"2,keyasint"`
	Label     *string         `cbor:"3,keyasint"`
	ID        *[]byte         `cbor:"4,keyasint"`
	Extras    Extras          `cbor:"5,keyasint,omitempty"`
	Approval  *Approval       `cbor:"6,keyasint,omitempty"`
}

// ShareKeyRequest lets another crypto user use a key of the user that is logged in, or ends that.
type ShareKeyRequest struct {
	Reference uint64    `cbor:"1,keyasint"`
	User      string    `cbor:"2,keyasint"`
	Shared    bool      `cbor:"3,keyasint"`
	Approval  *Approval `cbor:"4,keyasint,omitempty"`
}

// Wrapping is how a key is wrapped.
type Wrapping struct {
	With      uint64    `cbor:"1,keyasint"` // the reference of the wrapping key
	Mechanism Mechanism `cbor:"2,keyasint"`
	AAD       []byte    `cbor:"3,keyasint"` // of AES-GCM
	Tag       int       `cbor:"4,keyasint"` // bytes of AES-GCM's tag; 0 means 16
	// Approval is for a wrapping key with a quorum.
	Approval *Approval `cbor:"5,keyasint,omitempty"`
}

// WrapKeyRequest wraps a key. The reply is a CryptReply. With AES-GCM, the result begins with the IV.
type WrapKeyRequest struct {
	Reference uint64   `cbor:"1,keyasint"`
	Wrapping  Wrapping `cbor:"2,keyasint"`
	// Approval is for a wrapped key with a quorum.
	Approval *Approval `cbor:"3,keyasint,omitempty"`
}

// UnwrapKeyRequest adds the key that was wrapped.
type UnwrapKeyRequest struct {
	Wrapped  []byte   `cbor:"1,keyasint"`
	Wrapping Wrapping `cbor:"2,keyasint"`
	Class    string   `cbor:"3,keyasint"`
	Type     string   `cbor:"4,keyasint"`
	Key      NewKey   `cbor:"5,keyasint"`
	Lifetime Lifetime `cbor:"6,keyasint"`
}
