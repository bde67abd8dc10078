// Package operator serves the API "keyward": what people who run an installation do and no API of AWS covers. Its
// operations are rows like all others, so every call is signed, authorized, validated and recorded with its caller. Only the
// steps of a sign-in have no signature.
//
// To add an operation, write its input and output types and its handler, add a row to table, and list the input's members
// in internal/api/wire/validation/keyward-members.csv. Clients call it by name (package operatorclient). A new row is a
// power of the installation (powers.go); mark it with inAccount if it ends at the caller's account.
// TestPermissionsOfOperators in package server writes the rows into docs/reference.md.
package operator

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/iam"
	"keyward/internal/services/identity/review"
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

// Config is what a Service needs; every field without another comment is required.
type Config struct {
	// FirstAccount is the account that the installation began with. Its administrators run the installation.
	FirstAccount string
	FirstRegion  string
	Identity     *identity.Service
	SignIn       *sts.SignIn
	Keys         *kms.Service
	Clusters     *cloudhsm.Service
	Stores       Stores
	HSMs         HSMs
	Machines     Machines // nil if the HSMs run on this machine
	Trail        Trail
	Refusals     Refusals
	Clock        Clock
	Horizon      Horizon
	Secrets      KnownSecrets
	Enclaves     Enclaves
	Backups      Backups
	Database     Database
	Disks        Disks
	Closing      Closing
	RootKey      RootKey
	Replacer     Replacer
	Trials       Trials
	Graces       Graces // nil without nodes
	LostChanges  LostChanges
	// EarlierNodes reports whether a node of a release up to 0.4.0 runs.
	EarlierNodes func(context.Context) (bool, error)
	// Serving reports false when the process stops or the installation is closed. Calls that wait for news then return.
	Serving func() bool
	// Restored makes the key store on a cluster notice that keys were restored.
	Restored func(ctx context.Context, clusterID string) error
	// HardwareRisk returns a warning if only TPMs and devices unlock the root key, or "".
	HardwareRisk func(context.Context) (string, error)
	// ProxyWarnings returns warnings about the proxies in front of this process.
	ProxyWarnings func() []string
	// Files are what people on the installation's machine have, for diagnoses.
	Files Files
	// Within returns an HTTP client for reads on behalf of a call (wire.Handler.Within).
	Within func(*operation.Call) aws.HTTPClient
	Log    *slog.Logger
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
	// CheckProxy checks the proxy of an external key store, if it is connected.
	CheckProxy(ctx context.Context, scope arn.Scope, storeID string) (h keystore.ProxyHealth, connected bool)
	// AcceptKey lets a key of an external key store encrypt with its present external key.
	AcceptKey(ctx context.Context, call *operation.Call, k *keys.Key) (changed bool, err error)
}

