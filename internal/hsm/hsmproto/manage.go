package hsmproto

// Management operations, from the control plane to an HSM. Both sides authenticate with certificates of the provider root
// (TLS 1.3). The HSM presents its hardware certificate, whose common name is its IncarnationID.
const (
	OpStatus Op = iota + 32
	OpCertificates
	OpInitialize
	OpSetMembers
	OpTakeOver
	OpBackup
	OpAuditLog
	OpCreateShare
	OpDigest // see Conn.Digest
	_        // retired
	OpSetReadOnly
	OpManifest // see Conn.Manifest and Conn.BackupManifest
	OpRemains
)

// Member is one HSM in the control plane's record of a cluster. Package hosts stores it as JSON.
type Member struct {
	HsmID         string `cbor:"1,keyasint"`
	IncarnationID string `cbor:"2,keyasint" json:"Node"` // never reused: a replaced or recreated HSM gets a new one
	Address       string `cbor:"3,keyasint"`             // IP
	// Hardware is the DER hardware certificate under the provider root. Peers with any other certificate are refused.
	// Secrets for a new member are sealed to its key.
	Hardware []byte `cbor:"4,keyasint"`
}

// StatusReply is an HSM's own view of its state. Package hosts stores it as JSON.
type StatusReply struct {
	IncarnationID string `cbor:"1,keyasint" json:"Node"`
	// Joined is true once the HSM has recorded that it is a voter of Group and holds every write that was acknowledged
	// before it became one. The HSM may then be ACTIVE, and can take over its cluster. Joined stays true over a
	// restart, although clients get CodeUnavailable until the HSM has replayed its log, which takes a leader or a
	// takeover.
	Joined      bool `cbor:"2,keyasint"`
	Initialized bool `cbor:"3,keyasint"` // has a cluster certificate
	Activated   bool `cbor:"4,keyasint"` // has an admin, and has replayed its log
	// Epoch is the version of the newest membership that the HSM has received.
	Epoch uint64 `cbor:"5,keyasint"`
	// Leader is the leader's IncarnationID as far as this HSM knows. It is empty without a leader, and in a group that a
	// takeover left behind.
	Leader string `cbor:"6,keyasint"`
	// Voters are the incarnations that elect the leader, according to the newest configuration in this HSM's log. The cluster
	// may not have agreed on that configuration yet.
	Voters []string `cbor:"7,keyasint"`
	// LastIndex orders the survivors of a lost majority: the HSM with the highest one takes over.
	LastIndex uint64 `cbor:"8,keyasint"`
	Keys      int    `cbor:"9,keyasint"`
	Sessions  int    `cbor:"10,keyasint"`
	// WrongPasswords counts the wrong passwords in a row by user, on the HSM that had the most. Users without any are missing.
	WrongPasswords map[string]int `cbor:"15,keyasint,omitempty"`
	// Progress is zero until the HSM has joined a group.
	Progress Progress `cbor:"14,keyasint"`
	// Release is no longer set.
	Release int `cbor:"16,keyasint,omitempty" json:"-"`
}

// Progress is how much data an HSM has on its disk.
type Progress struct {
	Group   uint64 `cbor:"1,keyasint" json:"group"`
	Applied uint64 `cbor:"2,keyasint" json:"applied"` // index of the newest log entry of the group that was applied
	// Audit is the sequence number of the next audit record; zero if the HSM is busy writing.
	Audit uint64 `cbor:"3,keyasint" json:"audit"`
}

// Before reports whether p's replicated data is older than q's.
func (p Progress) Before(q Progress) bool {
	return p.Group < q.Group || p.Group == q.Group && p.Applied < q.Applied
}

// CertificatesReply holds the PEM certificates of a first HSM that has not been initialized.
type CertificatesReply struct {
	ClusterCSR     string `cbor:"1,keyasint"`
	HsmCertificate string `cbor:"2,keyasint"` // for the partition key, signed by the hardware key
}

// InitializeRequest gives the cluster its certificate (PEM). The control plane has verified both certificates. The HSM
// checks that the cluster certificate is for its partition key.
type InitializeRequest struct {
	ClusterCertificate string `cbor:"1,keyasint"`
	TrustAnchor        string `cbor:"2,keyasint"`
}

// SetMembersRequest sets the cluster's membership. An HSM accepts it if Epoch is not below its own and Members include
// the HSM itself. It replies at once. The replication group then adds and removes members, and Status shows the
// progress. HSMs that are not in Members are fenced: PeerPort rejects their certificates, and their sessions end.
type SetMembersRequest struct {
	Epoch   uint64   `cbor:"1,keyasint"`
	Members []Member `cbor:"2,keyasint"`
	// Absent lists the ids of HSMs that belong to the cluster but were fenced. They return as new incarnations and keep their
	// lock-outs.
	Absent []string `cbor:"3,keyasint,omitempty"`
	// MinGroup is the oldest replication group that may acknowledge writes. Older groups were left behind by a
	// takeover.
	MinGroup uint64 `cbor:"5,keyasint,omitempty"`
}

// TakeOverRequest makes one survivor continue alone after the majority was lost for good. It keeps all its data and
// adds the other Members anew. The control plane records the membership first and sends this request to one HSM only.
type TakeOverRequest = SetMembersRequest

// SetReadOnlyRequest makes an HSM refuse its clients' changes of users and token keys with CodeReadOnly, or accept them again. The HSM replies
// when the changes that it has begun have ended. Logins, session keys and cryptography are not affected.
type SetReadOnlyRequest struct {
	ReadOnly bool `cbor:"1,keyasint"`
}

// RemainsRequest asks for the Remains of an HSM. With Purge, the HSM first tries to remove them.
type RemainsRequest struct {
	Purge bool `cbor:"1,keyasint"`
}

// Remains describes the files of an HSM that may have keys which it deleted before the request. Package hosts sends it as JSON.
type Remains struct {
	// Pending is set if the log or a snapshot may have such keys. The HSM removes them by itself.
	Pending bool `cbor:"1,keyasint"`
	// Failure is the error of the last attempt to remove them, or empty.
	Failure string `cbor:"2,keyasint"`
	// Kept are logs that were set aside after an accepted loss, relative to the HSM's directory. They stay, because they may have the last
	// copies of other keys.
	Kept []string `cbor:"3,keyasint"`
}

// BackupChunk is the maximum size of the Data of a BackupReply, MaxBackup that of a whole backup, in bytes.
const (
	BackupChunk = 256 << 10
	MaxBackup   = 64 << 20
)

// CreateShareReply holds a new manufacturer's share of the key that seals backups. It is sealed: the control plane stores it
// for all HSMs of the installation, and only they open it.
type CreateShareReply struct {
	Share []byte `cbor:"1,keyasint"`
}

// BackupRequest reads a backup of the cluster piece by piece. Offset 0 makes a new backup, consistent as of that
// moment. The HSM keeps it for this connection until its last byte was read or another backup is begun. An HSM that has
// not replayed its log replies with CodeUnavailable.
type BackupRequest struct {
	Offset int `cbor:"1,keyasint"`
	// Share is the manufacturer's share of the key that seals the backup. Only Offset 0 needs it.
	Share []byte `cbor:"2,keyasint,omitempty"`
}

// BackupReply holds the piece at the requested offset and the size of the whole backup. The backup is sealed: only HSMs
// of this installation can open it.
type BackupReply struct {
	Data []byte `cbor:"1,keyasint"`
	Size int    `cbor:"2,keyasint"`
}
