package life

import (
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/services/kms/keys"
)

// cutoffSlack covers clock skew, and keys that were being created while a backup was made. It cannot
// select a deleted key, because a deletion takes at least seven days.
const cutoffSlack = 10 * time.Minute

// Cutoff selects the keys and key material that a restore has left behind. Anything older that the
// restored backup lacked had been deleted. The zero value selects everything.
type Cutoff struct {
	Restored time.Time // when the restored backup was made
	File     time.Time // when the backup with the keys was made
}

// Includes reports whether something that was created at a time is newer than the restored backup.
func (c Cutoff) Includes(created time.Time) bool {
	return c.Restored.IsZero() || created.After(c.Restored.Add(-cutoffSlack))
}

// IncludesMaterial is Includes for key material of k. Imports have no date, so the file's date counts.
func (c Cutoff) IncludesMaterial(k *keys.Key, m *keys.MaterialRecord) bool {
	return c.Includes(k.Created) || c.Includes(m.Rotated) || k.Imported() && !c.File.Before(c.Restored)
}

// Deletions are what this installation's audit log shows about a key. Events give no material ID
// for asymmetric and HMAC keys, so "" stands for their only key material.
type Deletions struct {
	Key      bool
	Related  bool     // a related multi-Region key or its imported key material was deleted
	Material []string // IDs of imported key material
	Expired  []string // IDs of key material that was imported again after the file was made, and has expired
}

// Selection says what may return from a backup.
type Selection struct {
	Cutoff  Cutoff
	Deleted Deletions
}

// Reasons why a Selection leaves something in the backup.
const (
	SkippedAsOlder   = "it is older than the restored backup"
	SkippedAsDeleted = "it was deleted in this installation"
)

// Obstacle is the reason why a key cannot return, in words for the operator.
type Obstacle string

func (o Obstacle) Error() string { return string(o) }

// The obstacles that this package finds.
const (
	ErrOtherKey Obstacle = "the installation has a different key with this ID"
	ErrManaged  Obstacle = "an AWS managed key never encrypts data in keyward, and nobody could enable it"
	ErrNoCopy   Obstacle = "the backup's copy of its key material is corrupted; try another backup"

	ErrPrimaryEnds  Obstacle = "its primary key is pending deletion; cancel that first"
	ErrPrimaryEmpty Obstacle = "its primary key has no key material; return or import that first"

	ErrNoKeyStore Obstacle = "its custom key store does not exist; " +
		"restore the backup as a separate installation, and decrypt your data there"
	ErrExternalKeyInUse Obstacle = "another KMS key uses its external key"

	ErrOlderNodes Obstacle = "nodes of the previous release cannot use its ciphertext format; " +
		"finish the upgrade first"
)

// Merged is the result of Merge.
type Merged struct {
	Key    *keys.Key // afterwards; nil if it stays missing
	Added  bool      // it was missing
	Gains  []Gain    // of existing keys
	Lacked []string  // IDs of needed key material that has expired, or is corrupted in the backup
	// Skipped is why the selection has left the key or some key material in the backup, or "".
	Skipped string
}

// Gain is key material that an existing key has received.
type Gain struct {
	Key         *keys.Key
	MaterialIDs []string
}

// Merge adds a key from a backup, or the key material that it lacks, to the installation's keys with
// that ID. It changes the members of family, but never removes or replaces anything in them.
func (sel Selection) Merge(saved *SavedKey, family []*keys.Key, now time.Time) (Merged, error) {
	from := cloneKey(saved.Key)
	existing := keys.MemberIn(family, from)

	if existing == nil {
		if why := sel.skipsKey(saved, len(family) > 0); why != "" {
			return Merged{Skipped: why}, nil
		}
	}
	if len(family) > 0 && !isSameKey(family[0], from) {
		return Merged{}, ErrOtherKey
	}

	m := merge{Selection: sel, from: from}
	m.removeExpired(now)

	if m.Key = existing; existing == nil {
		if err := m.add(family); err != nil {
			return Merged{}, err
		}
	}

	for _, member := range family {
		if member == existing || !from.Imported() { // imported key material belongs to one Region
			m.extend(member)
		}
	}
	m.noteLacked(saved)
	return m.Merged, nil
}

// skipsKey decides on a missing key. A replica has the key material of its relatives, so it must not
// bring back what was deleted with them.
func (sel Selection) skipsKey(saved *SavedKey, hasFamily bool) (why string) {
	switch {
	case sel.Deleted.Key, sel.Deleted.Related && (!hasFamily || saved.Key.Imported()):
		return SkippedAsDeleted
	case !sel.Cutoff.Includes(saved.Key.Created), !hasFamily && !sel.Cutoff.Includes(saved.FirstCreated):
		return SkippedAsOlder
	default:
		return ""
	}
}

// isSameKey is false for a key that was created again with an ID of the operator's choice, unless it
// can hold the key material of both.
func isSameKey(a, b *keys.Key) bool {
	if a.Spec != b.Spec || a.Usage != b.Usage || a.Origin != b.Origin {
		return false
	}
	if a.StoreID != b.StoreID || a.Material.BackingKeyID != b.Material.BackingKeyID {
		return false
	}

	hasOneMaterial := a.Spec != types.KeySpecSymmetricDefault
	return !hasOneMaterial || a.Material.ID == "" || b.Material.ID == "" || a.Material.ID == b.Material.ID
}

