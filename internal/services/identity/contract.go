package identity

import (
	"cmp"
	"context"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
)

// The caller may change records that it got from a Store. Version counts a record's changes; the Update methods compare
// it. Names are unique within account and kind. Uniqueness and lookups ignore case. The JSON names are used in the
// database.

// Account is an account of the installation.
type Account struct {
	ID      string // 12 digits
	Name    string // for people; may be empty
	Created time.Time
}

// Kind is the kind of an entity.
type Kind string

// The kinds.
const (
	User  Kind = "user"
	Group Kind = "group"
	Role  Kind = "role"
)

// List is a kind of lists of entities or policies. Stores keep their lengths. A Kind is the list of all its entities.
type List string

// The other lists. All but AllPolicies belong to the policy or group with a name.
const (
	AllPolicies List = "policy"
	Attached    List = "attached" // entities that have the policy with an ARN attached
	Bounded     List = "boundary" // entities whose permissions boundary is the policy with an ARN
	Members     List = "member"   // users in the group with a name
)

// Entity is a user, a group or a role.
type Entity struct {
	Account string
	Kind    Kind
	Name    string
	ID      string // "AIDA…", "AGPA…" or "AROA…"; never reused
	Version int64
	Path    string // "/", or "/division/team/"
	Created time.Time
	// Boundary is the ARN of the permissions boundary. It is empty for groups and for entities without one.
	Boundary string
	Attached []string // ARNs of managed policies, in the order in which they were attached
	Inline   []Inline // in the order of names
	Groups   []string // of a user: names, in the order of joining
	Tags     []Tag
	Role     RoleFacts // of a role
}

// ARN returns the entity's ARN.
func (e *Entity) ARN() string { return arn.IAM(e.Account, string(e.Kind)+e.Path+e.Name) }

// Inline is an inline policy.
type Inline struct {
	Name     string `json:"name"`
	Document string `json:"document"`
}

// RoleFacts holds the fields that only roles have.
type RoleFacts struct {
	Description string `json:"description,omitempty"`
	// Trust is the trust policy.
	Trust string `json:"trust,omitempty"`
	// Bound maps ARNs in Trust to the IDs of these users and roles, so that later ones with the same name are not
	// trusted.
	Bound map[string]string `json:"bound,omitempty"`
	// MaxSession is the maximum session duration, in seconds.
	MaxSession int32 `json:"maxSession,omitempty"`
}

// Tag is a tag of an entity, a policy or a session.
type Tag struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// ManagedPolicy is a policy that can be attached to many entities.
type ManagedPolicy struct {
	Account     string // empty for AWS's managed policies
	Name        string
	ID          string // "ANPA…"
	Version     int64
	Path        string
	Description string
	Created     time.Time
	Updated     time.Time       // when the newest version was created
	Default     string          // the id of the version in effect
	Versions    []PolicyVersion // oldest first
	Next        int             // the number of the next version
	Tags        []Tag
}

// ARN returns the policy's ARN.
func (p *ManagedPolicy) ARN() string {
	account := cmp.Or(p.Account, "aws")
	return arn.IAM(account, "policy"+p.Path+p.Name)
}

// document returns the default version's document.
func (p *ManagedPolicy) document() string {
	for _, v := range p.Versions {
		if v.ID == p.Default {
			return v.Document
		}
	}
	return ""
}

// PolicyVersion is a version of a managed policy.
type PolicyVersion struct {
	ID       string    `json:"id"` // "v1"
	Document string    `json:"document"`
	Created  time.Time `json:"created"`
}

// Provider is an OpenID Connect provider. Roles may trust its tokens.
type Provider struct {
	Account     string
	URL         string // without the scheme
	Version     int64
	Plain       bool     // the scheme is http, which is allowed only for loopback addresses
	Clients     []string // accepted audiences of its tokens
	Thumbprints []string // of certificates that are trusted for it besides the system's CAs
	Authorities string   // further trusted CAs, in PEM; IAM's API can neither read nor change them
	Confined    bool     // it must not be at internal addresses; not set in the first account, nor by releases up to 0.4.0
	Created     time.Time
	Tags        []Tag
	// Registration is set if people sign in through the installation. IAM's API can neither read nor change it.
	Registration *Registration
	SealedSecret []byte // the secret of Registration.Client; empty for a public client
}

// Registration describes the installation as a client of a provider.
type Registration struct {
	URL    string `json:"url"` // the installation's address as people type it, without a path
	Client string `json:"client"`
	Post   bool   `json:"post,omitempty"` // the provider expects the secret in the form, not in the header
}

// ARN returns the provider's ARN.
func (p *Provider) ARN() string { return arn.IAM(p.Account, "oidc-provider/"+p.URL) }

// InstanceProfile passes a role to EC2's instances. keyward has none, so a profile allows nothing, but tools create one with each role.
type InstanceProfile struct {
	Account string
	Name    string
	ID      string // "AIPA…"
	Version int64
	Path    string
	Created time.Time
	RoleID  string // may be empty, or the ID of a role that an earlier release has deleted
	Tags    []Tag
}

