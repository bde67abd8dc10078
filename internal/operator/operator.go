// Package operator serves the API "keyward": what people who run an installation do and no API of AWS covers. Its
// operations are rows like all others, so every call is signed, authorized, validated and recorded with its caller. Only the
// steps of a sign-in have no signature.
//
// To add an operation, write its input and output types, and its handler as a method of one of the Groups. Add a row to table, and list
// the input's members in internal/api/wire/validation/keyward-members.csv. Clients call it by name (package operatorclient).
// A new row is a power of the installation (powers.go); mark it with inAccount if it ends at the caller's account.
// TestPermissionsOfOperators in package server writes the rows into docs/reference/cli.md.
package operator

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/fair"
	"keyward/internal/api/operation"
	"keyward/internal/api/operatorclient"
	"keyward/internal/api/xks"
	"keyward/internal/base/arn"
	"keyward/internal/base/quota"
	"keyward/internal/diagnosis"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/iam"
	"keyward/internal/services/identity/sts"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms"
	"keyward/internal/services/kms/keys"
)

// Names of the service.
const (
	SigningName = operatorclient.SigningName
	Target      = operatorclient.Target
	EventSource = "keyward.internal"
)

// Groups has the groups of operations. A field without another comment is required, except that API sets each group's Common.
type Groups struct {
	Common       Common
	Keys         KeyService
	HSMs         HSMService
	People       PeopleService
	Trail        TrailService
	Installation InstallationService
	Doctor       DoctorService
}

// Common has what the groups share. It decides on powers (powers.go), and warns of nodes that may miss a change (silentnodes.go).
type Common struct {
	// FirstAccount is the account that the installation began with. Its administrators run the installation.
	FirstAccount string
	Version      string
	Temporary    bool // the server is `keyward dev`
	Keys         *kms.Service
	Clock        Clock
	Graces       Graces // nil without nodes
	Log          *slog.Logger
	rows         []operation.Row
}

// KeyService has the operations on KMS keys, their copies and enclaves.
type KeyService struct {
	*Common
	Identity *identity.Service
	Clusters *cloudhsm.Service
	Stores   Stores
	HSMs     HSMs
	Trail    Trail
	Horizon  Horizon
	Secrets  KnownSecrets
	Enclaves Enclaves
	Backups  Backups
	Database Database
	// OpenReturn decrypts ReturnKeysInput.Request.
	OpenReturn func(ctx context.Context, sealed []byte) (*KeyReturn, error)
	// OpenReset decrypts ResetKeyPolicyInput.Request.
	OpenReset func(ctx context.Context, sealed []byte) (*PolicyReset, error)
	hsms      *HSMService
}

// HSMService has the operations on HSMs, their machines and the connections of key stores.
type HSMService struct {
	*Common
	Records  Records
	Clusters *cloudhsm.Service
	Stores   Stores
	HSMs     HSMs
	Machines Machines // nil if the HSMs run on this machine
	// Restored makes the key store on a cluster notice that keys were restored.
	Restored func(ctx context.Context, clusterID string) error
}

// PeopleService has the operations on accounts, sign-in and permissions.
type PeopleService struct {
	*Common
	FirstRegion string
	Identity    *identity.Service
	SignIn      *sts.SignIn
	Refusals    Refusals
	Secrets     KnownSecrets
	// OpenSealProof decrypts OpenAccountSessionInput.SealProof, and returns the account that it is for.
	OpenSealProof func(ctx context.Context, sealed []byte) (account string, err error)
	ReopenAccount func(ctx context.Context, c *operation.Call, account string) error
	// reviews lets one review run at a time, because each can keep a processor busy for seconds.
	reviews fair.Queue
	// rehearsals are charged at rehearsalRate.
	rehearsals *quota.Buckets[operation.Owner]
}

// TrailService has the operations on events.
type TrailService struct {
	*Common
	Trail      Trail
	SelfChecks SelfChecks
	// LastRestore returns nil unless the installation was restored from a backup with a known date.
	LastRestore func(context.Context) (*diagnosis.Restore, error)
	// Serving reports false when the process stops or the installation is closed. Calls that wait for news then return.
	Serving func() bool

	Identity *identity.Service
	Services []operation.Service // all APIs of the endpoint, including this one
}

