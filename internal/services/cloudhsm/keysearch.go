package cloudhsm

import (
	"encoding/hex"
	"fmt"
	"slices"

	"keyward/internal/hsm/hsmproto"
)

// identity identifies a key in a cluster and in its backups. The owner is a part of it, because two users can import the same public key.
type identity struct{ hash, owner string }

func identify(k hsmproto.ManifestKey) identity { return identity{k.Hash, k.Owner} }

// lookup is the template with which programs find a key. The halves of a pair and their certificate usually have one label.
type lookup struct{ label, class string }

func lookupOf(k hsmproto.ManifestKey) lookup { return lookup{k.Label, k.Class} }

// keySearch collects lost keys from backups, the newest first.
type keySearch struct {
	choice   KeyChoice
	programs bool // the keys of all users but kmsuser are chosen
	cluster  []hsmproto.ManifestKey
	held     map[identity]string // the labels of the cluster's keys
	kmsKeys  []KmsKey            // the chosen ones
	// material has an entry for the backing key ID of each of kmsKeys, with the oldest key in the backups that has this ID. A later one is
	// a substitute that decrypts nothing.
	material map[string]LostKey

	lost   []LostKey
	places map[identity]int // indexes in lost
	// renamed are keys with a chosen label in a backup, and with another label in the cluster or in lost.
	renamed []LostKey
	pairs   map[string]bool // Pair of the private keys in the cluster and in backups
}

func newKeySearch(held *hsmproto.Manifest, kmsKeys []KmsKey, choice KeyChoice) *keySearch {
	s := &keySearch{
		choice: choice, programs: choice.BackupID != "" && len(choice.KmsKeys)+len(choice.Labels) == 0, cluster: held.Keys, kmsKeys: kmsKeys,
		held: make(map[identity]string), material: make(map[string]LostKey), places: make(map[identity]int), pairs: make(map[string]bool),
	}
	for _, k := range held.Keys {
		s.held[identify(k)] = k.Label
		s.notePair(k)
	}
	for _, k := range kmsKeys {
		s.material[k.BackingKeyID] = LostKey{}
	}
	return s
}

func (s *keySearch) notePair(k hsmproto.ManifestKey) {
	if k.Class == hsmproto.ClassPrivate {
		s.pairs[string(k.Pair)] = true
	}
}

func (s *keySearch) hasChosenLabel(k hsmproto.ManifestKey) bool {
	return slices.Contains(s.choice.Labels, k.Label)
}

// labelled returns those of the keys that have a chosen label.
func (s *keySearch) labelled(keys []hsmproto.ManifestKey) []hsmproto.ManifestKey {
	return slices.DeleteFunc(slices.Clone(keys), func(k hsmproto.ManifestKey) bool { return !s.hasChosenLabel(k) })
}

// add adds the keys of a backup. left is true if it has keys of programs that are neither in the cluster nor chosen.
func (s *keySearch) add(b *Backup, keys []hsmproto.ManifestKey) (left bool) {
	for _, k := range keys {
		s.notePair(k)
		if s.addMaterial(b, k) {
			continue
		}
		place, known := s.places[identify(k)]
		label, held := s.held[identify(k)]
		switch {
		case known && s.lost[place].Label == k.Label:
			s.lost[place].Backups = append(s.lost[place].Backups, b)
		case known:
			s.noteRenamed(k, s.lost[place].Label)
		case held:
			s.noteRenamed(k, label)
		case s.hasChosenLabel(k) || s.programs && k.Owner != kmsUser:
			s.places[identify(k)] = len(s.lost)
			s.lost = append(s.lost, LostKey{ManifestKey: k, Backups: []*Backup{b}})
		case k.Owner != kmsUser:
			left = true
		}
	}
	return left
}

// addMaterial adds a key of a backup if it has the ID of a chosen KMS key's material, and reports whether it has.
func (s *keySearch) addMaterial(b *Backup, k hsmproto.ManifestKey) bool {
	id := hex.EncodeToString(k.ID)
	found, chosen := s.material[id]
	if !chosen || k.Owner != kmsUser || k.Class != hsmproto.ClassSecret {
		return false
	}
	if found.Hash != k.Hash {
		if found.Backups != nil && found.Backups[0].ClusterID != b.ClusterID {
			return true // a clone's backup comes later in the search, but need not be older
		}
		found = LostKey{ManifestKey: k}
	}
	found.Backups = append(found.Backups, b)
	s.material[id] = found
	return true
}

// noteRenamed notes a key of a backup if its label is chosen, and it has another one now. HSMs do not insert a key twice.
func (s *keySearch) noteRenamed(k hsmproto.ManifestKey, now string) {
	noted := func(r LostKey) bool { return identify(r.ManifestKey) == identify(k) && r.Label == k.Label }
	if k.Label != now && s.hasChosenLabel(k) && !slices.ContainsFunc(s.renamed, noted) {
		s.renamed = append(s.renamed, LostKey{ManifestKey: k, Problem: fmt.Sprintf("it has the label %q now", now)})
	}
}

// result returns the lost material of KMS keys, the other keys that were found, and then those that were not.
func (s *keySearch) result() []LostKey {
	if !s.choice.DuplicateLabels {
		markDuplicates(s.cluster, s.lost)
	}
	problem := "no backup contains it"
	if s.choice.BackupID != "" {
		problem = s.choice.BackupID + " does not contain it"
	}
	s.lost = append(s.lostMaterial(problem), s.lost...)
	return append(s.lost, s.unreachable(problem)...)
}