func cloneKey(k *keys.Key) *keys.Key {
	clone := *k
	clone.Others = slices.Clone(k.Others)
	return &clone
}

// merge is a Merge in progress.
type merge struct {
	Selection
	Merged
	from *keys.Key // the backup's record
}

func (m *merge) removeExpired(now time.Time) {
	for _, material := range m.from.Materials() {
		if isDue(material.ValidTo, now) || m.isListed(m.Deleted.Expired, material) {
			removeMaterial(material)
		}
	}
}

func (m *merge) isListed(ids []string, material *keys.MaterialRecord) bool {
	return slices.Contains(ids, material.ID) || slices.Contains(ids, "")
}

// add sets Key and Added.
func (m *merge) add(family []*keys.Key) (err error) {
	k := cloneKey(m.from)

	switch {
	case k.Managed:
		err = ErrManaged
	case len(family) > 0:
		err = m.join(k, family)
	default:
		err = standAlone(k)
	}
	if err != nil {
		return err
	}

	k.Version++
	k.DeletionDate = time.Time{}
	k.PendingWindow = 0
	become(k, types.KeyStateDisabled)
	disableIfIncomplete(k)

	m.Key = k
	m.Added = true
	return nil
}

// standAlone prepares a key without related keys in the installation.
func standAlone(k *keys.Key) error {
	if !k.Material.Present() && !k.Imported() && !k.InCluster() {
		return ErrNoCopy
	}
	if k.MultiRegion() {
		k.PrimaryRegion = k.Scope.Region
	}

	// Only an import could fill an empty record, and no ciphertext needs pending key material.
	k.Others = slices.DeleteFunc(k.Others, func(m keys.MaterialRecord) bool {
		return !m.Present() && (!k.Imported() || isPending(&m))
	})
	return nil
}

// join makes k a replica of the installation's primary key, whatever its role was in the backup.
func (m *merge) join(k *keys.Key, family []*keys.Key) error {
	primary := family[max(slices.IndexFunc(family, (*keys.Key).Primary), 0)]
	switch {
	case primary.State == types.KeyStatePendingDeletion:
		return ErrPrimaryEnds
	case primary.Material.ID == "":
		return ErrPrimaryEmpty
	}

	share(k, primary)
	m.copyMaterial(k)
	return nil
}

// extend adds to Gains.
func (m *merge) extend(k *keys.Key) {
	ids := m.copyMaterial(k)
	if len(ids) == 0 {
		return
	}

	// An import would enable the key, but nothing from a backup is used without the operator's review.
	switch {
	case !complete(k):
	case k.State == types.KeyStatePendingImport:
		k.State = types.KeyStateDisabled
	case k.Settled == types.KeyStatePendingImport:
		k.Settled = types.KeyStateDisabled
	}
	m.Gains = append(m.Gains, Gain{k, ids})
}

// copyMaterial gives k the selected key material that it lacks, and returns the IDs.
func (m *merge) copyMaterial(k *keys.Key) (ids []string) {
	for _, material := range m.from.Materials() {
		if !LacksMaterial(k, material) {
			continue
		}
		if why := m.skipsMaterial(material); why != "" {
			m.Skipped = why
			continue
		}

		addMaterial(k, m.from, material)
		ids = append(ids, material.ID)
	}
	return ids
}

// LacksMaterial reports whether k needs key material to decrypt what the backup's key has encrypted.
func LacksMaterial(k *keys.Key, material *keys.MaterialRecord) bool {
	if !material.Present() {
		return false
	}
	if own := k.Record(material.ID); own != nil {
		return k.Imported() && !own.Present()
	}
	return !isPending(material)
}

// isPending reports whether key material waits for a rotation, and so has not encrypted anything.
func isPending(m *keys.MaterialRecord) bool {
	return m.State == types.KeyMaterialStatePendingRotation ||
		m.State == types.KeyMaterialStatePendingMultiRegionImportAndRotation
}

func (m *merge) skipsMaterial(material *keys.MaterialRecord) (why string) {
	switch {
	case m.isListed(m.Deleted.Material, material):
		return SkippedAsDeleted
	case !m.Cutoff.IncludesMaterial(m.from, material):
		return SkippedAsOlder
	default:
		return ""
	}
}

// addMaterial fills the record of deleted key material, or adds key material that only decrypts.
// material belongs to from.
func addMaterial(k, from *keys.Key, material *keys.MaterialRecord) {
	if k.Imported() && k.Material.ID == "" { // nothing was ever imported
		copyRecords(k, from)
	}
	k.Others = slices.Clone(k.Others)

	if own := k.Record(material.ID); own != nil {
		own.Wrapped = material.Wrapped
		own.ValidTo = material.ValidTo
		own.Imported = material.Imported
		return
	}

	added := *material
	added.State = types.KeyMaterialStateNonCurrent
	k.Others = append(k.Others, added)
}

// noteLacked sets Lacked.
func (m *merge) noteLacked(saved *SavedKey) {
	if saved.Key.InCluster() {
		return
	}

	for _, material := range saved.Key.Materials() {
		wasUsable := material.Present() || !saved.Key.Imported() || slices.Contains(saved.Corrupted, material.ID)
		if !wasUsable || isPending(material) || m.from.Record(material.ID).Present() {
			continue
		}

		own := m.Key.Record(material.ID)
		if (own == nil || !own.Present()) && m.skipsMaterial(material) == "" {
			m.Lacked = append(m.Lacked, material.ID)
		}
	}
}