// InstallationService has the operations on backups, the root key and the clock.
type InstallationService struct {
	*Common
	Identity *identity.Service
	Clusters *cloudhsm.Service
	Trail    Trail
	Horizon  Horizon
	Backups  Backups
	Exposure ExposureTracker
	Closing  Closing
	RootKey  RootKey
	Replacer Replacer
	Settings map[string][]string // for BeginBackupOutput
	hsms     *HSMService
}

// DoctorService has the diagnoses, checks and warnings. It collects them from the other groups, too.
type DoctorService struct {
	*Common
	Secrets     KnownSecrets
	Disks       Disks
	SelfChecks  SelfChecks
	Exposure    ExposureTracker
	LostChanges LostChanges
	Scopes      Scopes
	Files       Files
	// HardwareRisk returns a warning if only TPMs and devices unlock the root key, or "".
	HardwareRisk func(context.Context) (string, error)
	// ProxyWarnings returns warnings about the proxies in front of this process.
	ProxyWarnings func() []string
	// Within returns an HTTP client for reads on behalf of a call (wire.Handler.Within).
	Within func(*operation.Call) aws.HTTPClient
	// OwnEndings returns the endings that this process knows from its files and connections.
	OwnEndings func() []diagnosis.Ending
	groups     *Groups
	rules      sync.Map // from the ID of a cluster to its askedRules
}

// Files are in the installation's directory, for the people who run it. Without a directory, there are none.
type Files struct {
	// Environment returns the command that sets up a shell for a Region.
	Environment func(region string) string
	// Tool is the command that runs CloudHSM CLI. It has the path of the program, because a new shell may not find it.
	Tool string
	// AdminPassword returns the file with the password of the administrator whom keyward created in a cluster, or "". The key store's trust
	// anchor identifies the cluster and all clusters restored from its backups.
	AdminPassword func(trustAnchor string) string
}

// Stores are the custom key stores.
type Stores interface {
	// Labels lists the labels of all keys that KMS has in a cluster, if a key store is connected to it.
	Labels(ctx context.Context, scope arn.Scope, clusterID string) (labels []string, connected bool, err error)
	// Usage returns how a key store uses its cluster, if it is connected.
	Usage(scope arn.Scope, storeID string) (u hsmclient.Usage, connected bool)
	// LastError returns why a store could not connect, until something has changed.
	LastError(ctx context.Context, scope arn.Scope, storeID string) (kmstypes.ConnectionErrorCodeType, error)
	// UnusedKeys lists the keys of kmsuser in a store's cluster that no KMS key uses.
	UnusedKeys(ctx context.Context, call *operation.Call, storeID string) ([]keystore.UnusedKey, error)
	// DeleteOrphan deletes the key material of a deleted KMS key, if the store's cluster contains it.
	DeleteOrphan(ctx context.Context, call *operation.Call, storeID, keyARN string) (deleted bool, err error)
	// StoredCluster returns the ID of a store's cluster, or "" for an external key store.
	StoredCluster(ctx context.Context, call *operation.Call, storeID string) (string, error)
	// BackingKeys returns the IDs of kmsuser's secret keys that match a filter.
	BackingKeys(ctx context.Context, call *operation.Call, storeID string, filter hsmproto.FindKeysRequest) (map[string]bool, error)
	// RandomOf requests random bytes from a store's HSMs.
	RandomOf(ctx context.Context, scope arn.Scope, storeID string, n int) ([]byte, error)
	// CheckProxy checks the proxy of an external key store, if it is connected.
	CheckProxy(ctx context.Context, scope arn.Scope, storeID string) (h keystore.ProxyHealth, connected bool)
	// ProxyCondition returns the key managers of a proxy's last health check, or nil if it has failed.
	ProxyCondition(storeID string) (certificateEnd *time.Time, managers []xks.KeyManager)
	// ReplacedKeys counts the keys of an external key store that cannot decrypt their test ciphertexts.
	ReplacedKeys(storeID string) int
	// AcceptKey lets a key of an external key store encrypt with its present external key.
	AcceptKey(ctx context.Context, call *operation.Call, k *keys.Key) (changed bool, err error)
	// ClusterOf returns the ID of the cluster of a key's store, or fault.ErrNotFound.
	ClusterOf(ctx context.Context, k *keys.Key) (string, error)
	// TestKey checks that a key's HSMs or its external key work. saved is an earlier test ciphertext, or nil.
	TestKey(ctx context.Context, call *operation.Call, k *keys.Key, saved *xks.Ciphertext) error
}

