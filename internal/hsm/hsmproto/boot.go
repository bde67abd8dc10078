package hsmproto

import "crypto/x509"

// The supervisor starts an HSM as `keyward hsm`. They exchange lines of JSON. The supervisor first sends a BootConfig to
// standard input. Then
//
//   - a new HSM writes a BootHello with HardwareKey, reads BootCertificates and writes a BootHello with Ready;
//   - an existing HSM writes a BootHello with Ready.
//
// An HSM that replays a long log writes a BootHello with Reads now and then, because the supervisor kills an HSM that
// makes no progress.
//
// If the HSM cannot start, it writes a BootHello with Error and exits with status 1. Its ports are open before it writes
// Ready. It shuts down in order on SIGTERM, and at the end of its standard input, which means that the supervisor died.
// Standard error is its log.

// BootConfig is the configuration of an HSM process.
type BootConfig struct {
	HsmID     string `json:"hsmId"`
	ClusterID string `json:"clusterId"`
	// IncarnationID is the HSM's name among its peers. Every incarnation of the HSM gets a new one (Member.IncarnationID).
	IncarnationID string `json:"node"`
	Address       string `json:"address"` // IP of its network interface
	// Listen maps ports of the network interface to the addresses of this machine on which the HSM should listen. If an
	// address cannot be used, the HSM chooses another one. A missing port means the port of Address.
	Listen map[int]string `json:"listen,omitempty"`
	// AddressBook is the file in which HSMs find their peers (package addressbook). If it is empty, peers listen on the
	// addresses of their network interfaces.
	AddressBook string `json:"addressBook,omitempty"`
	// Supervisor is the supervisor's name for Protocol.
	Supervisor string `json:"supervisor,omitempty"`
	Dir        string `json:"dir"`     // directory for the HSM's data, used by no other process
	HsmType    string `json:"hsmType"` // "hsm2m.medium"
	Mode       string `json:"mode"`    // "FIPS" or "NON_FIPS"
	// PlatformSecret, 32 bytes, is the supervisor's share of the key that seals the HSM's files.
	PlatformSecret []byte `json:"platformSecret"`
	// ProviderShare, 32 bytes, is the installation's share of the key that seals backups, the same for all its HSMs.
	ProviderShare []byte `json:"providerShare,omitempty"`
	// ManufacturerShares has the manufacturer's shares of keys that seal backups, one after the other, as CreateShareReply returned them.
	// Only CreateRestore needs them.
	ManufacturerShares []byte `json:"manufacturerShares,omitempty"`
	// ProviderRoot and ManufacturerRoot are the DER root certificates of hardware certificates. Peers and the control
	// plane authenticate with certificates issued under ProviderRoot.
	ProviderRoot     []byte `json:"providerRoot"`
	ManufacturerRoot []byte `json:"manufacturerRoot"`
	// ControlPlane is the only DER certificate that ManagementPort accepts. PeerKey is a P-256 key in PKCS #8, which the HSM proves to its peers.
	// The supervisor creates both keys at its start and never stores them, so no copy of the installation has them.
	ControlPlane []byte `json:"controlPlane,omitempty"`
	PeerKey      []byte `json:"peerKey,omitempty"`
	// ClientKey is the fingerprint of the key with which the supervisor connects to ClientPort (addressbook.Book.ClientKey).
	ClientKey string `json:"clientKey,omitempty"`
	// Create selects how to create an HSM that has no directory yet. If it is empty, such an HSM does not start.
	Create Create `json:"create,omitempty"`
	// Backup is the path of the file with the backup that CreateRestore reads.
	Backup string `json:"backup,omitempty"`
	// Progress is how far the control plane has seen this incarnation of the HSM get; zero if unknown.
	Progress Progress `json:"progress,omitzero"`
	// AcceptLoss lets the HSM start although it has lost data that it had acknowledged.
	AcceptLoss bool `json:"acceptLoss,omitempty"`
	// ReadOnly starts the HSM as after a SetReadOnlyRequest.
	ReadOnly bool `json:"readOnly,omitempty"`
	// Inspect makes the process read Backup or Dir and exit.
	Inspect *Inspection `json:"inspect,omitempty"`
}

// Create selects how a new HSM starts.
type Create string

const (
	// CreateFirst creates the first HSM of a new cluster, with a partition key and the users admin and app_user.
	CreateFirst Create = "first"
	// CreateJoin creates an HSM that waits until the members of its cluster add it.
	CreateJoin Create = "join"
	// CreateRestore creates the first HSM of a cluster from a backup, with the backup's users, keys and certificate.
	CreateRestore Create = "restore"
)

// BootCertificates are two DER certificates for HardwareKey, one under each root. Their common name is IncarnationID. The
// hardware key also certifies the partition key of a first HSM, so both certificates need Basic Constraints CA, the key
// usages certSign and digitalSignature, and the subject key id that crypto/x509 derives by default.
type BootCertificates struct {
	Provider     []byte `json:"provider"`
	Manufacturer []byte `json:"manufacturer"`
}

// BootHello is a status message from an HSM process to its supervisor.
type BootHello struct {
	HardwareKey []byte `json:"hardwareKey,omitempty"` // DER SubjectPublicKeyInfo
	Ready       bool   `json:"ready,omitempty"`
	// Listens is set with Ready. It maps the ports of the network interface to the addresses on which the HSM listens.
	Listens map[int]string `json:"listens,omitempty"`
	// PeerKey is set with Ready. It is the fingerprint of BootConfig.PeerKey, for the address book.
	PeerKey string `json:"peerKey,omitempty"`
	// AuditLost is set with Ready if records of the HSM's audit log are missing.
	AuditLost bool `json:"auditLost,omitempty"`
	// Inspected is set with Ready after an Inspection.
	Inspected *Inspected `json:"inspected,omitempty"`
	// Reads is the number of entries read from the replicated log so far.
	Reads uint64 `json:"reads,omitempty"`
	Error string `json:"error,omitempty"`
	// BadBackup is set with Error if the backup itself is unusable, so that another attempt would fail too.
	BadBackup bool `json:"badBackup,omitempty"`
	// Loss is set with Error if the HSM has lost data that it had acknowledged.
	Loss bool `json:"loss,omitempty"`
	// Replaced is set with Error if the directory has another incarnation, or none.
	Replaced bool `json:"replaced,omitempty"`
}

// Protocol returns the ALPN protocol of ClientPort and ManagementPort. A connection that names it succeeds only if the HSM
// was started by this supervisor. Certificates do not ensure that: the HSMs of a copied installation have the same ones, and
// may get a port that an HSM of the original had. Clients that name no protocol can connect to any HSM.
func Protocol(supervisor string) string { return "keyward-hsm/" + supervisor }

// ControlPlaneName is the common name of the client certificate that ManagementPort accepts. The certificate has the
// extended key usage clientAuth, and the provider root itself issues it: hardware keys can issue certificates too, but
// not this one.
const ControlPlaneName = "keyward control plane"

// HardwareName returns the common name of an HSM's hardware certificate, which is its IncarnationID. Hardware certificates carry
// serverAuth and clientAuth, because the same key serves ManagementPort and both directions of PeerPort.
func HardwareName(cert *x509.Certificate) string { return cert.Subject.CommonName }
