package cloudhsm

import (
	"context"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/hsm/hsmproto"
)

// Cluster is the record of a cluster with its HSMs. Readers get their own copy. The JSON names are the stored form.
type Cluster struct {
	Scope arn.Scope `json:"-"`
	ID    string    `json:"-"` // "cluster-…"
	// Version is incremented by every Update, which fails if the stored version differs.
	Version int64     `json:"-"`
	Created time.Time `json:"-"`

	State        types.ClusterState `json:"state"`
	StateMessage string             `json:"stateMessage,omitempty"`
	// Expires is when the record of a DELETED cluster is removed.
	Expires time.Time `json:"expires,omitzero"`

	HsmType       string            `json:"hsmType"`
	Mode          types.ClusterMode `json:"mode"`
	RetentionDays string            `json:"retentionDays"` // AWS writes this number as a string
	VpcID         string            `json:"vpcId"`
	// SubnetMapping maps Availability Zones to subnets. It is never updated, so subnets may have been deleted.
	SubnetMapping map[string]string `json:"subnetMapping"`
	SecurityGroup string            `json:"securityGroup"`
	Tags          []types.Tag       `json:"tags,omitempty"`

	// PEM. The first four are set while the cluster is UNINITIALIZED and has an HSM.
	ClusterCSR           string `json:"clusterCsr,omitempty"`
	HsmCertificate       string `json:"hsmCertificate,omitempty"`
	ProviderHardware     string `json:"providerHardware,omitempty"`
	ManufacturerHardware string `json:"manufacturerHardware,omitempty"`
	// ClusterCertificate is set from INITIALIZE_IN_PROGRESS on. Clusters created from each other's backups share it;
	// unrelated clusters never do.
	ClusterCertificate string `json:"clusterCertificate,omitempty"`
	// TrustAnchor is the customer's CA from InitializeCluster. No API returns it.
	TrustAnchor string `json:"trustAnchor,omitempty"`

	// Generation counts the starts from a backup, each of which begins a new log. The names of its HSMs' incarnations contain it.
	Generation uint64 `json:"generation,omitempty"`
	// Epoch is the version of the membership. The members are the HSMs with Member set.
	Epoch uint64 `json:"epoch"`
	// TakeOver is the incarnation that continues alone in this Epoch, because the cluster cannot elect a leader. It is empty
	// without a takeover.
	TakeOver string `json:"takeOver,omitempty"`
	// MinGroup is the Epoch of the newest takeover. HSMs in older replication groups must not acknowledge writes.
	MinGroup uint64 `json:"minGroup,omitempty"`

	// Leaderless is true if HSMs answer but have had no leader for longer than an election and a takeover need. Open
	// sessions can still encrypt and decrypt, but users and keys cannot be changed.
	Leaderless bool `json:"leaderless,omitempty"`

	// SourceBackupID is the backup that the cluster was created from, if any.
	SourceBackupID string `json:"sourceBackupId,omitempty"`
	// BackupDue is true if there was a change that needs a new backup, however recent the last one is.
	BackupDue bool `json:"backupDue,omitempty"`
	// Backup is the id of the backup that is being made, if any.
	Backup string `json:"backup,omitempty"`
	// LastBackup is when the newest backup was started. Checkpoints and interim backups do not count.
	LastBackup time.Time `json:"lastBackup,omitzero"`

	Hsms []Hsm `json:"hsms,omitempty"`
}

// ARN returns the cluster's ARN.
func (c *Cluster) ARN() string { return c.Scope.Cluster(c.ID) }

// Serving reports whether the cluster is activated and not deleted. An ACTIVE cluster is UPDATE_IN_PROGRESS while HSMs
// are added or removed, and DEGRADED while none is healthy.
func (c *Cluster) Serving() bool { return slices.Contains(serving, c.State) }

// ActiveHsms returns the HSMs in state ACTIVE.
func (c *Cluster) ActiveHsms() []Hsm {
	var active []Hsm
	for _, h := range c.Hsms {
		if h.State == types.HsmStateActive {
			active = append(active, h)
		}
	}
	return active
}