// HSMs are the installation's HSM processes.
type HSMs interface {
	// AuditLog reads a page of an HSM's own log of management commands, from a sequence number on.
	AuditLog(ctx context.Context, hsmID string, from uint64) (hsmproto.AuditLogReply, error)
	// Health returns the status that an HSM reported last.
	Health(hsmID string) cloudhsm.Health
	// Strays returns the directories of former HSMs that cannot become backups.
	Strays(ctx context.Context) ([]cloudhsm.Stray, error)
	// Directories returns the directories of all HSMs on all machines, including retired ones.
	Directories(ctx context.Context) ([]cloudhsm.HsmDirectory, error)
	// Remains reports whether the files of an HSM may have deleted keys. With purge, the HSM first removes them.
	Remains(ctx context.Context, hsmID string, purge bool) (hsmproto.Remains, error)
	// Addresses returns where the HSMs listen.
	Addresses() *addressbook.Book
	// AcceptLoss lets an HSM start without data that it lost. Its error says why that is refused.
	AcceptLoss(hsmID string) error
}

// Trail is the audit trail's files.
type Trail interface {
	// Deliver writes pending log files and digests now, before they are due.
	Deliver(ctx context.Context) error
	// CatchUp packs the events of all calls answered before into the database.
	CatchUp(ctx context.Context) error
	// Begin returns the first page of the stream of records, and Continue the page after a position.
	Begin(ctx context.Context, since *time.Time) (cloudtrail.Page, error)
	Continue(ctx context.Context, position string) (cloudtrail.Page, error)
	// These three manage the progress of the stream's readers.
	Exporters(ctx context.Context) ([]cloudtrail.Exporter, error)
	NoteExporter(ctx context.Context, e cloudtrail.Exporter) error
	ForgetExporter(ctx context.Context, event *audit.Event, name string) error
	// History returns the changes of resources.
	History(ctx context.Context, h cloudtrail.History) (all []types.Event, token string, err error)
	// CompleteSince returns the time since which History has all changes that are in effect.
	CompleteSince(ctx context.Context) (time.Time, error)
	// Limits and ChangeLimits read and change the retention. The next three describe its effect.
	Limits(ctx context.Context) (cloudtrail.Limits, error)
	ChangeLimits(ctx context.Context, event *audit.Event, change func(*cloudtrail.Limits)) error
	Extent(ctx context.Context) (_ cloudtrail.Extent, writesFiles bool, _ error)
	DailyVolume(ctx context.Context) (cloudtrail.Volume, error)
	FileDays() (days int, known bool)
	KeepsUnread(ctx context.Context, days int, writesFiles bool) bool
	// Find returns the events that have several properties.
	Find(ctx context.Context, f cloudtrail.Filter) (cloudtrail.Found, error)
	// Minutes returns the cryptographic calls by minute, and until when the counts may be too low.
	Minutes(ctx context.Context, scope arn.Scope, last int64) (all []cloudtrail.Minute, uncounted time.Time, err error)
	// OtherRegions returns the account's Regions, except that of the scope.
	OtherRegions(ctx context.Context, scope arn.Scope) ([]string, error)
	// FailuresBetween returns the latest failed calls of a scope within a range of minutes, or nil.
	FailuresBetween(ctx context.Context, scope arn.Scope, first, last int64) (*cloudtrail.Failures, error)
	// KeyUses returns who used a key from one day to another, and since when uses are counted.
	KeyUses(ctx context.Context, scope arn.Scope, keyID string, first, last int64) (all []cloudtrail.KeyUse, since time.Time, err error)
	// DayTotals is like KeyUses, but returns the sum of all keys for each day, the oldest first.
	DayTotals(ctx context.Context, scope arn.Scope, first, last int64) (all []cloudtrail.DayTotal, since time.Time, err error)
}

