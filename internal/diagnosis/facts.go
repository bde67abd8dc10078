package diagnosis

import (
	"fmt"
	"time"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/traffic"
	"keyward/internal/base/arn"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/network"
)

// Facts describe the custom key stores of an account in a Region.
type Facts struct {
	Scope  arn.Scope
	Now    time.Time // by the clock of the services, like the dates of keys, backups and events
	Stores []Store
	// Failing are the keys with which calls of clients may have failed lately. UnseenCalls says which failures may be missing.
	Failing     []FailingKey
	UnseenCalls []Unknown
	Cutoffs     []Cutoff // read only from keyward, and only if the diagnosis is about all key stores
	// OrdinaryKey is the key that the diagnosis is about, if it is in no key store.
	OrdinaryKey *Key
	// LockedSubject is the ARN of the key that the diagnosis is about, if it is locked and cannot be described.
	LockedSubject string
	// DeletedKeys are still called by clients. If OnlyDeletedKey is set, the diagnosis is about the only entry.
	DeletedKeys    []DeletedKey
	OnlyDeletedKey bool
	// Standalone are the clusters without a key store, so each Entry contains only the cluster ID. Others
	// has their users and rules. Both are read only if the diagnosis is about all key stores.
	Standalone []Store
	Others     []OtherCluster
	// Skipped becomes Report.Unchecked.
	Skipped []Unknown
	// HistorySince is when the complete history begins, if the retention or a restore has shortened it.
	HistorySince time.Time
	// Restore is nil unless the installation was restored in the RestoreWindow. DeniedRoles are read
	// only then. They are the callers that cannot assume a role, and are not known to have done so.
	Restore     *Restore
	DeniedRoles []Denial
	// UnusedReturns becomes RestoreAdvice.UnusedKeys.
	UnusedReturns []string
	// Overloads has an entry for each overloaded keyward server.
	Overloads []traffic.Overload
	// Records is empty with AWS.
	Records RecordCheck
	// Quotas are unknown with AWS. Usage is zero if the clusters are unknown.
	Quotas Fact[Quotas]
	Usage  Usage
	// Tool is the command that runs CloudHSM CLI, such as "keyward cloudhsm-cli", with quotes where a shell needs them. Repairs contain it.
	Tool string
	// OnAWS is set if the endpoint is AWS itself.
	OnAWS bool
	// Program is the command that runs keyward if Tool is another program. The default is "keyward".
	Program string
	// Environment is the command that sets up a shell for the steps. See KeyStore.Environment.
	Environment string
	// KeepAll leaves out repairs whose purpose is to delete something.
	KeepAll bool
}

// Quotas limit the resources of an account in a Region. The operation GetClusterQuotas returns them.
type Quotas struct{ Clusters, Hsms int }

// Usage is what counts for Quotas.
type Usage struct {
	Clusters, Hsms int
	Deleting       int // how many of the HSMs are being deleted
}

// DefaultTool is keyward's own CloudHSM CLI.
const DefaultTool = "keyward cloudhsm-cli"

// Fact is a value with its source, or the reason why it is unknown.
type Fact[T any] struct {
	Value  T
	Source string    // the operation or command that returned the value, such as "cloudhsm:DescribeClusters"
	At     time.Time // when it was read
	// Missing is the reason why the value is unknown; nil if it is known.
	Missing *Missing
}

// Missing is the reason why a fact is unknown.
type Missing struct {
	Why    string // for example "User: … is not authorized to perform: cloudhsm:DescribeClusters"
	Remedy string // what lets the next diagnosis see it; empty if nothing is known to help
	Code   string // of the API error, if any
	// Untrusted is set if CloudHSM CLI lacks the CA certificate of the cluster.
	Untrusted bool
	// Uncertified is set if CloudHSM CLI lacks a client certificate that the HSMs accept.
	Uncertified bool
	// NoLogin is set if the doctor was not given the password of the HSMs' administrator.
	NoLogin bool
	// LoginRejected is set if the HSMs rejected the login that it was given.
	LoginRejected bool
	// Denied is set if the caller lacks a permission.
	Denied bool
	// Throttled is set if the service throttled the call, which says nothing about the fact.
	Throttled bool
}

// Error lets a source of facts return the reason as an error.
func (m *Missing) Error() string { return m.Why }

// UnknownCode returns the value for Unknown.Code.
func (m *Missing) UnknownCode() string {
	if m.Throttled {
		return CodeThrottled
	}
	return ""
}

// Known reports whether the value is known.
func (f Fact[T]) Known() bool { return f.Missing == nil && f.Source != "" }