// Backup is the record of a backup.
type Backup struct {
	Scope arn.Scope `json:"-"`
	ID    string    `json:"-"` // "backup-…"
	// Version is incremented by every Update, which fails if the stored version differs.
	Version int64 `json:"-"`
	// Created is when the backup was made. A copy has its source's time.
	Created time.Time `json:"-"`
	// Serial orders the backups of a cluster, because clocks can be wrong. It is zero in copies, and if an earlier release has made the backup.
	Serial int64 `json:"-"`
	Kind   Kind  `json:"-"`

	State types.BackupState `json:"state"`
	// ClusterID is the cluster that was backed up. It is empty for a copy from another Region.
	ClusterID string            `json:"clusterId,omitempty"`
	HsmType   string            `json:"hsmType"`
	Mode      types.ClusterMode `json:"mode"`
	// ClusterCertificate and TrustAnchor (PEM) are the cluster's. A cluster created from the backup gets them too.
	ClusterCertificate string `json:"clusterCertificate"`
	TrustAnchor        string `json:"trustAnchor"`
	// NeverExpires exempts the backup from the retention policy.
	NeverExpires bool `json:"neverExpires,omitempty"`
	// Interim marks a backup that was made for a backup file and that nobody has used through the CloudHSM API. It ends as soon as the next
	// backup has all its contents.
	Interim bool `json:"interim,omitempty"`
	// Reused is when the backup last stood in for a new one, because the cluster had not changed.
	Reused time.Time `json:"reused,omitzero"`
	// Removal is when a PENDING_DELETION backup is deleted, or when the record of a DELETED one is removed.
	Removal time.Time   `json:"removal,omitzero"`
	Tags    []types.Tag `json:"tags,omitempty"`
	// Policy is the resource policy, as JSON. It shares the backup with other accounts.
	Policy string `json:"policy,omitempty"`
	// Bound maps the ARNs of users, roles and sessions in Policy to their unique IDs.
	Bound map[string]string `json:"bound,omitempty"`
	// Content is set once the backup is READY.
	Content Content `json:"content,omitzero"`

	// Copied, SourceRegion, SourceBackup and SourceCluster are set in copies only.
	Copied        time.Time `json:"copied,omitzero"`
	SourceRegion  string    `json:"sourceRegion,omitempty"`
	SourceBackup  string    `json:"sourceBackup,omitempty"`
	SourceCluster string    `json:"sourceCluster,omitempty"`
}

// ARN returns the backup's ARN.
func (b *Backup) ARN() string { return b.Scope.Backup(b.ID) }

// Content describes a backup's sealed contents.
type Content struct {
	Size   int64  `json:"size"`
	SHA256 []byte `json:"sha256"`
}

// Hsm is one HSM of a cluster.
type Hsm struct {
	ID           string         `json:"id"` // "hsm-…"
	Zone         string         `json:"zone"`
	SubnetID     string         `json:"subnetId"`
	EniID        string         `json:"eniId"`
	EniIP        string         `json:"eniIp"`
	State        types.HsmState `json:"state"`
	StateMessage string         `json:"stateMessage,omitempty"`

	// Incarnation is the HSM's current incarnation. Its IncarnationID is empty until the HSM has been created.
	Incarnation
	// Member is true while the HSM belongs to the recorded membership.
	Member bool `json:"member,omitempty"`
	// InStep is true if the HSM holds every acknowledged write: it has joined the group, and since then no write is
	// acknowledged without it. Only such an HSM may continue a cluster alone.
	InStep bool `json:"inStep,omitempty"`
}

// Incarnation identifies the contents of an HSM's directory.
type Incarnation struct {
	// IncarnationID is the HSM's name among its peers. It is never reused.
	IncarnationID string `json:"node,omitempty"`
	// Hardware is the DER hardware certificate under the provider root.
	Hardware []byte `json:"hardware,omitempty"`
}

// Store stores clusters and backups. Reads see every acknowledged change. Missing records return fault.ErrNotFound.
// If records are corrupted, lists return the intact ones together with a *fault.IntegrityError.
type Store interface {
	Cluster(ctx context.Context, scope arn.Scope, id string) (*Cluster, error)
	// Clusters returns the clusters of a scope, oldest first.
	Clusters(ctx context.Context, scope arn.Scope) ([]*Cluster, error)
	// AllClusters returns the clusters of all scopes, for background work.
	AllClusters(ctx context.Context) ([]*Cluster, error)
	Backup(ctx context.Context, scope arn.Scope, id string) (*Backup, error)
	// Backups returns the backups of a scope, oldest first.
	Backups(ctx context.Context, scope arn.Scope) ([]*Backup, error)
	// AllBackups returns the backups of all scopes, for background work.
	AllBackups(ctx context.Context) ([]*Backup, error)
	// UnverifiedBackup returns those fields of a corrupted backup that can still be decoded.
	UnverifiedBackup(ctx context.Context, id string) (*Backup, error)
	// BackupPart returns a part of a backup's contents. The first one has number 0.
	BackupPart(ctx context.Context, id string, number int) ([]byte, error)
	// Manifest returns the sealed manifest of a backup.
	Manifest(ctx context.Context, id string) ([]byte, error)
	// KmsKeys returns the KMS keys of all custom key stores, oldest first. With an integrity
	// error, the list may contain wrong entries, and is only fit for messages.
	KmsKeys(ctx context.Context) ([]KmsKey, error)
	// Change runs fn in one transaction and keeps the call's event in it; background work has none and passes nil. When Change
	// returns nil, all of it is durable, else nothing is. It may run fn several times: earlier runs are rolled back, and what
	// they added to the event is removed.
	Change(ctx context.Context, event *audit.Event, fn func(Tx) error) error
}

