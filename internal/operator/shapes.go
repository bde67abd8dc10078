package operator

import (
	"time"

	"keyward/internal/diagnosis"
)

// Inputs and outputs have the form and the spelling of the AWS SDK: members of requests are pointers, so that absent ones are known.

// Account is one of the installation's.
type Account struct {
	AccountId   *string
	AccountName *string // nil if it has none
	Created     *time.Time
	Closed      bool
}

// AccessKey is a new access key with its secret, which is shown this once.
type AccessKey struct {
	AccessKeyId     *string
	SecretAccessKey *string
}

// CreateAccountInput asks for an account with a user "admin" that may do everything in it.
type CreateAccountInput struct {
	AccountId     *string
	AccountName   *string
	RootAccessKey *bool // the access key is the root user's instead of admin's
}

// CreateAccountOutput is the new account.
type CreateAccountOutput struct {
	Account   *Account
	AccessKey *AccessKey
}

// ListAccountsInput asks for a page of accounts.
type ListAccountsInput struct{ NextToken *string }

// ListAccountsOutput has accounts in the order of their numbers.
type ListAccountsOutput struct {
	Accounts  []Account
	NextToken *string // nil on the last page
}

// ListMachinesInput is empty.
type ListMachinesInput struct{}

// ListMachinesOutput has the machines that run HSMs, by name. `keyward up` runs them on its own machine, and lists none.
type ListMachinesOutput struct{ Machines []Machine }

// Machine is a machine that runs HSMs.
type Machine struct {
	MachineId *string
	Name      *string
	Address   *string // at which other machines reach the HSMs
	Zone      *string // the last letter of the Availability Zone
	Label     *string // the name in messages; followed by the beginning of the ID if another machine has the name
	State     *string // ready or away: whether it reaches the database
	HsmIds    []string
	Fault     *MachineFault
	BootId    *string // the same for nodes on one computer; missing if it is unknown
}

// MachineFault is why the HSMs of a machine cannot work although it reaches the database.
type MachineFault struct {
	Code    *string // wrong-address, blocked or failing
	Message *string
	Remedy  *string
}

// ForgetMachineInput names a machine that will not return, by its name or ID.
type ForgetMachineInput struct {
	Machine *string
	// AcceptLoss is needed if only this machine has the newest data of a cluster.
	AcceptLoss *bool
}

// DeliverTrailInput is empty.
type DeliverTrailInput struct{}

// BeginBackupInput names the file of a backup, and says whether the installation moves.
type BeginBackupInput struct {
	Close *bool // serve no more calls until the installation is reopened
	// FileId is added to the list of the installation's files, which later backups may replace or remove.
	FileId *string
	// Place is the absolute path of the file or of its directory, on the machine with the name Machine, or an s3:// URL.
	Place, Machine *string
	// Keep is the value of --keep, from which the doctor estimates how long a deleted key stays in backups.
	Keep *int64
	// S3Config is the absolute path of --s3-config, for the commands that the doctor prints.
	S3Config *string
	// Damage describes the records that the backup could not open, and DamagedKeys has the ARNs of the keys among them, separated by spaces.
	// With them, Place is the newest complete file.
	Damage, DamagedKeys *string
}

// BeginBackupOutput confirms the input.
type BeginBackupOutput struct {
	FileId *string
	// HsmsClosed is true after Close. Without it, the command of 0.11.0 prints a warning.
	HsmsClosed *bool
	// Journals has, after Close, the outage directories of nodes that have ended and may have left events there.
	Journals []string `json:",omitempty"`
	// Unpacked is true if the newest events could not be packed into the database. With Close, the call fails instead.
	Unpacked *bool `json:",omitempty"`
	// Settings are the server's flags, without secrets.
	Settings map[string][]string
}

// BackUpClustersInput selects the kind of cluster backups.
type BackUpClustersInput struct {
	// Checkpoints requests hidden checkpoints, which replace each other, instead of listed backups.
	Checkpoints *bool
}

// BackUpClustersOutput has the newest backup of each activated cluster.
type BackUpClustersOutput struct{ Clusters []ClusterBackup }

// ClusterBackup is a cluster with its newest backup.
type ClusterBackup struct {
	ClusterId *string
	BackupId  *string // nil, as Created is, if the cluster has no backup
	Created   *time.Time
	Complete  *bool    // false if no HSM could make a new backup, so that newer keys may be missing in this one
	HsmIds    []string // of the HSMs that are ACTIVE or DEGRADED
}