// exists reports whether the server has such a fact, even if it could not be read.
func (f Fact[T]) exists() bool { return f.Known() || f.Missing != nil }

// evidence returns the fact as evidence for a finding.
func (f Fact[T]) evidence(text string) Evidence { return newEvidence(f.Source, f.At, text) }

// Store is a custom key store with everything that it depends on. A Fact without Source was not read, because nothing
// depends on it.
type Store struct {
	Entry kmstypes.CustomKeyStoresListEntry
	Read  time.Time // when Entry was read

	// LastError is why the store could not connect. Unlike the code in Entry, it is still known after a disconnection. It is empty if the store
	// has connected since, or has got another password or cluster.
	LastError Fact[kmstypes.ConnectionErrorCodeType]

	// Proxy is the result of a health check of a connected external key store. AWS has no such operation.
	Proxy Fact[Proxy]

	Cluster Fact[*hsmtypes.Cluster] // nil if the cluster does not exist
	// Relatives are other clusters with a common backup history, newest first. They are known if Cluster is.
	Relatives []hsmtypes.Cluster
	// AdminPassword is the file with the password of the HSMs' administrator, if keyward created that user.
	AdminPassword string

	// Machines run the HSMs of `keyward serve`.
	Machines Fact[[]Machine]

	Backups Fact[[]hsmtypes.Backup]      // the READY backups from which the cluster can be restored, newest first
	Network Fact[Network]                // of the cluster's VPC; if it is Missing, Value has the parts that were read
	Users   Fact[[]User]                 // of the HSMs
	Rules   Fact[Rules]                  // of the HSMs
	Keys    Fact[[]kmstypes.KeyMetadata] // the store's KMS keys
	// HiddenKeys is set if the account has keys that could not be described, which Keys may lack.
	HiddenKeys bool
	// CompleteBackups says which backups have the key material of all keys, according to keyward. It is read
	// only if the store needs another cluster and some keys are unknown.
	CompleteBackups map[string]bool
	// Aliases has an alias for IDs of KMS keys. It is read only if a finding may list keys.
	Aliases map[string]string
	// Material lists the labels of all keys in the HSMs. An administrator of the HSMs can see them, and KMS while the store is connected.
	Material Fact[[]string]
	// Deleted lists the ARNs in Material and Events whose KMS keys are proven to be deleted.
	Deleted Fact[[]string]
	// Lost is what only keyward knows about backups. It is read if the store is connected. If it is Missing, the server is keyward all the same.
	Lost Fact[LostKeys]
	// Use is the result of a request that the HSMs of a connected store answer: nil if it succeeded.
	Use Fact[*Failure]
	// Refused is when KMS last rejected the use of a key because all sessions on the HSMs were busy. It is zero if it never did.
	Refused Fact[time.Time]
	Events  Fact[[]Event]    // that concern the store, newest first
	Changes Fact[[]Event]    // the successful ones of WantedChanges, newest first
	Log     Fact[[]LogEntry] // of the HSMs, about kmsuser; by HSM, and then oldest first
	FullLog Fact[[]LogEntry] // like Log, but about all users
	Key     *Key             // nil if the diagnosis is about the whole store
	Unseen  []Unknown        // what else could not be read

	// FailedLogins is the highest count of kmsuser's consecutive wrong passwords on any HSM. It is read with Log.
	FailedLogins int
}

// Key is the KMS key that a diagnosis is about.
type Key struct {
	Name     string // for messages
	Metadata kmstypes.KeyMetadata
	Read     time.Time
	// Changes are the successful StateChanges of a Withdrawn key, or the repairs of another key's store, newest first.
	Changes Fact[[]Event]
	// Files are read if the key lacks key material.
	Files Fact[[]BackupFile]
	// Denied is the message of KMS if the caller may not encrypt with the key.
	Denied string
	// Use is the result of using the key: nil if it succeeded.
	Use Fact[*Failure]
	// OnlyEncrypted says why Use did not include a decryption, or is nil.
	OnlyEncrypted *Missing
}

// Proxy is the health of an external key store's proxy.
type Proxy struct {
	Failure           *Failure // the error that a use of a key would return; nil if the proxy is healthy
	Managers          []string // the health status of each key manager
	CertificateExpiry time.Time
	CertificateStart  time.Time // zero if it is unknown
	Unproven          []UnprovenKey
}

// UnprovenKey is an enabled KMS key whose external key has not decrypted its test ciphertext.
type UnprovenKey struct {
	ID, XksKeyID string
	Failure      Failure // zero if KMS had no time for the key
}