// ARN returns the profile's ARN.
func (p *InstanceProfile) ARN() string { return arn.IAM(p.Account, "instance-profile"+p.Path+p.Name) }

// Status is the status of an access key.
type Status string

// The statuses, as in IAM's API.
const (
	Active   Status = "Active"
	Inactive Status = "Inactive"
)

// AccessKey is a long-term access key.
type AccessKey struct {
	AccessKeyID  string // "AKIA" and 16 characters of [A-Z2-7]
	Account      string
	PrincipalID  string // the user's ID, or the account's for its root user
	Status       Status
	SealedSecret []byte // sealed under the root key with a purpose that contains AccessKeyID
	Created      time.Time
	LastUsed     Use
}

// Use is the last recorded use of an access key.
type Use struct {
	Time            time.Time
	Service, Region string
}

// Session is a set of temporary credentials.
type Session struct {
	AccessKeyID  string // "ASIA" and 16 characters
	Account      string
	PrincipalID  string // of the role or user; the account's ID for its root user
	SealedSecret []byte
	TokenHash    []byte // SHA-256 of the session token
	Created      time.Time
	Expires      time.Time
	SessionFacts
}

// SessionFacts holds the properties that a session was created with.
type SessionFacts struct {
	// Kind is the operation that created the session: AssumeRole, GetSessionToken or GetFederationToken.
	Kind SessionKind `json:"kind"`
	// Name is the name of a role's session or of a federated user.
	Name string `json:"name,omitempty"`
	// Scoped sessions have session policies: Inline holds documents, Managed ARNs. One of them must allow each action
	// as well.
	Scoped  bool     `json:"scoped,omitempty"`
	Inline  []string `json:"inline,omitempty"`
	Managed []string `json:"managed,omitempty"`
	// Tags are the session's tags. Those with keys in Transitive are passed on to sessions that this one opens.
	Tags           []Tag    `json:"tags,omitempty"`
	Transitive     []string `json:"transitive,omitempty"`
	SourceIdentity string   `json:"sourceIdentity,omitempty"`
	// Provider is the ARN of the identity provider whose token opened the session.
	Provider string `json:"provider,omitempty"`
	// Claims are the condition keys from the provider's token, such as "issuer:sub".
	Claims map[string][]string `json:"claims,omitempty"`
	// Lineage is set for sessions of roles, except by releases up to 0.4.0. Read it with Session.Origin.
	Lineage *Lineage `json:"lineage,omitempty"`
}

// SessionKind is the kind of a session.
type SessionKind string

// The kinds of sessions.
const (
	RoleSession      SessionKind = "role"
	UserSession      SessionKind = "user"
	FederatedSession SessionKind = "federated"
	// OwnerSession is opened with a seal, and may do what an access key of the root user may.
	OwnerSession SessionKind = "owner"
)

// Deletion records that a service-linked role was deleted, for GetServiceLinkedRoleDeletionStatus.
type Deletion struct {
	Account string
	ID      string // "task/aws-service-role/<service>/<role>/<UUID>"
	Ended   time.Time
}

// Store stores identities. Reads see all acknowledged changes. A missing record is fault.ErrNotFound. Lists are sorted
// by name, access keys by their creation. A record without a valid proof is fault.ErrNoProof, but lists outside of a Tx leave it out.
type Store interface {
	Reader
	// Change runs fn in one transaction and stores the call's event in it; event is nil for background work. If Change
	// returns nil, everything is durable, otherwise nothing is. It may run fn several times: it rolls back earlier runs
	// and undoes their additions to the event.
	Change(ctx context.Context, event *audit.Event, fn func(Tx) error) error
	// NoteUses stores the last uses of access keys, by ID. It ignores keys that were deleted.
	NoteUses(ctx context.Context, uses map[string]Use) error
	// SessionIssuers returns the IDs of the users and roles, in all accounts, with a session that is
	// valid at a time and that has session tags or is a federated user.
	SessionIssuers(ctx context.Context, at time.Time) ([]string, error)
	// Purge deletes sessions and deletions that ended before then.
	Purge(ctx context.Context, then time.Time) error
	// PurgeSignIns deletes sign-ins that expired before then.
	PurgeSignIns(ctx context.Context, then time.Time) error
}

