package keys

import (
	"context"
	"errors"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
)

// ErrDiscardPending means that a deleted key's material is about to be removed from its cluster.
var ErrDiscardPending = errors.New("kms: the key material is being discarded")

// Store stores keys, aliases and grants. Reads see all completed changes. A missing record is reported as
// fault.ErrNotFound, and one without a valid proof as fault.ErrNoProof. Pages of lists leave that out, except the aliases of one key.
type Store interface {
	Key(ctx context.Context, scope arn.Scope, id string) (*Key, error)
	Alias(ctx context.Context, scope arn.Scope, name string) (*Alias, error)
	// Keys returns up to limit key IDs greater than after, in ascending order.
	Keys(ctx context.Context, scope arn.Scope, after string, limit int) ([]string, error)
	// NextScope returns the first scope with keys that is greater than after, by account and then by
	// Region, or fault.ErrNotFound.
	NextScope(ctx context.Context, after arn.Scope) (arn.Scope, error)
	// KeyRecords is Keys with the whole records.
	KeyRecords(ctx context.Context, scope arn.Scope, after string, limit int) ([]*Key, error)
	// TaggedKeys returns up to limit keys that have tags and an ID greater than after, in ascending order of IDs.
	TaggedKeys(ctx context.Context, scope arn.Scope, after string, limit int) ([]TaggedKey, error)
	// CountKeys returns the number of keys in a scope. Its cost must not depend on that number.
	CountKeys(ctx context.Context, scope arn.Scope) (int, error)
	// CountCompactKeys returns the number of keys in all scopes that write ciphertexts in FormatCompact. It
	// reads all keys, and does not verify integrity tags.
	CountCompactKeys(ctx context.Context) (int, error)
	// Aliases returns up to limit aliases with names greater than after, in ascending order. If keyID is not empty, it
	// returns only aliases of that key.
	Aliases(ctx context.Context, scope arn.Scope, keyID, after string, limit int) ([]Alias, error)
	// AliasesOfKeys returns the aliases of a scope's keys with IDs from first to last, sorted by key and
	// name. It returns the intact ones together with a fault.IntegrityError.
	AliasesOfKeys(ctx context.Context, scope arn.Scope, first, last string) ([]*Alias, error)
	// Find returns a key of any account by its ID, which is unique within a Region.
	Find(ctx context.Context, region, id string) (*Key, error)
	// Related returns the related multi-Region keys with this ID, sorted by Region.
	Related(ctx context.Context, account, id string) ([]*Key, error)
	// WithID returns the keys of all accounts and Regions that have an ID, sorted by account and Region.
	WithID(ctx context.Context, id string) ([]*Key, error)
	// KeyIDs returns up to limit different key IDs of all scopes that are greater than after, in ascending order.
	KeyIDs(ctx context.Context, after string, limit int) ([]string, error)
	// WithIDs is WithID for several IDs.
	WithIDs(ctx context.Context, ids []string) ([]*Key, error)
	// AliasesOfIDs returns the aliases of the keys that WithIDs returns, sorted by name.
	AliasesOfIDs(ctx context.Context, ids []string) ([]*Alias, error)
	// GrantsOfIDs returns up to limit grants of the keys that WithIDs returns, in any order.
	GrantsOfIDs(ctx context.Context, ids []string, limit int) ([]Grant, error)
	// Due returns up to limit keys of all scopes whose Key.Due is not after now, in order of Key.Due.
	Due(ctx context.Context, now time.Time, limit int) ([]*Key, error)
	// Condition returns the condition of the keys in all scopes. Its cost must not depend on the number of keys, only on that of keys
	// pending deletion.
	Condition(ctx context.Context) (Condition, error)
	// NextEndings covers all accounts. Its cost must not depend on the number of keys that do not end.
	NextEndings(ctx context.Context) (NextEndings, error)
	// Expiring is Due for keys with imported key material that are not pending deletion.
	Expiring(ctx context.Context, before time.Time, limit int) ([]*Key, error)
	// Ending returns up to limit keys of a scope that end before a time, the next one first and those without a time last. The list
	// continues after the given key, or begins if that is nil. Keys with imported material are listed by Key.Due, which may be before the
	// expiry. The cost must not depend on the number of keys that do not end, except multi-Region keys.
	Ending(ctx context.Context, scope arn.Scope, after *Ending, before time.Time, limit int) ([]Ending, error)
	// LastUse returns the last use of a key from the stored events (audit.Event.Used), or zero. Uses before tracked may
	// be missing, as after a restore; tracked is zero if all uses are known. Deleting a key deletes its last use.
	LastUse(ctx context.Context, scope arn.Scope, id string) (last LastUse, tracked time.Time, err error)
	// AwaitUses waits until LastUse has all uses at this node. Uses before the returned time may be missing, because tracking
	// began then, or because of a restore or a loss of events. The time is zero if no uses are missing.
	AwaitUses(ctx context.Context) (knownSince time.Time, err error)
	// LastUses returns the last uses of some keys of a scope. It may lack uses of the last seconds.
	// A LastUse without an operation has the time when its key returned from a backup.
	LastUses(ctx context.Context, scope arn.Scope, ids []string) (map[string]LastUse, error)
	// Discards returns up to limit records added by Tx.InsertDiscard, oldest first.
	Discards(ctx context.Context, limit int) ([]*Key, error)
	// Grant returns a grant of a key.
	Grant(ctx context.Context, scope arn.Scope, keyID, grantID string) (*Grant, error)
	// Grants returns up to limit grants of a key, sorted by ID.
	Grants(ctx context.Context, scope arn.Scope, keyID string, f GrantFilter, limit int) ([]Grant, error)
	// RetirableGrants returns up to limit grants of all keys in a Region that have this retiring principal
	// (Party.Handle) and an ID greater than after, sorted by ID.
	RetirableGrants(ctx context.Context, region, retiring, after string, limit int) ([]Grant, error)
	// KeysByPolicy groups the keys of an account that have the same Region, Policy and Bound. An empty
	// account means all. It does not verify integrity tags.
	KeysByPolicy(ctx context.Context, account string, withPendingDeletion bool) ([][]KeyRef, error)
	// Change runs fn in a transaction and stores the event with it. The event is nil for background work. When Change
	// returns nil, everything is durable; otherwise nothing was changed. It may run fn several times. Earlier runs are
	// rolled back, and their additions to the event are removed.
	Change(ctx context.Context, event *audit.Event, fn func(Tx) error) error
}

