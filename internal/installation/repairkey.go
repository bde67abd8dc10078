package installation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/api/policy"
	"keyward/internal/base/rootkey"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/keyspec"
	"keyward/internal/services/kms/life"
	"keyward/internal/services/kms/material"
	"keyward/internal/storage/sqlstore"
)

// KeyRepair is a request to replace the damaged parts of a key.
type KeyRepair struct {
	Key   string      // an ARN, or an ID, which names all related multi-Region keys
	From  []*keys.Key // the records with that ID in a backup
	File  string      // of that backup, for the event
	Sound bool        // that backup has verified the proofs of its records, and found no damage
	Force bool        // see RepairedKey.NeedsForce
}

// ID returns the ID in r.Key.
func (r KeyRepair) ID() string { return r.Key[strings.LastIndex(r.Key, "/")+1:] }

// RepairedKey is the result of a KeyRepair for one key.
type RepairedKey struct {
	keys.KeyRef
	Parts   []string // that can be replaced, such as "policy"
	Damaged []string // parts that cannot
	Policy  string   // the replacement, if it may differ from the policy before the damage
	Stored  bool     // Parts were replaced
	Unknown []string // IDs of key material that only the backup has, which a repair does not add
	// Unproved is set if the record lacks a valid proof, also after the repair. Only its owner can say whether its other parts are right.
	Unproved bool
}

// NeedsForce reports whether the repair may do harm. Another policy may allow more. And servers drop a changed key from their caches, which
// may have the last copy of the parts that remain damaged.
func (r RepairedKey) NeedsForce() bool { return r.Policy != "" || len(r.Damaged) > 0 }

// RepairFunc performs a KeyRepair. It returns no result for a key that the installation does not have.
type RepairFunc func(context.Context, KeyRepair) ([]RepairedKey, error)

// RepairKeys opens an installation with its seal, whether or not it runs, and calls work.
func RepairKeys(ctx context.Context, c Config, work func(*rootkey.Ring, RepairFunc) error) error {
	i, err := Open(ctx, c, Options{Mode: Change})
	if running, ok := errors.AsType[*runningError](err); ok {
		return work(running.root, running.repairKey)
	}
	if err != nil {
		return err
	}
	return errors.Join(work(i.Root, i.repairKey), i.Close())
}

func (i *Installation) repairKey(ctx context.Context, r KeyRepair) (results []RepairedKey, err error) {
	store := material.NewDefaultStore(i.Root)
	until := i.rescueUntil(ctx)
	var repaired []*keys.Key
	err = i.DB.EachKey(ctx, r.ID(), func(k sqlstore.FoundKey) {
		if r.Key == k.ID || r.Key == k.ARN() {
			result := replaceParts(store, k, r.From)
			result.Unproved = result.Unproved || !r.Sound && len(result.Parts) > 0 && i.DB.DemandsProofs()
			if !k.Proved && !k.DeletionDate.IsZero() && k.DeletionDate.Before(until) {
				k.DeletionDate = until
			}
			results, repaired = append(results, result), append(repaired, k.Key)
		}
	})
	for n, k := range repaired {
		result := &results[n]
		allowed := r.Force || !result.NeedsForce()
		if err == nil && allowed && len(result.Parts) > 0 {
			err = i.storeRepair(ctx, k, r.File, result)
		}
	}
	return results, err
}

// storeRepair fails if the key has changed since it was read.
func (i *Installation) storeRepair(ctx context.Context, k *keys.Key, file string, result *RepairedKey) error {
	event := i.Event("RestoreKey")
	event.Caller.Account, event.Region = k.Scope.Account, k.Scope.Region
	event.Details.Add("keyId", k.ARN())
	event.Details.Add("restored", result.Parts)
	event.Details.Add("file", file)
	event.Details.Add("forced", result.NeedsForce())
	if result.Unproved {
		ctx = sqlstore.WithoutProofs(ctx)
	}
	records := keys.NewRecords(i.DB.KMS(), nil, nil) // names the key in the log that nodes follow
	if err := records.Change(ctx, event, keys.OneKey(k), func(tx keys.Tx) error { return tx.UpdateKey(new(*k)) }); err != nil {
		return fmt.Errorf("repairing %s: %w", k.ARN(), err)
	}
	result.Stored = true
	return nil
}

// replaceParts replaces the damaged parts of k, in memory. Its state and all other parts stay.
func replaceParts(store *material.DefaultStore, found sqlstore.FoundKey, from []*keys.Key) RepairedKey {
	k := found.Key
	r := RepairedKey{KeyRef: keys.KeyRef{Scope: k.Scope, ID: k.ID}, Unproved: !found.Proved}
	var old *keys.Key // a deleted replica can be created again, and is another key then
	if n := slices.IndexFunc(from, func(f *keys.Key) bool { return f.Scope == k.Scope && f.Created.Equal(k.Created) }); n >= 0 {
		old = from[n]
	}
	unchanged := old != nil && k.Version == old.Version && k.State == old.State
	// The record has the earlier materials, so another version may lack some.
	if (!found.Proved || !found.Readable) && unchanged && k.Material.ID == old.Material.ID {
		*k, r.Parts, r.Unproved = *old, []string{"record"}, false
	} else if !found.Readable {
		r.Damaged = []string{"record"}
		return r
	}
	if spec, known := keyspec.Of(k.Spec); !known || !spec.Has(k.Usage) {
		r.Damaged = append(r.Damaged, "key spec or key usage")
	}
	for _, related := range from {
		for _, id := range store.Repair(k, related) {
			r.Parts = append(r.Parts, "material "+id)
		}
	}
	r.Unknown = unknownMaterial(k, from)
	for _, m := range store.Damaged(k) {
		r.Damaged = append(r.Damaged, "material "+m.ID)
	}
	switch {
	case policyParses(k):
	case old == nil || !policyParses(old):
		k.Policy, k.Bound = keys.DefaultPolicy(k.Scope.Account), nil
		r.Parts, r.Policy = append(r.Parts, "policy (with the default one)"), k.Policy
	case unchanged:
		k.Policy, k.Bound = old.Policy, old.Bound
		r.Parts = append(r.Parts, "policy")
	default:
		k.Policy, k.Bound = old.Policy, old.Bound
		r.Parts, r.Policy = append(r.Parts, "policy (from before the key's last change)"), k.Policy
	}
	return r
}

// unknownMaterial returns the IDs of key material in a backup that k lacks.
func unknownMaterial(k *keys.Key, from []*keys.Key) (ids []string) {
	for _, related := range from {
		if related.Identity() != k.Identity() || k.Imported() && related.Scope != k.Scope {
			continue
		}

		for _, m := range related.Materials() {
			if life.LacksMaterial(k, m) && !slices.Contains(ids, m.ID) {
				ids = append(ids, m.ID)
			}
		}
	}
	return ids
}

func policyParses(k *keys.Key) bool {
	_, err := policy.Compile(policy.Resource, keys.PolicyName, []byte(k.Policy), k.Bound)
	return err == nil
}