// Reader reads records.
type Reader interface {
	Account(ctx context.Context, id string) (*Account, error)
	Accounts(ctx context.Context) ([]*Account, error)
	// Alias returns the account's alias, or "" if it has none.
	Alias(ctx context.Context, account string) (string, error)
	Entity(ctx context.Context, account string, kind Kind, name string) (*Entity, error)
	EntityByID(ctx context.Context, id string) (*Entity, error)
	Entities(ctx context.Context, account string, kind Kind) ([]*Entity, error)
	// Listed returns the entities in a list.
	Listed(ctx context.Context, account string, list List, name string) ([]*Entity, error)
	// Count returns the length of a list. It takes the same time for any length.
	Count(ctx context.Context, account string, list List, name string) (int, error)
	// Counts returns the lengths of all lists of a kind that are not empty, by name.
	Counts(ctx context.Context, account string, list List) (map[string]int, error)
	Policy(ctx context.Context, account, name string) (*ManagedPolicy, error)
	Policies(ctx context.Context, account string) ([]*ManagedPolicy, error)
	Provider(ctx context.Context, account, url string) (*Provider, error)
	Providers(ctx context.Context, account string) ([]*Provider, error)
	InstanceProfile(ctx context.Context, account, name string) (*InstanceProfile, error)
	InstanceProfiles(ctx context.Context, account string) ([]*InstanceProfile, error)
	AccessKey(ctx context.Context, id string) (*AccessKey, error)
	// AccessKeys lists the access keys of a principal.
	AccessKeys(ctx context.Context, account, principalID string) ([]*AccessKey, error)
	Session(ctx context.Context, id string) (*Session, error)
	SignIn(ctx context.Context, id string) (*SignIn, error)
	// Revocations returns the revocations with a Name, and Barred those that refuse future tokens, sorted by Person, Name and Target.
	Revocations(ctx context.Context, account, name string) ([]*Revocation, error)
	Barred(ctx context.Context, account string) ([]*Revocation, error)
	Deletion(ctx context.Context, account, id string) (*Deletion, error)
	// Organization returns the path of the accounts in their organization, or "" if they are in none.
	Organization(ctx context.Context) (string, error)
	// ControlPolicies and Targets return the intact records by ID, and a *fault.IntegrityError if there are others.
	ControlPolicies(ctx context.Context) ([]*ControlPolicy, error)
	Targets(ctx context.Context) ([]*Target, error)
	ControlPolicy(ctx context.Context, id string) (*ControlPolicy, error)
	// Target returns NewTarget if there is no record.
	Target(ctx context.Context, id string) (*Target, error)
}

// Tx is used within a Change. Its reads see its writes.
type Tx interface {
	Reader
	// The Insert methods return fault.ErrExists if the ID or name is taken.
	InsertAccount(*Account) error
	InsertEntity(*Entity) error
	InsertPolicy(*ManagedPolicy) error
	InsertProvider(*Provider) error
	InsertInstanceProfile(*InstanceProfile) error
	InsertAccessKey(*AccessKey) error
	InsertSession(*Session) error
	InsertDeletion(*Deletion) error
	// The Update methods replace the record with the same Version and increment the argument's Version, or return
	// fault.ErrConflict. Account, kind and ID never change.
	UpdateEntity(*Entity) error
	UpdatePolicy(*ManagedPolicy) error
	UpdateProvider(*Provider) error
	UpdateInstanceProfile(*InstanceProfile) error
	// UpdateAccessKey replaces a key that the transaction has read.
	UpdateAccessKey(*AccessKey) error
	// The Delete methods return fault.ErrConflict if the record has changed or is missing.
	DeleteEntity(*Entity) error
	DeletePolicy(*ManagedPolicy) error
	DeleteProvider(*Provider) error
	DeleteInstanceProfile(*InstanceProfile) error
	DeleteAccessKey(*AccessKey) error
	// LockSessions returns the sessions of the roles of all accounts. It must be the transaction's first call. New sessions
	// and changes of sign-ins wait for the transaction's end, so that a flood of them cannot make it fail with conflicts.
	LockSessions() ([]*Session, error)
	// DeleteSessions ends sessions. It ignores missing ones.
	DeleteSessions(ids []string) error
	// SignIns returns the sign-ins with a holder's provider and subject, or all for nil. They are sorted by Expires.
	SignIns(of *Holder) ([]*SignIn, error)
	// PutSignIn inserts or replaces a sign-in.
	PutSignIn(*SignIn) error
	// DeleteSignIns ignores missing sign-ins.
	DeleteSignIns(ids ...string) error
	// PutRevocation inserts or replaces a revocation. Releases that know none can no longer open the database.
	PutRevocation(*Revocation) error
	// SetAlias replaces the account's alias; "" removes it. It returns fault.ErrExists if another account has the alias.
	SetAlias(account, alias string) error
	// SetOrganization replaces the path that Organization returns.
	SetOrganization(path string) error
	// PutControlPolicy and PutTarget insert or replace a record. Nodes of the last release would ignore it, so they require UpgradeFinished.
	PutControlPolicy(*ControlPolicy) error
	PutTarget(*Target) error
	DeleteControlPolicy(id string) error
	// UpgradeFinished reports whether the nodes of older releases are shut out for good.
	UpgradeFinished() (bool, error)
	// NoteKnownSecret records that the installation has had a secret that people know since then. An earlier record stays.
	NoteKnownSecret(since time.Time) error
	// Replaces names what the transaction changes, if other processes may have cached it. They pass it to Service.Forget.
	Replaces(kind, ref string) error
}