// EndBackupInput says that the installation was backed up.
type EndBackupInput struct {
	Elsewhere     *bool   // it is backed up without `keyward admin backup`; turns the warning off
	Seals         *string // the fingerprints of the installation's seals in the file, separated by spaces
	OwnPassphrase *bool   // a passphrase that is no seal of the installation opens the file, too
	Proved        *bool   // the backup has opened all keys, and found no damage
	Checked       *bool   // the file was restored as a test
	BesideData    *bool   // the file is on the data directory's file system
	Versioned     *bool   // its bucket has versioning
	// RemovedFiles has the FileId of each file that the backup has replaced or removed, separated by spaces.
	RemovedFiles *string
	// FileId is that of BeginBackupInput.
	FileId *string
	// These are as in EndContinuousBackupInput.
	File, Machine, Records *string
	Size                   *int64
	LostKeys               []AccountLoss
	// EventsSince is set if the file lacks older events, and EventsLimited if their size limit is the reason.
	EventsSince   *time.Time
	EventsLimited *bool
}

// AdvanceClockInput says how far to move the clock.
type AdvanceClockInput struct{ Seconds *int64 }

// GetClockInput is empty.
type GetClockInput struct{}

// ClockOutput is the installation's time.
type ClockOutput struct {
	Time         *time.Time
	SecondsAhead *int64 // of the machine's clock
	Movable      *bool  // AdvanceClock is allowed: keyward runs with --dev
	// Warning says why the clock is not trusted, and HeldBack has the ARNs of the keys that wait for it. Only GetClock returns them, and only to
	// principals of the first account.
	Warning  *string
	HeldBack []string
}

// ExplainPermissionInput is a question about a permission on keys.
type ExplainPermissionInput struct {
	PrincipalArn *string // a user, a role, a role's session or a root user
	ActionName   *string // such as "kms:Encrypt"
	KeyId        *string // an id, an alias or the ARN of either
	// Context has further condition keys of the call, by name.
	Context           map[string][]string
	EncryptionContext map[string]string
}

// ExplainPermissionOutput says whether the principal may, and by what.
type ExplainPermissionOutput struct {
	Allowed *bool
	Reason  *string
	By      *string // the statement or grant that decided, or the kind of policy that is missing
	Through *string // the part of the key's policy that left the decision to IAM policies
	Message *string // what a caller would read

	KeyArn       *string  // the target of an alias; nil if the caller may not read about the key
	Organization *string  // the path of the principal's account in its organization
	Warnings     []string // what can never match in the policies that decided
}

// GetHsmAuditLogInput asks for a page of an HSM's own log of management commands.
type GetHsmAuditLogInput struct {
	HsmId     *string
	NextToken *string
	Newest    *int64 // without NextToken: begin with this number of the newest records
}

// GetHsmAuditLogOutput has records, oldest first: as texts for people, in the form in which CloudHSM writes them to CloudWatch Logs, and
// as entries for programs.
type GetHsmAuditLogOutput struct {
	Records   []string
	Entries   []diagnosis.LogEntry
	NextToken *string // nil at the end of the log

	// KmsuserFailedLogins is the highest count of consecutive wrong passwords on any HSM of the cluster. The log also
	// has logins that the HSMs rejected without counting them.
	KmsuserFailedLogins int
}

// DiagnoseKeyStoreInput names the key store to examine. Without an ID, all of the account in the Region are examined.
type DiagnoseKeyStoreInput struct {
	CustomKeyStoreId *string
}

// GetKeyStoreSessionsInput names a key store.
type GetKeyStoreSessionsInput struct {
	CustomKeyStoreId *string
}

// GetKeyStoreSessionsOutput describes the sessions of a key store since it connected.
type GetKeyStoreSessionsOutput struct {
	Sessions    *int64     // the maximum number of operations at a time
	Busy        *int64     // operations in progress
	Refused     *int64     // operations that failed because no session was free
	LastRefused *time.Time // nil if there were none
}

// GetLastConnectionErrorInput names a key store.
type GetLastConnectionErrorInput struct {
	CustomKeyStoreId *string
}

// GetLastConnectionErrorOutput says why a key store could not connect. DescribeCustomKeyStores forgets that when the store is disconnected.
type GetLastConnectionErrorOutput struct {
	// ConnectionErrorCode is nil if the store has connected since, or has got another password or cluster.
	ConnectionErrorCode *string
}