// lostMaterial returns the material of the chosen KMS keys that the cluster lacks. problem describes a key that the searched backups lack.
func (s *keySearch) lostMaterial(problem string) (lost []LostKey) {
	ids := backingKeyIDs(s.cluster)
	for _, kmsKey := range s.kmsKeys {
		k := s.material[kmsKey.BackingKeyID]
		_, held := s.held[identify(k.ManifestKey)]
		switch taken := ids[kmsKey.BackingKeyID]; {
		case taken && (held || k.Backups == nil):
			continue
		case taken:
			k.Problem = fmt.Sprintf("the key with this id in the cluster differs from the one in %s: as kmsuser, "+
				"first change the id of the key in the cluster", k.Backups[0].ID)
		case held:
			k.Backups, k.Problem = nil, fmt.Sprintf("its key material is in the cluster under another id: set that id to 0x%x", k.ID)
		case k.Backups == nil:
			k.Owner, k.Label, k.Problem = kmsUser, kmsKey.Scope.Key(kmsKey.ID), problem
		}
		k.KmsKey, k.Alias = kmsKey.ID, kmsKey.Alias
		lost = append(lost, k)
	}
	return lost
}

// unreachable returns the keys that a chosen label will not find even after a restore: renamed keys without a successor, missing private
// halves of pairs, and one entry for each unknown label.
func (s *keySearch) unreachable(problem string) (missing []LostKey) {
	keys := s.labelled(s.cluster)
	for _, k := range s.lost {
		if s.hasChosenLabel(k.ManifestKey) {
			keys = append(keys, k.ManifestKey)
		}
	}
	for _, r := range s.renamed {
		if !slices.ContainsFunc(keys, func(k hsmproto.ManifestKey) bool { return lookupOf(k) == lookupOf(r.ManifestKey) && k.Owner == r.Owner }) {
			missing = append(missing, r)
		}
	}
	for _, k := range keys {
		// A private key in a manifest of 0.4.0 has no Pair, so it may be the other half.
		mayMatch := func(p hsmproto.ManifestKey) bool { return p.Class == hsmproto.ClassPrivate && p.Pair == nil }
		if k.Pair != nil && !s.pairs[string(k.Pair)] && !slices.ContainsFunc(keys, mayMatch) {
			missing = append(missing, LostKey{
				ManifestKey: hsmproto.ManifestKey{Owner: k.Owner, Class: hsmproto.ClassPrivate, Label: k.Label},
				Problem:     "only the public key of its pair is left, and " + problem,
			})
		}
	}
	for _, label := range slices.Compact(slices.Sorted(slices.Values(s.choice.Labels))) {
		if !slices.ContainsFunc(keys, func(k hsmproto.ManifestKey) bool { return k.Label == label }) &&
			!slices.ContainsFunc(missing, func(k LostKey) bool { return k.Label == label }) {
			missing = append(missing, LostKey{ManifestKey: hsmproto.ManifestKey{Label: label}, Problem: problem})
		}
	}
	return missing
}

// markDuplicates sets the Problem of each lost key that would make a label ambiguous. The cluster's keys have precedence, then those of newer
// backups.
func markDuplicates(cluster []hsmproto.ManifestKey, lost []LostKey) {
	taken := make(map[lookup][]LostKey) // the cluster's keys have no Backups
	for _, k := range cluster {
		taken[lookupOf(k)] = append(taken[lookupOf(k)], LostKey{ManifestKey: k})
	}
	for i := range lost {
		k := &lost[i]
		if k.Label == "" {
			continue
		}
		switch rival := k.rivalAmong(taken[lookupOf(k.ManifestKey)]); {
		case rival == nil:
			taken[lookupOf(k.ManifestKey)] = append(taken[lookupOf(k.ManifestKey)], *k)
		case rival.Backups == nil:
			k.Duplicate, k.Problem = true, fmt.Sprintf("the cluster has another %s of %s with this label", k.Class, rival.Owner)
		default:
			k.Duplicate, k.Problem = true, fmt.Sprintf("%s has a newer %s of %s with this label", rival.Backups[0].ID, k.Class, rival.Owner)
		}
	}
}

// rivalAmong returns a key that a user could no longer find by its label if k were restored, or nil. All keys have k's label and class.
func (k *LostKey) rivalAmong(keys []LostKey) *LostKey {
	var own []*LostKey
	for i := range keys {
		switch other := &keys[i]; {
		case other.Backups != nil && other.Backups[0] == k.Backups[0]: // both return as they were
		case other.Owner == k.Owner:
			own = append(own, other)
		case othersMaySee(k.ManifestKey) || othersMaySee(other.ManifestKey):
			return other
		}
	}
	if len(own) != 1 { // with several, the label is ambiguous already
		return nil
	}
	return own[0]
}

// othersMaySee reports whether a key may be visible to other users than its owner. Manifests of 0.4.0 do not record sharing.
func othersMaySee(k hsmproto.ManifestKey) bool {
	return k.Class == hsmproto.ClassPublic || k.Class == hsmproto.ClassCertificate || k.Shared || k.Record == nil
}