// KnownSecrets says whether people have chosen secrets of the installation.
type KnownSecrets interface {
	// Accepted reports whether the installation accepts new ones.
	Accepted() bool
	// Since returns when the installation got the first one, or zero.
	Since(ctx context.Context) (time.Time, error)
}

// Closing closes the installation before it moves.
type Closing interface {
	// Close stores that the installation is closed, with the event. It returns when no process serves calls any more.
	Close(ctx context.Context, event *audit.Event) error
	// AbandonedJournals returns the outage directories that may have events although no node uses them.
	AbandonedJournals(ctx context.Context) ([]string, error)
}

// Clock is the installation's.
type Clock interface {
	Now() time.Time
	// Offset is how far the clock is ahead of the machine's.
	Offset() time.Duration
	// Movable reports whether the installation is one for rehearsals.
	Movable() bool
	// Advance moves the clock forward for good, and keeps the event in the same transaction. It returns ErrNotRehearsal
	// unless the installation is one for rehearsals.
	Advance(ctx context.Context, event *audit.Event, by time.Duration) error
}

// API connects the groups and returns their operations, which may be used concurrently.
func API(g *Groups) operation.Service {
	g.People.rehearsals = quota.NewBuckets[operation.Owner](maxRehearsers)
	c := &g.Common
	g.Keys.Common, g.HSMs.Common, g.People.Common, g.Trail.Common, g.Installation.Common, g.Doctor.Common = c, c, c, c, c, c
	g.Installation.hsms, g.Doctor.groups = &g.HSMs, g
	g.Keys.hsms = &g.HSMs
	c.rows = c.guardPowers(g.table())
	return operation.Service{SigningName: SigningName, Target: Target, EventSource: EventSource, Rows: slices.Clone(c.rows)}
}

