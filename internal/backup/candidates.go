package backup

import (
	"cmp"
	"context"
	"errors"
	"math"
	"os"
	"slices"

	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmnode"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudhsm/fleet"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/material"
	"keyward/internal/storage/sqlstore"
)

// Candidate is a key in a backup that the installation may lack.
type Candidate struct {
	operator.SavedKey // with all grants
	// Source has its record, and all key material that is not in Donations.
	Source    *Source
	Donations []Donation
	// Unverified is set if its records failed their integrity check.
	Unverified bool
	// Outcome is the plan after KeyReturn.Plan, and the result after KeyReturn.Run.
	Outcome operator.ReturnedKey

	corrupted []string // IDs of key material
	isPartial bool     // the file was written while the key's grants were returning
}

// RevokedGrants returns the IDs of the returning grants that were revoked after the backup.
func (c *Candidate) RevokedGrants() (ids []string) {
	revoked := slices.Sorted(slices.Values(c.Outcome.Later.RevokedGrants))

	for _, g := range c.Grants {
		if _, found := slices.BinarySearch(revoked, g.ID); found {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

func (c *Candidate) lacksBackingKey() bool {
	return c.Key.InCluster() && c.Outcome.Problem == "" && c.Parcel == nil
}

// Problems of a key's records in a backup.
const (
	unreadableInFile = "its record in the backup is corrupted; try another backup"
	unprovedInFile   = "its records in the backup cannot be verified; add --passphrase-file if the backup " +
		"has an earlier root key, or try another backup"
)

// readCandidates returns keys without their key material in HSMs.
func (r *KeyReturn) readCandidates(
	ctx context.Context, source *Source, file *installation.Installation, found []sqlstore.FoundKey,
) ([]*Candidate, error) {
	partial, err := file.DB.KeysAwaitingGrants(ctx)
	if fault.UnlessNoProof(err) != nil {
		return nil, err
	}

	all := make([]*Candidate, len(found))
	for n, k := range found {
		if all[n], err = r.readCandidate(ctx, file, k); err != nil {
			return nil, err
		}

		all[n].Source = source
		all[n].isPartial = slices.Contains(partial, k.ARN())
	}

	r.noteAccess(ctx, source, file, all)
	return all, nil
}

// compareForReturn is the order in which keys must return: by key store, because a call serves only
// one, and with each primary key before its replicas.
func compareForReturn(a, b *keys.Key) int {
	rank := func(k *keys.Key) int {
		if k.Primary() {
			return 0
		}
		return 1
	}

	return cmp.Or(
		cmp.Compare(a.StoreID, b.StoreID),
		cmp.Compare(a.ID, b.ID),
		cmp.Compare(rank(a), rank(b)),
		cmp.Compare(a.ARN(), b.ARN()),
	)
}

func (r *KeyReturn) readCandidate(ctx context.Context, file *installation.Installation, k sqlstore.FoundKey) (*Candidate, error) {
	c := new(Candidate)
	c.Key = k.Key

	if !k.Readable {
		c.Outcome.Problem = unreadableInFile
		return c, nil
	}

	for _, m := range material.NewDefaultStore(file.Root).Damaged(k.Key) {
		c.corrupted = append(c.corrupted, m.ID)
	}

	// The installation may not have the secret of a later rotation.
	for _, m := range k.Materials() {
		if bare, err := file.Root.Uncover(m.Wrapped); err == nil {
			m.Wrapped = bare
		}
	}

	err := c.readRecords(ctx, file, r.DefaultPolicy)
	if err != nil && !errors.Is(err, fault.ErrDamaged) {
		return nil, err
	}

	// Key material authenticates itself, so the operator may accept the rest of a single record.
	c.Unverified = err != nil || !k.Proved
	if c.Unverified && (!r.DefaultPolicy || len(r.Names) == 0) {
		c.Outcome.Problem = unprovedInFile
	}

	if r.DefaultPolicy {
		k.Policy = keys.DefaultPolicy(k.Scope.Account)
		k.Bound = nil
	}
	return c, nil
}

// readRecords reads what belongs to the key. It omits the records that fail their integrity check.
func (c *Candidate) readRecords(ctx context.Context, file *installation.Installation, withoutGrants bool) (err error) {
	store := file.DB.KMS()
	k := c.Key

	c.FirstCreated = k.Created
	if k.MultiRegion() {
		related, err := store.Related(sqlstore.WithoutChecks(ctx), k.Scope.Account, k.ID)
		if err != nil {
			return err
		}

		for _, other := range related {
			c.RelatedRegions = append(c.RelatedRegions, other.Scope.Region)
			if other.Created.Before(c.FirstCreated) {
				c.FirstCreated = other.Created
			}
		}
	}

	if k.InExternalStore() {
		external := keystore.ExternalKey{Scope: k.Scope, KeyID: k.ID, XksKeyID: k.XksKeyID()}
		if c.TestCiphertext, err = file.DB.KeyStores().TestCiphertext(ctx, external); err != nil {
			return err
		}
	}

	if !withoutGrants {
		if c.Grants, err = store.Grants(ctx, k.Scope, k.ID, keys.GrantFilter{}, math.MaxInt32); err != nil {
			return err
		}
	}
	c.Aliases, err = store.Aliases(ctx, k.Scope, k.ID, "", keys.AllAliases)
	return err
}

// addBackingKeys gives the keys in clusters their key material, as far as the file has it.
func addBackingKeys(ctx context.Context, file *installation.Installation, candidates []*Candidate) error {
	byStore := make(map[string][]*Candidate)
	for _, c := range candidates {
		if c.lacksBackingKey() {
			byStore[c.Key.StoreID] = append(byStore[c.Key.StoreID], c)
		}
	}

	for _, candidates := range byStore {
		if err := addBackingKeysOfStore(ctx, file, candidates); err != nil {
			return err
		}
	}
	return nil
}

func addBackingKeysOfStore(ctx context.Context, file *installation.Installation, candidates []*Candidate) error {
	ctx = sqlstore.WithoutChecks(ctx) // cluster backups authenticate themselves

	cluster, err := clusterInFile(ctx, file, candidates[0].Key)
	if errors.Is(err, fault.ErrNotFound) || errors.Is(err, fault.ErrDamaged) {
		return nil
	}
	if err != nil {
		return err
	}

	byID := make(map[string]*Candidate)
	var wanted []cloudhsm.KmsKey
	for _, c := range candidates {
		byID[c.Key.ID] = c
		wanted = append(wanted, cloudhsm.KmsKey{Scope: c.Key.Scope, ID: c.Key.ID, BackingKeyID: c.Key.Material.BackingKeyID})
	}

	manifest := func(b *cloudhsm.Backup) *hsmproto.Manifest { return manifestInFile(ctx, file, b) }
	found, err := cloudhsm.FindMaterial(ctx, file.DB.CloudHSM(), cluster, wanted, manifest)
	if err != nil {
		return err
	}

	for {
		found = slices.DeleteFunc(found, func(k cloudhsm.LostKey) bool {
			return len(k.Backups) == 0 || byID[k.KmsKey].Parcel != nil
		})
		if len(found) == 0 {
			return ctx.Err()
		}
		if err := exportFrom(ctx, file, found[0].Backups[0], found, byID); err != nil {
			return err
		}
	}
}

func clusterInFile(ctx context.Context, file *installation.Installation, k *keys.Key) (*cloudhsm.Cluster, error) {
	store, err := file.DB.KeyStores().KeyStore(ctx, k.Scope, k.StoreID)
	if err != nil {
		return nil, err
	}
	return file.DB.CloudHSM().Cluster(ctx, k.Scope, store.ClusterID)
}

// exportFrom takes the keys for which b is the next cluster backup to try. If b is corrupted, they
// are left for their other cluster backups.
func exportFrom(
	ctx context.Context, file *installation.Installation, b *cloudhsm.Backup,
	found []cloudhsm.LostKey, byID map[string]*Candidate,
) error {
	var listed []hsmproto.ManifestKey
	var owners []*Candidate

	for n, k := range found {
		if k.Backups[0] == b {
			listed = append(listed, k.ManifestKey)
			owners = append(owners, byID[k.KmsKey])
			found[n].Backups = k.Backups[1:]
		}
	}

	var parcels []hsmnode.Parcel
	hsm, err := openClusterBackup(ctx, file, b)
	if err == nil {
		parcels, err = hsm.Parcels(listed)
	}
	if _, local := errors.AsType[*os.PathError](err); local {
		return err
	}

	for n := range parcels {
		owners[n].BackingKey = &listed[n]
		owners[n].Parcel = &parcels[n]
	}
	return nil
}

// manifestInFile returns nil if a cluster backup cannot be read.
func manifestInFile(ctx context.Context, file *installation.Installation, b *cloudhsm.Backup) *hsmproto.Manifest {
	if stored, err := cloudhsm.ReadManifest(ctx, file.DB.CloudHSM(), file.Root, b); err == nil {
		return &stored.Manifest
	}

	hsm, err := openClusterBackup(ctx, file, b) // releases before 0.4.0 stored no manifests
	if err != nil {
		return nil
	}
	manifest, _ := hsm.Manifest()
	return manifest
}

// openClusterBackup restores an HSM in memory, with the file's own root key and shares.
func openClusterBackup(ctx context.Context, file *installation.Installation, b *cloudhsm.Backup) (*hsmnode.OpenedBackup, error) {
	path := file.Dir.Path(clusterBackupFile)

	contents, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(cloudhsm.ReadContents(ctx, file.DB.CloudHSM(), b, contents), contents.Close()); err != nil {
		return nil, err
	}

	return fleet.OpenBackup(ctx, fleet.Config{Settings: file.DB, PlatformSecret: file.PlatformSecret}, b.Mode, path)
}
