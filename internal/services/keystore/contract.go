package keystore

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/xks"
	"keyward/internal/base/arn"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/keystore/connection"
)

// Record is a stored custom key store. Values from a Store are copies that the caller may modify and pass to Update.
// Secrets in a record are sealed.
type Record struct {
	Scope arn.Scope
	ID    string // "cks-" and 17 lower-case hex digits
	// Version counts changes. Update and Delete fail if it is not the current one.
	Version int64
	Name    string // unique in its scope
	Created time.Time

	// Proxy is set for an external key store, which has no cluster. The type of a store never changes.
	Proxy *Proxy

	ClusterID string
	// ClusterCertificate (DER) never changes. Clusters with a common backup history have the same certificate.
	ClusterCertificate []byte
	TrustAnchor        string // as sent by the client: Terraform replaces a store that has another text

	State connection.State
	// ErrorCode is the reason of the last failed attempt. It is empty unless State is FAILED.
	ErrorCode types.ConnectionErrorCodeType
	// LastErrorCode keeps ErrorCode after a disconnect, until the store has another password or cluster, or connects.
	LastErrorCode types.ConnectionErrorCodeType
	// Attempt counts connects and disconnects. Background work for an earlier attempt must not change the record.
	Attempt int64

	// Password is the sealed password of kmsuser, or the sealed secret access key of the proxy (OpenCredential).
	Password []byte
	// PasswordVersion is the HSMs' version of Password (hsmclient.Credentials), or zero if it is unknown.
	PasswordVersion uint64
	// Candidate is the sealed new password of an unfinished rotation. It is stored before it is sent to the HSMs, so
	// either Password or Candidate is valid. It is empty if no rotation is unfinished.
	Candidate []byte
	// Guesses counts wrong passwords in repeated CreateCustomKeyStore requests.
	Guesses int
	// Client is the sealed client ID of the store's logins. After a restart it lets the HSMs replace the old login of
	// the same store.
	Client []byte
}

// logAttr identifies the key store in a log line.
func (r *Record) logAttr() slog.Attr {
	return slog.Group("", "keyStore", r.ID, r.Scope.LogAttr())
}

// Type returns the type of the store.
func (r *Record) Type() types.CustomKeyStoreType {
	if r.Proxy != nil {
		return types.CustomKeyStoreTypeExternalKeyStore
	}
	return types.CustomKeyStoreTypeAwsCloudhsm
}

// Proxy is the proxy of an external key store. Its connectivity is always PUBLIC_ENDPOINT.
type Proxy struct {
	Endpoint      string    `json:"endpoint"` // "https://" and a host
	Path          string    `json:"path"`
	AccessKeyID   string    `json:"accessKeyId"`
	CredentialSet time.Time `json:"credentialSet"`
}

// UnclaimedKey is a backing key that no KMS key uses yet. CreateKey stores this record before it generates the backing
// key. The transaction that inserts the KMS key deletes it (keys.Tx.InsertKey).
type UnclaimedKey struct {
	StoreID      string
	BackingKeyID string // as in keys.MaterialRecord
	Requested    time.Time
	// Abandoned: no KMS key will use the backing key. It is removed from the cluster.
	Abandoned bool
}

// Store stores custom key stores. Reads see all completed changes. A missing record is reported as fault.ErrNotFound.
type Store interface {
	KeyStore(ctx context.Context, scope arn.Scope, id string) (*Record, error)
	// KeyStores returns the stores of a scope, sorted by creation time and ID.
	KeyStores(ctx context.Context, scope arn.Scope) ([]*Record, error)
	// AllKeyStores returns the stores of all scopes. If some are corrupted, both lists return the
	// others together with a *fault.IntegrityError.
	AllKeyStores(ctx context.Context) ([]*Record, error)
	// UnclaimedKeys returns the unclaimed keys of a store, oldest first. It returns a
	// *fault.IntegrityError instead of abandoned keys that a corrupted KMS key may be using.
	UnclaimedKeys(ctx context.Context, storeID string) ([]UnclaimedKey, error)
	// BackingKeysInUse returns the backing key IDs of the KMS keys and unclaimed keys of all scopes
	// and stores. It returns a *fault.IntegrityError if a corrupted record may hide one.
	BackingKeysInUse(ctx context.Context) (map[string]bool, error)
	// Tombstone returns the backing key ID that a KMS key had when KMS deleted it. It returns
	// fault.ErrNotFound if no deletion was recorded, or if the KMS key exists again.
	Tombstone(ctx context.Context, scope arn.Scope, keyID string) (string, error)
	// UsesExternalKey reports whether a KMS key of an external key store has the external key.
	UsesExternalKey(ctx context.Context, storeID, xksKeyID string) (bool, error)
	// EnabledExternalKeys returns the enabled KMS keys of an external key store.
	EnabledExternalKeys(ctx context.Context, storeID string) ([]ExternalKey, error)
	// TestCiphertext returns the test ciphertext of a KMS key, or nil. It is deleted with the key.
	TestCiphertext(ctx context.Context, k ExternalKey) (*xks.Ciphertext, error)
	// TestCiphertexts returns the test ciphertexts of all KMS keys. It leaves out damaged ones.
	TestCiphertexts(ctx context.Context) (map[ExternalKey]*xks.Ciphertext, error)
	// Change runs fn in a transaction and stores the event with it. The event is nil for background work. When Change
	// returns nil, everything is durable; otherwise nothing was changed. It may run fn several times. Earlier runs are
	// rolled back, and their additions to the event are removed.
	Change(ctx context.Context, event *audit.Event, fn func(Tx) error) error
}