// Tx is a transaction. Its reads see its own writes.
type Tx interface {
	Key(scope arn.Scope, keyID string) (*Key, error)
	Related(account, keyID string) ([]*Key, error)
	Alias(scope arn.Scope, name string) (*Alias, error)
	CountAliases(scope arn.Scope, keyID string) (int, error)
	// CountKeys returns the same as Store.CountKeys.
	CountKeys(scope arn.Scope) (int, error)
	// InsertKey adds a key. It returns fault.ErrExists if the ID is in use, and fault.ErrConflict if the key's backing
	// key is about to be removed from the cluster (keystore.UnclaimedKey). In an external key store, it returns fault.ErrExists
	// if another key has the external key, and fault.ErrNotFound if the store was deleted.
	InsertKey(*Key) error
	// ReinstateKey is InsertKey for a key from a backup. It cancels every cleanup of the key's material,
	// and returns ErrDiscardPending if one may have begun. It returns fault.ErrNotFound if the key store
	// does not exist. The key's uses are tracked from now on.
	ReinstateKey(k *Key, now time.Time) error
	// GrantCursor says how far the grants of a returning key have been stored, or is "" unless more must follow.
	GrantCursor(KeyRef) (string, error)
	SetGrantCursor(key KeyRef, cursor string) error
	// UpdateKey replaces the key and increments k.Version. It returns fault.ErrConflict if k.Version is not the current
	// one.
	UpdateKey(k *Key) error
	// DeleteKey deletes the key with its aliases and grants. It returns fault.ErrConflict if Version is not the current
	// one.
	DeleteKey(*Key) error
	InsertAlias(*Alias) error // fault.ErrExists
	UpdateAlias(*Alias) error // fault.ErrNotFound
	DeleteAlias(scope arn.Scope, name string) error
	// CountGrants returns the number of grants of a key. Its cost must not depend on that number.
	CountGrants(scope arn.Scope, keyID string) (int, error)
	// SameGrant returns the ID of the key's grant with this Fingerprint, or fault.ErrNotFound.
	SameGrant(scope arn.Scope, keyID, fingerprint string) (id string, err error)
	InsertGrant(*Grant) error                                 // fault.ErrExists
	DeleteGrant(scope arn.Scope, keyID, grantID string) error // fault.ErrNotFound
	// InsertDiscard records that the material of a deleted key in a custom key store must be discarded. It stores only
	// Scope, ID, Origin, StoreID and Material.BackingKeyID.
	InsertDiscard(*Key) error
	// DeleteDiscard deletes such a record, or returns fault.ErrNotFound.
	DeleteDiscard(scope arn.Scope, keyID string) error
	// InsertTombstone records that KMS deleted a key in a cluster, and which backing key it had. The
	// record is permanent, because a cluster backup can bring the key material back at any time.
	InsertTombstone(*Key) error
	// Replaces names a record that the transaction creates, replaces or deletes, if other processes may have cached it. They pass
	// it to Records.Forget.
	Replaces(kind, ref string) error
	// NoteKnownSecret records that the installation has had a secret that people know since then. An earlier record stays.
	NoteKnownSecret(since time.Time) error
	// HoldsDeletions reports whether an account is closed, or was reopened recently.
	HoldsDeletions(account string, now time.Time) (bool, error)
	// UpgradeFinished reports whether the nodes of older releases are shut out for good.
	UpgradeFinished() (bool, error)
	// AddEvent stores another event in addition to the one passed to Change.
	AddEvent(*audit.Event) error
}