// Tx is the transaction of a Change. Its reads see its writes.
type Tx interface {
	Cluster(scope arn.Scope, id string) (*Cluster, error)
	Clusters(scope arn.Scope) ([]*Cluster, error)
	AllClusters() ([]*Cluster, error)
	// Insert adds a cluster. It returns fault.ErrExists if the id is taken.
	Insert(*Cluster) error
	// Update replaces the cluster and increments c.Version. It returns fault.ErrConflict if the stored Version differs.
	Update(c *Cluster) error
	// Delete removes a cluster. It returns fault.ErrConflict if the stored Version differs.
	Delete(*Cluster) error
	// HoldsDeletions reports whether an account is closed, or was reopened recently.
	HoldsDeletions(account string, now time.Time) (bool, error)
	// PendingRebuilds and SetPendingRebuilds hold the network interface IDs of DeferRebuild.
	PendingRebuilds() ([]string, error)
	SetPendingRebuilds(enis []string) error

	// The methods for backups work like those for clusters.
	Backup(scope arn.Scope, id string) (*Backup, error)
	Backups(scope arn.Scope) ([]*Backup, error)
	InsertBackup(*Backup) error
	UpdateBackup(*Backup) error
	DeleteBackup(*Backup) error
	// PutManifest stores the sealed manifest of a backup, or replaces it. DeleteBackup deletes it.
	PutManifest(id string, sealed []byte) error
	// PutBackupPart stores a part of a backup's contents, or replaces it.
	PutBackupPart(id string, number int, data []byte) error
	// DeleteLastBackupPart deletes the part with the highest number. It returns fault.ErrNotFound if the backup has no contents.
	DeleteLastBackupPart(id string) error
}

// Network manages the VPC resources of clusters. Missing resources return fault.ErrNotFound. Other refusals are faults
// whose message may be shown to the caller.
type Network interface {
	// Subnet returns the VPC and the Availability Zone of a subnet.
	Subnet(ctx context.Context, scope arn.Scope, id string) (vpcID, zone string, err error)
	// FreeAddresses returns the number of free addresses of a subnet.
	FreeAddresses(ctx context.Context, scope arn.Scope, subnetID string) (int, error)
	// CreateClusterGroup creates a security group that allows only TCP 2223–2225 from and to itself. If the group
	// exists, it is not changed.
	CreateClusterGroup(ctx context.Context, scope arn.Scope, vpcID, groupID, name, description string) error
	// DeleteGroup deletes a security group. If the group is still in use, it is deleted with its last user. A missing
	// group is no error.
	DeleteGroup(ctx context.Context, scope arn.Scope, groupID string) error
	// ClusterGroupIntact reports whether the group still has both rules.
	ClusterGroupIntact(ctx context.Context, scope arn.Scope, groupID string) (bool, error)
	// AllocateInterface creates a requester-managed network interface. With an empty address, the network chooses one.
	AllocateInterface(ctx context.Context, scope arn.Scope, subnetID, groupID, address, requester, description string) (eniID, ip string, err error)
	// ReleaseInterface deletes a network interface. A missing interface is no error.
	ReleaseInterface(ctx context.Context, scope arn.Scope, eniID string) error
	// ManagedInterfaces returns the interfaces of a requester in all scopes, by id.
	ManagedInterfaces(ctx context.Context, requester string) (map[string]arn.Scope, error)
}

// HsmSpec describes an HSM that a Fleet runs.
type HsmSpec struct {
	HsmID         string
	ClusterID     string
	IncarnationID string `json:"Node"` // the name in stored requests of package hosts
	VpcID         string
	Zone          string
	Address       string // IP of its network interface in the VPC
	HsmType       string
	Mode          string
}

// Hardware holds the DER certificates of an HSM's hardware key.
type Hardware struct {
	Provider, Manufacturer []byte
}