// HSMs are the installation's HSM processes.
type HSMs interface {
	// AuditLog reads a page of an HSM's own log of management commands, from a sequence number on.
	AuditLog(ctx context.Context, hsmID string, from uint64) (hsmproto.AuditLogReply, error)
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
	// History returns the changes of resources.
	History(ctx context.Context, h cloudtrail.History) (all []types.Event, token string, err error)
	// Find returns the events that have several properties.
	Find(ctx context.Context, f cloudtrail.Filter) (cloudtrail.Found, error)
	// Minutes returns the cryptographic calls by minute, and until when the counts may be too low.
	Minutes(ctx context.Context, scope arn.Scope, last int64) (all []cloudtrail.Minute, uncounted time.Time, err error)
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

// Service answers the API. It may be used concurrently.
type Service struct {
	config  Config
	rows    []operation.Row
	reviews review.Queue
}

// New makes a Service.
func New(c Config) *Service {
	s := &Service{config: c}
	s.rows = s.guardPowers(s.table())
	return s
}

// API lists the operations.
func (s *Service) API() operation.Service {
	return operation.Service{SigningName: SigningName, Target: Target, EventSource: EventSource, Rows: slices.Clone(s.rows)}
}

// table returns the rows. Each is a power of the installation, unless it is marked with inAccount.
func (s *Service) table() []operation.Row {
	return []operation.Row{
		operation.Write("CreateAccount", s.createAccount, "AccountId", "AccountName", "RootAccessKey"),
		operation.Read("ListAccounts", s.listAccounts, "NextToken"),
		inAccount(operation.Read("ListSignInProviders", s.listSignInProviders).WithoutSignature()),
		inAccount(operation.Read("BeginSignIn", s.beginSignIn, "ProviderId").WithoutSignature()),
		inAccount(operation.Read("RedeemSignInCode", s.redeemSignInCode, "ProviderId", "RedirectUri").WithoutSignature()),
		inAccount(operation.Read("ListSignInRoles", s.listSignInRoles).WithoutSignature()),
		inAccount(operation.Write("RevokeSessions", s.revokeSessions, "RoleName", "ProviderId", "Person", "Removed").WithResources(s.onRevoked)),
		inAccount(onProviders("iam:CreateOpenIDConnectProvider", operation.Write("ReadmitPerson", s.readmitPerson, "Person"))),
		inAccount(onProviders("iam:ListOpenIDConnectProviders", operation.Read("ListRevokedPeople", s.listRevokedPeople))),
		inAccount(operation.Write("PutSignInClient", s.putSignInClient, "Issuer", "ClientId", "Url").WithResources(s.onSignInClient)),
		inAccount(operation.Write("DeleteSignInClient", s.deleteSignInClient, "ProviderId").WithResources(s.onSignInClient)),
		inAccount(onProviders("iam:ListOpenIDConnectProviders", operation.Read("ListSignInClients", s.listSignInClients))),
		inAccount(operation.Write("PutIssuerAuthorities", s.putIssuerAuthorities, "ProviderId").WithResources(s.onIssuer)),
		inAccount(operation.Read("CheckIssuer", s.checkIssuer, "ProviderId").WithResources(s.onIssuer)),
		operation.Write("DeliverTrail", s.deliverTrail),
		operation.Read("ReadTrail", s.readTrail, "Position", "Since", "WaitSeconds"),
		whileClosed(operation.Write("BeginBackup", s.beginBackup, "Close", "FileId", "DamagedKeys")),
		whileClosed(operation.Write("BackUpClusters", s.backUpClusters)),
		whileClosed(operation.Write("EndBackup", s.endBackup, "Elsewhere")),
		operation.Write("RotateRootKey", s.rotateRootKey),
		operation.Write("AdoptRecords", s.adoptRecords),
		operation.Read("GetRootKeyRotation", s.getRootKeyRotation),
		operation.Write("ReplaceSecrets", s.replaceSecrets, "WithoutRotation"),
		operation.Read("ListSeals", s.listSeals),
		operation.Read("CheckInstallation", s.checkInstallation),
		operation.Read("ListLostChanges", s.listLostChanges),
		operation.Write("ConfirmLostChanges", s.confirmLostChanges, "LossId"),
		operation.Read("DescribeInstallation", s.describeInstallation),
		operation.Write("PutEnclaveRoots", s.putEnclaveRoots),
		operation.Read("ListEnclaveRoots", s.listEnclaveRoots),
		operation.Write("AttestTestEnclave", s.attestTestEnclave, "AgeSeconds"),
		operation.Write("AdvanceClock", s.advanceClock, "Seconds"),
		operation.Write("ConfirmClock", s.confirmClock),
		inAccount(operation.Read("GetClock", s.getClock)),
		inAccount(s.onPrincipal(operation.Read("ExplainPermission", s.explainPermission, "PrincipalArn", "ActionName", "KeyId"))),
		inAccount(setCurrent(operation.Read("GetCallerPermissions", s.getCallerPermissions, "KeyId", "Actions")).WithOwnAuthorization()),
		inAccount(whileClosed(s.onHsm(operation.Read("GetHsmAuditLog", s.getHsmAuditLog, "HsmId", "NextToken", "Newest")))),
		// Every user of the machine can see on which ports processes listen, so this needs no permission.
		inAccount(operation.Read("GetHsmAddresses", s.getHsmAddresses).WithOwnAuthorization()),
		operation.Read("ListMachines", s.listMachines),
		inAccount(s.likeListMachines(operation.Read("ListHsmMachines", s.listHsmMachines))),
		operation.Read("ListCopies", s.listCopies, "BackupId"),
		setCurrent(operation.Read("LocateKey", s.locateKey, "KeyId", "Label")),
		operation.Write("ForgetBackupFiles", s.forgetBackupFiles, "FileIds"),
		operation.Write("PurgeDeletedKeys", s.purgeDeletedKeys),
		operation.Write("ForgetMachine", s.forgetMachine, "Machine", "AcceptLoss"),
		inAccount(s.onCluster(operation.Read("ListHsmUsers", s.listHsmUsers, "ClusterId"))),
		inAccount(s.onCluster(operation.Read("InspectHsmKeys", s.inspectHsmKeys, "ClusterId", "MaxResults"))),
		inAccount(s.onCluster(operation.Write("RestoreKeys", s.restoreKeys, "ClusterId", "KeyIds", "Labels", "BackupId", "Username", "DryRun", "AllowDuplicateLabels"))),
		inAccount(s.onCluster(operation.Read("FindLostKeys", s.findLostKeys, "ClusterId"))),
		inAccount(likeDescribeClusters(operation.Read("GetClusterQuotas", s.getClusterQuotas))),
		inAccount(s.onHsm(operation.Write("AcceptHsmLoss", s.acceptHsmLoss, "HsmId"))),
		inAccount(operation.Read("GetKeyStoreSessions", s.getKeyStoreSessions, "CustomKeyStoreId")),
		inAccount(operation.Read("GetLastConnectionError", s.getLastConnectionError, "CustomKeyStoreId")),
		inAccount(operation.Read("GetProxyHealth", s.getProxyHealth, "CustomKeyStoreId")),
		inAccount(setCurrent(operation.Write("AcceptExternalKey", s.acceptExternalKey, "KeyId"))),
		inAccount(operation.Read("DiagnoseKeyStore", s.diagnoseKeyStore, "CustomKeyStoreId")),
		operation.Write("CreateKey", s.createKey, "KeyId"),
		operation.Read("CheckKeyMaterial", s.checkKeyMaterial, "KeyId"),
		setCurrent(operation.Read("CheckAccessKey", s.checkAccessKey, "AccessKeyId")),
		s.likeIAM(operation.Write("CreateAccessKey", s.createAccessKey, "UserName", "AccessKeyId")),
		inAccount(operation.Read("ListWarnings", s.listWarnings)),
		// Whoever may end a power must be able to know when it ends, so this needs no permission.
		inAccount(operation.Read("GetOutageGrace", s.getOutageGrace).WithOwnAuthorization()),
		inAccount(likeReading(operation.Read("ListKeyAccess", s.listKeyAccess, "KeyId", "PrincipalArns", "MaxResults", "NextToken"))),
		inAccount(likeReadingUsers(operation.Read("ListUserActivity", s.listUserActivity, "MaxResults", "NextToken"))),
		inAccount(likeReading(operation.Read("ListAdministrators", s.listAdministrators))),
		inAccount(likeListRoles(operation.Read("ListTrustedEntities", s.listTrustedEntities, "MaxResults", "NextToken"))),
		inAccount(operation.Read("CheckPolicy", s.checkPolicy, "PolicyType", "KeyId").WithOwnAuthorization()),
		inAccount(likeListKeys(operation.Read("ListEndingKeys", s.listEndingKeys, "WithinDays", "MaxResults", "NextToken"))),
		inAccount(setCurrent(operation.Read("FindKeys", s.findKeys, "Text", "KeyStates", "CustomKeyStoreId", "Origins", "KeySpecs", "TagKey", "TagValue",
			"SortBy", "MaxResults", "NextToken")).WithOwnAuthorization()),
		inAccount(likeLookupEvents(operation.Read("GetActivity", s.getActivity))),
		inAccount(likeLookupEvents(operation.Read("GetHistory", s.getHistory, "Resources", "Since", "MaxResults", "NextToken"))),
		inAccount(likeLookupEvents(operation.Read("FindEvents", s.findEvents, "LookupAttributes", "OnlyRefused", "StartTime", "EndTime", "MaxResults", "NextToken"))),
		inAccount(likeIAMToolbox(operation.Read("ExplainRefusal", s.explainRefusal, "AuthorizationId"))),
		inAccount(likeLookupEvents(operation.Read("GetKeyUse", s.getKeyUse, "KeyId", "Since", "Until"))),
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

// likeIAM makes CreateAccessKey need IAM's permission, too. Otherwise callers without it could become administrators.
func (s *Service) likeIAM(row operation.Row) operation.Row {
	return row.WithResources(func(ctx context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
		return iam.NewAccessKeyOf(ctx, s.config.Identity, c, in.(*CreateAccessKeyInput).UserName)
	})
}

// deliverTrail writes the files that are due later.
func (s *Service) deliverTrail(ctx context.Context, _ *operation.Call, _ *DeliverTrailInput) (*operation.Void, error) {
	return nil, s.config.Trail.Deliver(ctx)
}