// table returns the rows. Each is a power of the installation, unless it is marked with inAccount.
func (g *Groups) table() []operation.Row {
	return []operation.Row{
		operation.Write("CreateAccount", g.People.createAccount, "AccountId", "AccountName", "RootAccessKey"),
		operation.Read("ListAccounts", g.People.listAccounts, "NextToken"),
		operation.Write("ReopenAccount", g.People.reopenAccount, "AccountId"),
		operation.Write("OpenAccountSession", g.People.openAccountSession, "AccountId"),
		inAccount(needing(operation.Read("ListScopes", g.Doctor.listScopes, "KeyId", "CustomKeyStoreId"), scopeActions...)),
		inAccount(operation.Read("ListSignInProviders", g.People.listSignInProviders).WithoutSignature()),
		inAccount(operation.Read("BeginSignIn", g.People.beginSignIn, "ProviderId").WithoutSignature()),
		inAccount(operation.Write("RevokeSessions", g.People.revokeSessions, "RoleName", "ProviderId", "Person", "Removed").WithResources(g.People.onRevoked)),
		inAccount(onProviders("iam:CreateOpenIDConnectProvider", operation.Write("ReadmitPerson", g.People.readmitPerson, "Person"))),
		inAccount(onProviders("iam:ListOpenIDConnectProviders", operation.Read("ListRevokedPeople", g.People.listRevokedPeople))),
		inAccount(operation.Write("PutSignInClient", g.People.putSignInClient, "Issuer", "ClientId", "Url").WithResources(g.People.onSignInClient)),
		inAccount(operation.Write("DeleteSignInClient", g.People.deleteSignInClient, "ProviderId").WithResources(g.People.onSignInClient)),
		inAccount(onProviders("iam:ListOpenIDConnectProviders", operation.Read("ListSignInClients", g.People.listSignInClients))),
		inAccount(operation.Write("PutIssuerAuthorities", g.People.putIssuerAuthorities, "ProviderId").WithResources(g.People.onIssuer)),
		inAccount(operation.Read("CheckIssuer", g.People.checkIssuer, "ProviderId").WithResources(g.People.onIssuer)),
		operation.Write("DeliverTrail", g.Trail.deliverTrail),
		operation.Read("ReadTrail", g.Trail.readTrail, "Position", "Since", "WaitSeconds", "Paused", "Exporter"),
		operation.Write("ForgetTrailExporter", g.Trail.forgetTrailExporter, "Exporter"),
		operation.Read("GetTrailRetention", g.Installation.getTrailRetention),
		operation.Write("PutTrailRetention", g.Installation.putTrailRetention, "Days", "BackupBytes", "WithoutLogFiles"),
		whileClosed(operation.Write("BeginBackup", g.Installation.beginBackup, "Close", "FileId", "DamagedKeys")),
		whileClosed(operation.Write("BackUpClusters", g.Installation.backUpClusters, "Checkpoints")),
		whileClosed(operation.Write("EndBackup", g.Installation.endBackup, "Elsewhere", "FileId")),
		operation.Write("BeginContinuousBackup", g.Installation.beginContinuousBackup, "Run", "Number"),
		whileClosed(operation.Write("EndContinuousBackup", g.Installation.endContinuousBackup, "Run", "Number")),
		whileClosed(operation.Write("ReportContinuousBackups", g.Installation.reportContinuousBackups, "Expected", "Request")),
		operation.Write("RotateRootKey", g.Installation.rotateRootKey),
		operation.Write("AdoptRecords", g.Installation.adoptRecords),
		operation.Read("GetRootKeyRotation", g.Installation.getRootKeyRotation),
		operation.Write("ReplaceSecrets", g.Installation.replaceSecrets, "WithoutRotation"),
		operation.Read("ListSeals", g.Installation.listSeals),
		operation.Read("CheckInstallation", g.Doctor.checkInstallation),
		operation.Read("ListLostChanges", g.Doctor.listLostChanges),
		operation.Write("ConfirmLostChanges", g.Doctor.confirmLostChanges, "LossId"),
		operation.Read("DescribeInstallation", g.Installation.describeInstallation),
		operation.Write("PutEnclaveRoots", g.Keys.putEnclaveRoots),
		operation.Read("ListEnclaveRoots", g.Keys.listEnclaveRoots),
		operation.Write("AttestTestEnclave", g.Keys.attestTestEnclave, "AgeSeconds"),
		operation.Write("AdvanceClock", g.Installation.advanceClock, "Seconds"),
		operation.Write("ConfirmClock", g.Installation.confirmClock),
		inAccount(operation.Read("GetClock", g.Installation.getClock)),
		inAccount(g.People.onPrincipal(operation.Read("ExplainPermission", g.People.explainPermission, "PrincipalArn", "ActionName", "KeyId"))),
		inAccount(setCurrent(operation.Read("GetCallerPermissions", g.People.getCallerPermissions, "KeyId", "Actions")).WithOwnAuthorization()),
		inAccount(whileClosed(g.HSMs.onHsm(operation.Read("GetHsmAuditLog", g.HSMs.getHsmAuditLog, "HsmId", "NextToken", "Newest")))),
		// Every user of the machine can see on which ports processes listen, so this needs no permission.
		inAccount(operation.Read("GetHsmAddresses", g.HSMs.getHsmAddresses).WithOwnAuthorization()),
		operation.Read("ListMachines", g.HSMs.listMachines),
		inAccount(g.HSMs.likeListMachines(operation.Read("ListHsmMachines", g.HSMs.listHsmMachines))),
		operation.Read("ListCopies", g.HSMs.listCopies, "BackupId"),
		setCurrent(operation.Read("LocateKey", g.Keys.locateKey, "KeyId", "Label", "OnlyFiles")),
		setCurrent(operation.Read("TraceCiphertext", g.Keys.traceCiphertext, "AccountId")),
		setCurrent(operation.Write("ReturnKeys", g.Keys.returnKeys, "DryRun", "Username")),
		setCurrent(operation.Write("ResetKeyPolicy", g.Keys.resetKeyPolicy)),
		inAccount(setCurrent(operation.Write("SetCiphertextFormat", g.Keys.setCiphertextFormat, "KeyId", "Format", "DryRun"))),
		operation.Write("ForgetBackupFiles", g.Installation.forgetBackupFiles, "FileIds"),
		operation.Write("PurgeDeletedKeys", g.Keys.purgeDeletedKeys),
		operation.Write("ForgetMachine", g.HSMs.forgetMachine, "Machine", "AcceptLoss"),
		inAccount(g.HSMs.onCluster(operation.Read("ListHsmUsers", g.HSMs.listHsmUsers, "ClusterId"))),
		inAccount(g.HSMs.onCluster(operation.Read("InspectHsmKeys", g.HSMs.inspectHsmKeys, "ClusterId", "MaxResults"))),
		inAccount(g.HSMs.onCluster(operation.Write("RestoreKeys", g.HSMs.restoreKeys, "ClusterId", "KeyIds", "Labels", "BackupId", "Username", "DryRun",
			"AllowDuplicateLabels"))),
		inAccount(g.HSMs.onCluster(operation.Read("FindLostKeys", g.HSMs.findLostKeys, "ClusterId"))),
		inAccount(needing(operation.Read("FindLastCopies", g.HSMs.findLastCopies, "BackupIds"),
			"cloudhsm:DescribeBackups", "kms:ListKeys", "kms:ListAliases")),
		inAccount(needing(operation.Read("GetClusterQuotas", g.HSMs.getClusterQuotas), "cloudhsm:DescribeClusters")),
		inAccount(needing(operation.Read("CheckKeyStoreRecords", g.HSMs.checkKeyStoreRecords), "kms:DescribeCustomKeyStores")),
		inAccount(g.HSMs.onHsm(operation.Write("AcceptHsmLoss", g.HSMs.acceptHsmLoss, "HsmId"))),
		inAccount(operation.Read("GetKeyStoreSessions", g.HSMs.getKeyStoreSessions, "CustomKeyStoreId")),
		inAccount(operation.Read("GetLastConnectionError", g.HSMs.getLastConnectionError, "CustomKeyStoreId")),
		inAccount(operation.Read("ListOrphanedKeyMaterial", g.HSMs.listOrphanedKeyMaterial, "CustomKeyStoreId")),
		inAccount(operation.Write("DeleteOrphanedKeyMaterial", g.HSMs.deleteOrphanedKeyMaterial,
			"CustomKeyStoreId", "KeyArn")),
		inAccount(likeUpdate(operation.Read("FindKeyMaterial", g.HSMs.findKeyMaterial, "CustomKeyStoreId"))),
		inAccount(likeUpdate(operation.Write("BackUpKeyMaterial", g.HSMs.backUpKeyMaterial, "CustomKeyStoreId"))),
		inAccount(likeUpdate(operation.Read("CompareKeyMaterial", g.HSMs.compareKeyMaterial,
			"CustomKeyStoreId", "ClusterId", "BackupId"))),
		inAccount(needing(operation.Read("TestKeyStore", g.HSMs.testKeyStore, "CustomKeyStoreId"),
			"kms:ConnectCustomKeyStore")),
		inAccount(operation.Read("GetProxyHealth", g.HSMs.getProxyHealth, "CustomKeyStoreId")),
		inAccount(setCurrent(operation.Write("AcceptExternalKey", g.Keys.acceptExternalKey, "KeyId"))),
		inAccount(operation.Read("DiagnoseKeyStore", g.Doctor.diagnoseKeyStore, "CustomKeyStoreId")),
		inAccount(needing(operation.Read("DiagnoseScope", g.Doctor.diagnoseScope), "keyward:DiagnoseKeyStore")),
		operation.Write("CreateKey", g.Keys.createKey, "KeyId"),
		operation.Read("CheckKeyMaterial", g.Keys.checkKeyMaterial, "KeyId"),
		setCurrent(operation.Read("CheckAccessKey", g.People.checkAccessKey, "AccessKeyId")),
		g.People.likeIAM(operation.Write("CreateAccessKey", g.People.createAccessKey, "UserName", "AccessKeyId")),
		inAccount(operation.Read("ListWarnings", g.Doctor.listWarnings)),
		inAccount(operation.Read("ListEndings", g.Doctor.listEndings)),
		// Whoever may end a power must be able to know when it ends, so this needs no permission.
		inAccount(operation.Read("GetOutageGrace", g.Common.getOutageGrace).WithOwnAuthorization()),
		inAccount(likeReading(operation.Read("ListKeyAccess", g.Keys.listKeyAccess, "KeyId", "PrincipalArns", "MaxResults", "NextToken"))),
		inAccount(needing(setCurrent(operation.Read("ListLockedKeys", g.Keys.listLockedKeys, "KeyId", "WithoutPrincipalArn")),
			"kms:ListKeys", "iam:GetAccountAuthorizationDetails")),
		inAccount(likeReadingUsers(operation.Read("ListUserActivity", g.People.listUserActivity, "MaxResults", "NextToken"))),
		inAccount(likeReading(operation.Read("ListAdministrators", g.People.listAdministrators))),
		inAccount(likeListRoles(operation.Read("ListTrustedEntities", g.People.listTrustedEntities, "MaxResults", "NextToken"))),
		inAccount(setCurrent(operation.Read("RehearseIamCalls", g.People.rehearseIamCalls, "KeyIds")).WithOwnAuthorization()),
		inAccount(operation.Read("CheckPolicy", g.Keys.checkPolicy, "PolicyType", "KeyId").WithOwnAuthorization()),
		inAccount(needing(setCurrent(operation.Read("ListEndingKeys", g.Keys.listEndingKeys, "WithinDays", "MaxResults", "NextToken")), "kms:ListKeys")),
		inAccount(setCurrent(operation.Read("FindKeys", g.Keys.findKeys, "Text", "KeyStates", "CustomKeyStoreId", "Origins", "KeySpecs", "TagKey", "TagValue",
			"SortBy", "MaxResults", "NextToken")).WithOwnAuthorization()),
		inAccount(needing(g.Keys.inventoryRow("ListKeyInventory", false), "kms:ListKeys")),
		g.Keys.inventoryRow("ListInstallationKeys", true),
		inAccount(g.Keys.likeListingAllKeys(setCurrent(operation.Read("GetKeyReport", g.getKeyReport, "KeyId", "NextToken")))),
		inAccount(needing(operation.Read("GetActivity", g.Trail.getActivity), "cloudtrail:LookupEvents")),
		inAccount(needing(operation.Read("GetOverload", g.Doctor.getOverload), "cloudtrail:LookupEvents")),
		inAccount(needing(operation.Read("GetHistory", g.Trail.getHistory, "Resources", "Since", "MaxResults", "NextToken"), "cloudtrail:LookupEvents")),
		inAccount(needing(operation.Read("FindEvents", g.Trail.findEvents, "LookupAttributes", "OnlyRefused", "StartTime", "EndTime",
			"OnlyDenied", "OnlyCryptographic", "RequestId", "AuthorizationId", "ResolveNames",
			"MaxResults", "NextToken"), "cloudtrail:LookupEvents")),
		inAccount(likeIAMToolbox(operation.Read("ExplainRefusal", g.People.explainRefusal, "AuthorizationId"))),
		inAccount(needing(operation.Read("GetKeyUse", g.Trail.getKeyUse, "KeyId", "Since", "Until"), "cloudtrail:LookupEvents")),
	}
}

// setCurrent makes the answer include what other processes have just changed.
func setCurrent(row operation.Row) operation.Row {
	row.Current = true
	return row
}

// whileClosed lets an operation that backups need work in a closed installation.
func whileClosed(row operation.Row) operation.Row {
	row.WhileClosed = true
	return row
}

// needing makes a row need permission for other actions instead of its own.
func needing(row operation.Row, actions ...string) operation.Row {
	return row.WithResources(func(context.Context, *operation.Call, any) (all []operation.Resource, err error) {
		for _, action := range actions {
			all = append(all, operation.Resource{ARN: "*", Action: action})
		}
		return all, nil
	})
}

// likeIAM makes CreateAccessKey need IAM's permission, too. Otherwise callers without it could become administrators.
func (s *PeopleService) likeIAM(row operation.Row) operation.Row {
	return row.WithResources(func(ctx context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
		return iam.NewAccessKeyOf(ctx, s.Identity, c, in.(*CreateAccessKeyInput).UserName)
	})
}

// deliverTrail writes the files that are due later.
func (s *TrailService) deliverTrail(ctx context.Context, _ *operation.Call, _ *DeliverTrailInput) (*operation.Void, error) {
	return nil, s.Trail.Deliver(ctx)
}
