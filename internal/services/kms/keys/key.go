package keys

import (
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
)

// Key is a stored KMS key. Values from a Store are copies that the caller may modify and pass to UpdateKey.
type Key struct {
	Scope arn.Scope
	ID    string // UUID, or "mrk-" and 32 hex digits for a multi-Region key
	// Version counts changes. UpdateKey fails if it is not the current one.
	Version     int64
	Created     time.Time
	Description string
	Spec        types.KeySpec
	Usage       types.KeyUsageType
	Origin      types.OriginType
	// State is never Unavailable. Clients see that state if the material cannot be reached (KeyStores.Available).
	State        types.KeyState
	DeletionDate time.Time // zero unless the state is PendingDeletion
	// PendingWindow is the waiting period in days of a key in state PendingReplicaDeletion. It starts when the last
	// replica is deleted.
	PendingWindow int
	// Settles is when a key that is Creating or Updating enters the state Settled. It is zero in other states.
	Settles time.Time
	Settled types.KeyState
	// StoreID is the ID of the custom key store; empty for the default store.
	StoreID string
	Policy  string
	// Bound maps the principal ARNs in Policy to their unique IDs at the time of PutKeyPolicy. A new user or role with
	// the same name gets no access.
	Bound map[string]string
	Tags  []types.Tag
	// Material is the current material, which encrypts.
	Material MaterialRecord
	// Others are the other materials in the order in which they were added: earlier ones, which still decrypt, and
	// imported ones that are pending rotation.
	Others   []MaterialRecord
	Rotation Rotation
	// Managed is set for AWS managed keys.
	Managed bool
	// PrimaryRegion is the Region of the primary key of a multi-Region key; empty for single-Region keys.
	PrimaryRegion string
	// Format is that of new ciphertexts. It is zero unless HasFormat.
	Format Format

	// Incomplete is set if a part of the stored record is unreadable. Such a key cannot be stored,
	// because that would erase the part, which may be earlier key material.
	Incomplete bool
}

// ARN returns the ARN of the key.
func (k *Key) ARN() string { return k.Scope.Key(k.ID) }

// InCluster reports whether k's material is in the HSMs of a cluster.
func (k *Key) InCluster() bool { return k.StoreID != "" && !k.InExternalStore() }

// InExternalStore reports whether k is in an external key store. It then has material as in the default store, and also an external key.
func (k *Key) InExternalStore() bool { return k.Origin == types.OriginTypeExternalKeyStore }

// XksKeyID returns the ID of the external key of a key in an external key store.
func (k *Key) XksKeyID() string { return k.Material.BackingKeyID }

// MultiRegion reports whether k is a multi-Region key.
func (k *Key) MultiRegion() bool { return k.PrimaryRegion != "" }

// Primary reports whether k is the primary key of its related multi-Region keys.
func (k *Key) Primary() bool { return k.PrimaryRegion == k.Scope.Region }

// Identity returns the name under which the key is bound to ciphertexts and wrapped material. It is the ARN, without
// the Region for multi-Region keys because related keys are interchangeable.
func (k *Key) Identity() string {
	if k.MultiRegion() {
		return arn.Scope{Account: k.Scope.Account}.Key(k.ID)
	}
	return k.ARN()
}

// Due returns the time of the next automatic change: deletion, rotation, expiry of imported material or the end of a
// transient state. It is zero if no change is scheduled.
func (k *Key) Due() time.Time {
	var due time.Time
	sooner := func(t time.Time) {
		if !t.IsZero() && (due.IsZero() || t.Before(due)) {
			due = t
		}
	}
	sooner(k.DeletionDate)
	sooner(k.Settles)
	sooner(k.Material.ValidTo)
	for i := range k.Others {
		sooner(k.Others[i].ValidTo)
	}
	if k.RotationAllowed() {
		sooner(k.Rotation.Next)
		sooner(k.Rotation.Started)
	}
	return due
}

// RotationAllowed reports whether due rotations may take place. Rotations of disabled keys wait, and replicas rotate
// with their primary.
func (k *Key) RotationAllowed() bool {
	return k.State == types.KeyStateEnabled && (!k.MultiRegion() || k.Primary())
}

// RotatesAutomatically reports whether automatic rotation is enabled. A scheduled deletion suspends it.
func (k *Key) RotatesAutomatically() bool {
	return k.Rotation.Enabled && !k.DeletionScheduled()
}

// DeletionScheduled reports whether the key is pending deletion, or waits for that of its replicas.
func (k *Key) DeletionScheduled() bool {
	return k.State == types.KeyStatePendingDeletion || k.State == types.KeyStatePendingReplicaDeletion
}

// Rotation holds the rotation settings, which related multi-Region keys share.
type Rotation struct {
	Enabled bool
	Period  int       // days; set when rotation is first enabled
	Next    time.Time // next automatic rotation; zero unless enabled
	// Started is the time of the last RotateKeyOnDemand, or zero if that rotation is complete.
	Started time.Time
	// OnDemand counts all on-demand rotations of the key.
	OnDemand int
}

// MaterialRecord describes one of a key's materials. The material in it is encrypted.
type MaterialRecord struct {
	// ID is the KeyMaterialId: 64 hex digits in the default store and in external key stores, empty in clusters.
	ID string
	// Wrapped is the material encrypted with the root key. It is empty in clusters, and for deleted imported
	// material.
	Wrapped []byte
	// BackingKeyID is the id attribute of the HSM key, in lower-case hex without 0x, or the ID of the external key; empty in the default store.
	BackingKeyID string

	// State of the material; empty in clusters.
	State types.KeyMaterialState
	// Rotated is when a rotation of type RotationType made the material current; zero for the first material.
	Rotated      time.Time
	RotationType types.RotationType

	// ValidTo is when imported material expires; zero if it does not expire or was deleted.
	ValidTo time.Time
	// Imported is when key material with a ValidTo was last imported; zero if that is unknown.
	Imported time.Time
	// Description is the KeyMaterialDescription of the import.
	Description string
	// Known is set for material that an operator gave (life.Given.Material). Other installations may have the same, and they decrypt each
	// other's ciphertexts.
	Known bool
}

// Alias points to a key in the same account and Region.
type Alias struct {
	Scope   arn.Scope
	Name    string // including "alias/"
	KeyID   string
	Created time.Time
	Updated time.Time
}

// TaggedKey is a key that has tags, sorted by tag key.
type TaggedKey struct {
	ID   string
	Tags []types.Tag
}

// LastUse is the last successful cryptographic use of a key.
type LastUse struct {
	Operation types.KeyLastUsageTrackingOperation // empty if the key was never used
	Time      time.Time
	EventID   string // ID of the call's CloudTrail event
	RequestID string
}