// Health is the state of an HSM as the Fleet sees it.
type Health struct {
	// Live is true while the HSM answers.
	Live bool
	// Since is when Live last changed, in real time, not by the service's clock.
	Since time.Time
	// LeaderSeen is when the HSM last reported a leader, in real time.
	LeaderSeen time.Time
	// FolderGone is true if the HSM's directory is gone. The HSM will never answer again.
	FolderGone bool
	// DataLost is true while the HSM does not start because it has lost data that it had acknowledged.
	DataLost bool
	// Replaced is true if the HSM's directory has another incarnation, or none. That happens after a restore of the database.
	Replaced bool `json:",omitempty"`
	// Reached is the progress that the incarnation has last reported. It is set with FolderGone and Replaced.
	Reached hsmproto.Progress `json:",omitzero"`
	// Unread is true until its machine has deposited the HSM's directories. It does that only if they are no member's.
	Unread bool `json:",omitempty"`
	// Unseen is true in the first moments after this node or the HSM's host has started. The HSM may
	// well be running.
	Unseen bool `json:"-"`
	// Forgotten is true if the HSM has no machine.
	Forgotten bool `json:"-"`
	// PlaceCorrupted is true if the HSM's host is unknown because of a corrupted record. The HSM
	// may well be running.
	PlaceCorrupted bool `json:"-"`
	// Problem is the reason why the HSM is not live, for people.
	Problem string
	// StartError is the error of the last attempt to create or start the HSM, if several in a row have failed.
	StartError string `json:",omitempty"`
	// MachineFault describes a fault of the HSM's machine. Unreachable is true if the machine can run HSMs, but connections fail.
	MachineFault string `json:"-"`
	Unreachable  bool   `json:"-"`
	// Reach is zero unless the HSM is live, and runs on the machine of a node.
	Reach Reach `json:"-"`
	// Status is the HSM's latest report. It is valid only while Live is true.
	Status hsmproto.StatusReply
}

// Reach describes which other machines fail to connect to an HSM. Only machines that reach the database count.
type Reach struct {
	Machine   string   // the ID of the HSM's own machine
	MissedBy  []string // the IDs of the machines that cannot connect to its port for peers
	NoClients bool     // no other machine can connect to its port for clients
}

// Fleet runs HSMs and forwards requests of the control plane to them. After a crash, all methods may be called again
// with the same arguments. Calls to an HSM that does not answer end with ctx or after a few seconds.
type Fleet interface {
	// Admit returns the reason, for the caller of CreateHsm, why an Availability Zone has no machine for HSMs, or nil.
	Admit(zone string) error
	// HasRoom reports whether a zone can run one more HSM than the clusters of all accounts have. It does not block.
	HasRoom(zone string, clusters []*Cluster) bool
	// Make creates and starts an HSM and supervises it like Run. It first retires the data of an earlier incarnation.
	// It returns when the HSM serves its ports, or *BadBackup if the backup cannot be restored. Only CreateRestore needs a backup.
	Make(ctx context.Context, spec HsmSpec, create hsmproto.Create, backup *Backup) (Hardware, error)
	// Run starts an existing HSM and restarts it whenever it ends. It does not start an HSM whose directory is gone.
	Run(spec HsmSpec)
	// Halt stops an HSM and its supervision if the HSM is still this incarnation. If it returns nil, no process of
	// that incarnation is running. The directory stays.
	Halt(ctx context.Context, hsmID, incarnation string) error
	// Discard stops the HSM and retires its directory. The Fleet keeps a retired directory until Deposit releases it.
	Discard(ctx context.Context, hsmID string) error
	// HasFolder reports whether the HSM's directory exists.
	HasFolder(hsmID string) bool

	Health(hsmID string) Health
	// Changed receives a value after a relevant change of any HSM's health.
	Changed() <-chan struct{}
	// Watching returns since when the Fleet has known the health of HSMs without an interruption, in real time.
	Watching() time.Time

	Certificates(ctx context.Context, hsmID string) (hsmproto.CertificatesReply, error)
	Initialize(ctx context.Context, hsmID string, r hsmproto.InitializeRequest) error
	SetMembers(ctx context.Context, hsmID string, r hsmproto.SetMembersRequest) error
	TakeOver(ctx context.Context, hsmID string, r hsmproto.TakeOverRequest) error
	// FollowClosing makes an HSM read-only if the installation is closed, and writable if it is open. Even after an error, an HSM that its
	// machine starts later follows.
	FollowClosing(ctx context.Context, hsmID string) error

	// Backup makes a backup on an HSM and stores the result as b's contents (StoreContents), with its manifest.
	Backup(ctx context.Context, hsmID string, b *Backup) (Content, error)
	// Digest returns the hsmproto.Manifest.Digest of a running HSM.
	Digest(ctx context.Context, hsmID string) (string, error)
	// Inspect computes and stores the manifest of a backup. It returns *BadBackup if the backup is damaged.
	Inspect(ctx context.Context, b *Backup) error
	// Manifest returns the manifest of a running HSM.
	Manifest(ctx context.Context, hsmID string) (*hsmproto.Manifest, error)
	// ExportKeys returns the records of keys in a backup, which it opens on an HSM's machine. It returns *BadBackup if the backup is damaged.
	ExportKeys(ctx context.Context, hsmID string, b *Backup, keys hsmproto.Export) ([][]byte, error)
}

// BadBackup is the reason why a backup can never be restored.
type BadBackup struct{ Reason string }

func (e *BadBackup) Error() string { return e.Reason }
