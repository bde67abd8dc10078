// Package xks is the protocol between a KMS and the proxy of an external key store: AWS's External Key Store Proxy API
// Specification 1.0.3. All calls are POST requests with JSON, signed with Signature Version 4.
package xks

import (
	"crypto/sha256"
	"regexp"
	"slices"
)

// Names in requests.
const (
	SigningName = "kms-xks-proxy" // the service in a signature's scope
	PathSuffix  = "/kms/xks/v1"   // ends the path of a store
	AESGCM      = "AES_GCM"       // the only encryption algorithm
	SHA256      = "SHA_256"       // the only algorithm of integrity values
)

// Sizes in bytes.
const (
	MaxBody     = 64 << 10 // of a request or an answer
	MaxData     = 4300     // of a plaintext or a ciphertext
	MaxAAD      = 8192
	MaxMetadata = 20
	TagSize     = 16
)

// Call is one of the four operations of a proxy.
type Call string

// The operations.
const (
	GetHealthStatus Call = "GetHealthStatus"
	GetKeyMetadata  Call = "GetKeyMetadata"
	Encrypt         Call = "Encrypt"
	Decrypt         Call = "Decrypt"
)

// Path returns what follows the store's path in the URI of the call. GetHealthStatus ignores keyID.
func (c Call) Path(keyID string) string {
	switch c {
	case GetKeyMetadata:
		return "/keys/" + keyID + "/metadata"
	case Encrypt:
		return "/keys/" + keyID + "/encrypt"
	case Decrypt:
		return "/keys/" + keyID + "/decrypt"
	}
	return "/health"
}

var keyIDPattern = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// ValidKeyID reports whether id can name an external key.
func ValidKeyID(id string) bool { return len(id) <= 128 && keyIDPattern.MatchString(id) }

// RequestMetadata tells the proxy why the KMS calls, and for whom.
type RequestMetadata struct {
	Operation    string `json:"kmsOperation"`
	RequestID    string `json:"kmsRequestId"`
	PrincipalARN string `json:"awsPrincipalArn,omitempty"` // in all calls but GetHealthStatus
	KeyARN       string `json:"kmsKeyArn,omitempty"`       // in Encrypt and Decrypt
	SourceVPC    string `json:"awsSourceVpc,omitempty"`
	SourceVPCE   string `json:"awsSourceVpce,omitempty"`
	ViaService   string `json:"kmsViaService,omitempty"`
}

// Request is the body of GetHealthStatus and of GetKeyMetadata.
type Request struct {
	Metadata RequestMetadata `json:"requestMetadata"`
}

// Health is the answer to GetHealthStatus.
type Health struct {
	FleetSize   int          `json:"xksProxyFleetSize"`
	ProxyVendor string       `json:"xksProxyVendor"`
	ProxyModel  string       `json:"xksProxyModel"`
	Vendor      string       `json:"ekmVendor"`
	Managers    []KeyManager `json:"ekmFleetDetails"` // 1 to MaxKeyManagers
}

// KeyManager is an HSM behind a proxy.
type KeyManager struct {
	ID     string `json:"id"`
	Model  string `json:"model"`
	Status string `json:"healthStatus"`
}

// MaxKeyManagers is the most that Health may list.
const MaxKeyManagers = 10

// Values of KeyManager.Status.
const (
	Active      = "ACTIVE"
	Degraded    = "DEGRADED"
	Unavailable = "UNAVAILABLE"
)

// Usable reports whether a key manager is active or degraded.
func (h Health) Usable() bool {
	return slices.ContainsFunc(h.Managers, func(m KeyManager) bool { return m.Status == Active || m.Status == Degraded })
}

// KeyMetadata is the answer to GetKeyMetadata.
type KeyMetadata struct {
	Spec   string   `json:"keySpec"`
	Usage  []string `json:"keyUsage"`
	Status string   `json:"keyStatus"`
}

// Values in KeyMetadata. Spec and Usage may have others.
const (
	AES256       = "AES_256"
	UsageEncrypt = "ENCRYPT"
	UsageDecrypt = "DECRYPT"
	Enabled      = "ENABLED"
	Disabled     = "DISABLED"
)

// EncryptRequest is the body of Encrypt. Its plaintext is already a ciphertext of the KMS.
type EncryptRequest struct {
	Metadata           RequestMetadata `json:"requestMetadata"`
	Plaintext          []byte          `json:"plaintext"`
	Algorithm          string          `json:"encryptionAlgorithm"`
	AAD                []byte          `json:"additionalAuthenticatedData,omitempty"`
	IntegrityAlgorithm string          `json:"ciphertextDataIntegrityValueAlgorithm,omitempty"`
}

// Ciphertext is what Encrypt returns and Decrypt needs.
type Ciphertext struct {
	Data     []byte `json:"ciphertext"`           // as long as the plaintext
	IV       []byte `json:"initializationVector"` // 12 or 16 bytes
	Tag      []byte `json:"authenticationTag"`
	Metadata []byte `json:"ciphertextMetadata,omitempty"` // only the proxy understands it
}

// WellFormed reports whether IV, tag and metadata have lengths that the protocol allows.
func (c Ciphertext) WellFormed() bool {
	return (len(c.IV) == 12 || len(c.IV) == 16) && len(c.Tag) == TagSize && len(c.Metadata) <= MaxMetadata
}

// IntegrityValue returns the hash by which a proxy promises that it has decrypted c once.
func (c Ciphertext) IntegrityValue(aad []byte) []byte {
	h := sha256.New()
	for _, part := range [][]byte{aad, c.Metadata, c.IV, c.Data, c.Tag} {
		h.Write(part)
	}
	return h.Sum(nil)
}

// EncryptResponse is the answer to Encrypt.
type EncryptResponse struct {
	Ciphertext
	Integrity []byte `json:"ciphertextDataIntegrityValue,omitempty"`
}

// DecryptRequest is the body of Decrypt.
type DecryptRequest struct {
	Metadata RequestMetadata `json:"requestMetadata"`
	Ciphertext
	Algorithm string `json:"encryptionAlgorithm"`
	AAD       []byte `json:"additionalAuthenticatedData,omitempty"`
}

// DecryptResponse is the answer to Decrypt.
type DecryptResponse struct {
	Plaintext []byte `json:"plaintext"`
}