// Tx is a transaction. Its reads see its own writes.
type Tx interface {
	KeyStore(scope arn.Scope, id string) (*Record, error)
	// KeyStores returns the same as Store.KeyStores.
	KeyStores(scope arn.Scope) ([]*Record, error)
	// Insert adds a store and sets its Version. It returns fault.ErrExists if the ID or name is in use.
	Insert(*Record) error
	// Update replaces the store and increments Version in its argument. It returns fault.ErrConflict if Version is not
	// the current one, and fault.ErrExists if another store has the name.
	Update(*Record) error
	// Delete removes the store and its unclaimed keys. It returns fault.ErrConflict if Version is not the current one.
	Delete(*Record) error
	// HasKeys reports whether the store has KMS keys, including keys pending deletion. A key that is being created also counts: its backing key is
	// unclaimed and not abandoned.
	HasKeys(scope arn.Scope, id string) (bool, error)
	// InsertUnclaimed adds an unclaimed key. It returns fault.ErrNotFound if the store was deleted.
	InsertUnclaimed(UnclaimedKey) error
	// Abandon marks an unclaimed key as abandoned. It returns fault.ErrNotFound if a KMS key uses the backing key.
	Abandon(backingKeyID string) error
	// AbandonAll marks all unclaimed keys as abandoned that were requested before a time.
	AbandonAll(before time.Time) error
	DeleteUnclaimed(backingKeyID string) error // fault.ErrNotFound
	// LoginGuard returns the zero value if the store has no guard.
	LoginGuard(storeID string) (LoginGuard, error)
	PutLoginGuard(storeID string, guard LoginGuard) error
	DeleteLoginGuard(storeID string) error
	// AddTestCiphertext does nothing if the key has one.
	AddTestCiphertext(ExternalKey, xks.Ciphertext) error
	ReplaceTestCiphertext(ExternalKey, xks.Ciphertext) error
}

// Cluster holds the properties of a CloudHSM cluster that matter to key stores.
type Cluster struct {
	ID string
	// Active is set if the cluster's state is ACTIVE, which creating a store requires.
	Active bool
	// Serving is also set while an activated cluster is being modified or has no healthy HSM. A store can be connected
	// to it, although the attempt may fail.
	Serving bool
	// Certificate is the cluster certificate in PEM. It is empty until the cluster is initialized.
	Certificate []byte
	// Hsms holds the active HSMs.
	Hsms []Hsm
	// Zones holds the Availability Zones of the cluster's subnets, without duplicates.
	Zones []string
	// FailedLogins is the highest count of kmsuser's consecutive failed logins that an HSM reported.
	FailedLogins int
}

// Hsm is an active HSM.
type Hsm struct {
	ID      string
	Address string // IP address of its network interface
	Zone    string
}

// Clusters provides information from the CloudHSM control plane.
type Clusters interface {
	// Cluster returns a cluster of the scope. It returns fault.ErrNotFound if the cluster does not exist or is DELETED.
	Cluster(ctx context.Context, scope arn.Scope, id string) (*Cluster, error)
	// SecurityGroupIntact reports whether the cluster's security group allows inbound and outbound TCP traffic on ports
	// 2223–2225 within the group.
	SecurityGroupIntact(ctx context.Context, scope arn.Scope, id string) (bool, error)
	// Subnets returns connection.ErrSubnetNotFound if a subnet of the cluster does not exist. It does not check for free
	// addresses; Network.Attach does, and takes addresses into account that the store already has.
	Subnets(ctx context.Context, scope arn.Scope, id string) error
	// AwaitStart waits while the cluster's HSMs are starting together with this process. It returns once one of them accepts
	// logins, at once if there is no such cluster, and after a time limit.
	AwaitStart(ctx context.Context, scope arn.Scope, id string)
}

// Network manages the network interfaces of connected stores in the cluster's VPC.
type Network interface {
	// Attach creates the store's security group and a network interface in each subnet of the cluster, or nothing if it
	// fails. It reuses existing ones. Errors include connection.ErrSubnetNotFound and connection.ErrSubnetFull.
	Attach(ctx context.Context, scope arn.Scope, storeID, clusterID string) error
	// Detach removes the store's security group and interfaces, if there are any.
	Detach(ctx context.Context, scope arn.Scope, storeID string) error
	// Dial connects from the store's interfaces to an HSM at "IP:port". If the VPC's rules do not allow the traffic, it
	// times out. The connection ends when the rules no longer allow it.
	Dial(ctx context.Context, scope arn.Scope, storeID, address string) (net.Conn, error)
}

// Pool holds a store's connections to its HSMs. *hsmclient.Cluster implements it and documents the errors.
type Pool interface {
	Connect(ctx context.Context) error
	Users(ctx context.Context) (hsmproto.ListUsersReply, error)
	Login(ctx context.Context, c hsmclient.Credentials) (hsmproto.LoginReply, error)
	Logout(ctx context.Context) error
	EndSessions(ctx context.Context) error
	Refresh(ctx context.Context) error
	ChangePassword(ctx context.Context, user string, role hsmproto.Role, password secret.Bytes) (hsmproto.UserReply, error)
	GenerateKey(ctx context.Context, request hsmproto.GenerateKeyRequest) (hsmproto.Key, error)
	FindKeys(ctx context.Context, request hsmproto.FindKeysRequest) (hsmproto.FindKeysReply, error)
	DeleteKey(ctx context.Context, reference uint64) error
	Encrypt(ctx context.Context, request hsmproto.CryptRequest) ([]byte, error)
	Decrypt(ctx context.Context, request hsmproto.CryptRequest) ([]byte, error)
	Random(ctx context.Context, n int) ([]byte, error)
	Usage() hsmclient.Usage
	Close() error
}