// Machine is a machine that runs HSMs.
type Machine struct {
	ID     string
	Name   string // no other machine has it
	Zone   string // the last letter of the Availability Zone
	Ready  bool   // it reaches the database
	HsmIds []string
	Fault  *MachineFault
	// Nodes on one computer have the same BootID, and usually the same Address. Both may be unknown.
	Address, BootID string
}

// MachineFault is why the HSMs of a machine cannot work although it reaches the database.
type MachineFault struct{ Code, Message, Remedy string }

// Failure is an error of an AWS API.
type Failure struct{ Code, Message string }

// User is a user of the HSMs, as `user list` of CloudHSM CLI shows it.
type User struct {
	Name     string
	Role     string   // "crypto-user", "admin", …
	Locked   string   // "true", "false" or "inconsistent": on some HSMs only
	LockedOn []string // the IDs of those HSMs, if they are known
	MFA      bool
	Approves bool   // the user has registered a public key for approvals
	Coverage string // "full" if all HSMs have the user
}

// Rules say what the HSMs of a cluster require besides passwords.
type Rules struct {
	Quorums   map[string]int // by service, as `quorum token-sign list-quorum-values` shows them
	Anchors   []Anchor
	Enforced  bool        // clients are known to need a certificate of one of the anchors
	Keys      []KeyQuorum // unknown with AWS; those with a spare approver may be missing
	KeysError error       // why Keys could not be read
}

// KeyQuorum is the quorum of a key in the HSMs.
type KeyQuorum struct {
	Key, Owner string // Key is the reference: "0x0000000000000007"
	Value      int    // the higher of the key's two values
	Approvers  []string
}

// Anchor is a trust anchor for client certificates.
type Anchor struct {
	Reference   string // "0x01"
	Certificate string // PEM, the whole chain
}

// OtherCluster is a cluster without a key store.
type OtherCluster struct {
	ClusterID string
	Anchors   []Anchor
	Users     []User
	Rules     Rules
}

// Network is the part of a VPC that a key store uses.
type Network struct {
	Subnets    []Subnet // of the account
	Groups     []*network.Group
	ACLs       []*network.ACL
	Interfaces []*network.Interface // of the cluster's security group
	Unused     []*network.Interface // those in full subnets that are attached to nothing
}

// Subnet is a subnet with the number of its free addresses.
type Subnet struct {
	network.Subnet
	Free int
}

// Event is an event of the audit trail.
type Event struct {
	Name         string // "DisconnectCustomKeyStore"
	Time         time.Time
	By           string // "user/ops"; empty for events of KMS itself
	Principal    string // the caller's ARN: of the role for its sessions, and of the root user for other accounts
	Address      string // of the caller
	Request      string // the parameters, in JSON
	ErrorCode    string
	ErrorMessage string
	Key          string // the ARN of the KMS key that the event is about
	FormerKey    string // the ARN of the KMS key from which the event took an alias
	// CiphertextKey is the ARN of the account's key that made a ciphertext, if the call named another.
	CiphertextKey string
	// LacksMaterial is set if the key made the ciphertext, but no longer has that key material.
	LacksMaterial bool
	Cluster       string // the ID of the store's cluster, in events about a key store
	// Orphaned is set in a DeleteKey event if KMS could not delete the key's material from the cluster.
	Orphaned bool
}

// before reports whether the event was certainly before a time. Events have whole seconds.
func (e *Event) before(t time.Time) bool { return !e.Time.Add(time.Second).After(t) }

// LogEntry is an entry of an HSM's audit log. Its time is that of the HSM's machine, so it is not comparable with the dates of the APIs.
type LogEntry struct {
	HsmId   string
	Time    time.Time // of the last attempt, if several failed
	Opcode  hsmproto.AuditOpcode
	Session string
	User    string // who logged in or out, or was changed
	Failed  int    // how many attempts failed; 0 for a success
}

// NewLogEntry returns the entry for an HSM's record.
func NewLogEntry(hsmID string, r *hsmproto.AuditRecord) LogEntry {
	e := LogEntry{HsmId: hsmID, Time: time.UnixMicro(r.Micros), Opcode: r.Opcode, Session: fmt.Sprintf("%#x", r.Session), User: r.User}
	if r.Response != hsmproto.AuditSuccess {
		e.Failed = 1
	}
	if r.Repeated > 0 {
		e.Failed, e.Time = int(r.Repeated), time.UnixMicro(r.Last) //nolint:gosec // a count of logins
	}
	return e
}