// GetProxyHealthInput names a connected external key store.
type GetProxyHealthInput struct {
	CustomKeyStoreId *string
}

// GetProxyHealthOutput is the result of a health check of the store's proxy.
type GetProxyHealthOutput struct {
	// ErrorCode and ErrorMessage are those with which a use of a key would fail. They are nil if the proxy is healthy.
	ErrorCode, ErrorMessage *string
	KeyManagers             []string // the health status of each
	CertificateExpiry       *time.Time
	CertificateStart        *time.Time
	UnprovenKeys            []UnprovenKey
}

// UnprovenKey is an enabled KMS key whose external key has not decrypted its test ciphertext.
type UnprovenKey struct {
	KeyId, XksKeyId *string
	// ErrorCode and ErrorMessage say why. They are nil if there was no time for the key.
	ErrorCode, ErrorMessage *string
}

// AcceptHsmLossInput names the HSM that is to go on without data that it lost.
type AcceptHsmLossInput struct {
	HsmId *string
}

// GetHsmAddressesInput is empty.
type GetHsmAddressesInput struct{}

// HsmAddress is where clients connect to an HSM.
type HsmAddress struct {
	HsmId     *string
	ClusterId *string
	EniIp     *string // as in DescribeClusters
	Address   *string // "IP:port" on the HSM's machine
	// Supervisor is the name that a client must send so that no other installation's HSM answers (hsmproto.Protocol).
	Supervisor *string
}

// GetHsmAddressesOutput lists the running HSMs of the caller's account.
type GetHsmAddressesOutput struct {
	Hsms []HsmAddress
	// Supervisor is that of all HSMs. It is missing if they run on several machines.
	Supervisor *string
	// LoopbackIds are the server's addressbook.LoopbackIDs. They are missing with nodes, whose HSMs accept other hosts.
	LoopbackIds []string
}

// CreateKeyInput asks for a KMS key with a given ID and, optionally, given material. The prefix "mrk-" makes a multi-Region key. The
// other members are the same as in the KMS operation.
type CreateKeyInput struct {
	KeyId            *string
	KeyMaterial      []byte // raw bytes of a symmetric or HMAC key, PKCS #8 of others
	KeySpec          *string
	KeyUsage         *string
	Origin           *string
	CustomKeyStoreId *string
}

// CheckKeyMaterialInput asks whether a key has this material.
type CheckKeyMaterialInput struct {
	KeyId       *string
	KeyMaterial []byte
}

// CheckKeyMaterialOutput is the answer.
type CheckKeyMaterialOutput struct{ Matches *bool }

// CheckAccessKeyInput names an access key to compare with a seed file.
type CheckAccessKeyInput struct {
	AccessKeyId *string
	Proof       []byte // see identity.Proof
}

// CheckAccessKeyOutput has the key's owner, and whether the key has the secret of the proof.
type CheckAccessKeyOutput struct {
	OwnerArn *string // nil if the key is unknown or inactive
	Matches  *bool
}

// CreateAccessKeyInput asks for an access key of a user with a chosen ID and secret.
type CreateAccessKeyInput struct {
	UserName        *string
	AccessKeyId     *string
	SecretAccessKey *string
}

// ListWarningsInput selects warnings.
type ListWarningsInput struct {
	OmitChecks *bool // omit the problems that CheckInstallation reports
}

// ListWarningsOutput has a sentence for each danger of the whole installation.
type ListWarningsOutput struct{ Warnings []string }

// ListEndingKeysInput asks for a page of the KMS keys that will be unusable.
type ListEndingKeysInput struct {
	WithinDays *int64 // from now; 30 if absent
	MaxResults *int64 // the number of keys that are examined for a page; 100 if absent
	NextToken  *string
}

// EndingKey is a KMS key that will be deleted, or whose imported key material expires.
type EndingKey struct {
	KeyId       *string
	Name        *string // as in KeyName
	Description *string
	KeyState    *string
	EndDate     *time.Time // nil if the key is deleted after its replicas
	LastUse     *KeyUse    // nil if the key was not used since TrackingStartDate
	// TrackingStartDate is that of GetKeyLastUsage. It is nil if the caller may not read the last use.
	TrackingStartDate *time.Time
}

// ListEndingKeysOutput has the keys that the caller may describe, the next one first. A page can be empty although others follow.
type ListEndingKeysOutput struct {
	Keys      []EndingKey
	Hidden    *bool   // there are keys on this page that the caller may not describe
	NextToken *string // nil on the last page
}
