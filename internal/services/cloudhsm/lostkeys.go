package cloudhsm

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmproto"
)

// KeyChoice selects keys to restore. The zero value selects the material of all KMS keys of the cluster's key store. Other keys may have been
// deleted on purpose, so they need a label or a backup, and material whose KMS key is deleted always needs its label.
type KeyChoice struct {
	KmsKeys []string // IDs or ARNs
	// Labels each select the keys with that label in the newest backup that has any.
	Labels []string
	// BackupID is the only backup to use. Without KmsKeys and Labels, it also selects the keys of all users but kmsuser.
	BackupID string
}

// LostKey is a key that a cluster lacks.
type LostKey struct {
	hsmproto.ManifestKey
	KmsKey string // ID of the KMS key whose material this is, if any
	Alias  string // of that KMS key, if any
	// Backups have the key, newest first. There are none if Problem says why the key cannot be restored.
	Backups []*Backup
	Problem string
}

// LostKeys returns the chosen keys that a running cluster lacks. It finds them in backups by content. forks are the IDs of forks with other keys
// of programs that the cluster lacks. Refusals are faults.
func (s *Service) LostKeys(ctx context.Context, c *Cluster, choice KeyChoice) (lost []LostKey, forks []string, err error) {
	all, err := s.KmsKeys(ctx, c) // first, so that the cluster has the material of those that are being created
	if err != nil {
		return nil, nil, err
	}
	wanted, err := choice.among(all, c)
	if err != nil {
		return nil, nil, err
	}
	var held *hsmproto.Manifest
	err = s.onLiveHsm(c, func(hsmID string) (err error) { held, err = s.fleet.Manifest(ctx, hsmID); return err })
	if err != nil {
		return nil, nil, err
	}
	copies, err := s.Copies(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	if choice.BackupID != "" {
		if copies = slices.DeleteFunc(copies, func(b *Backup) bool { return b.ID != choice.BackupID }); len(copies) == 0 {
			return nil, nil, fault.New("NotFoundException", "%s is no backup of cluster %s or of a clone of it.", choice.BackupID, c.ID)
		}
	}
	search := newKeySearch(held, Lacking(held.Keys, wanted), choice)
	for _, b := range copies {
		if b.Kind != Fork && len(search.lacking)+len(choice.Labels) == 0 && !search.programs {
			continue // the usual case in a diagnosis, which should not read every manifest
		}
		m, err := s.manifestOf(ctx, b)
		if _, damaged := errors.AsType[*BadBackup](err); damaged && choice.BackupID == "" {
			s.log.Warn("a backup is damaged, so lost keys are not looked for in it", "backup", b.ID, "error", err)
			continue
		}
		if err != nil {
			return nil, nil, fmt.Errorf("listing the keys of backup %s: %w", b.ID, err)
		}
		if left := search.add(b, m.Keys); left && b.Kind == Fork {
			forks = append(forks, b.ID)
		}
	}
	return search.result(), forks, nil
}

// among returns the chosen KMS keys.
func (choice KeyChoice) among(all []KmsKey, c *Cluster) (chosen []KmsKey, err error) {
	if len(choice.KmsKeys)+len(choice.Labels) == 0 {
		return all, nil
	}
	for _, name := range choice.KmsKeys {
		i := slices.IndexFunc(all, func(k KmsKey) bool { return name == k.ID || name == k.Scope.Key(k.ID) })
		if i < 0 {
			return nil, fault.New("NotFoundException", "%s is no KMS key of the key store on cluster %s.", name, c.ID)
		}
		if !slices.Contains(chosen, all[i]) {
			chosen = append(chosen, all[i])
		}
	}
	return chosen, nil
}

// manifestOf returns the manifest of a backup, and computes it if necessary.
func (s *Service) manifestOf(ctx context.Context, b *Backup) (*Manifest, error) {
	m, err := s.Manifest(ctx, b)
	if !errors.Is(err, ErrNoManifest) {
		return m, err
	}
	if err := s.fleet.Inspect(ctx, b); err != nil {
		return nil, err
	}
	return s.Manifest(ctx, b)
}

// keySearch collects lost keys from backups, the newest first.
type keySearch struct {
	held     map[string]bool   // by hash: the cluster has the key
	lacking  []KmsKey          // chosen KMS keys without material in the cluster
	material map[string]KmsKey // by backing key ID: lacking keys that were not found in a backup yet
	labels   []string          // chosen labels that no backup has had so far
	programs bool              // the keys of all users but kmsuser are chosen
	lost     []LostKey
	places   map[string]int // by hash: the index in lost
}

func newKeySearch(held *hsmproto.Manifest, lacking []KmsKey, choice KeyChoice) *keySearch {
	s := &keySearch{
		held: make(map[string]bool), lacking: lacking, material: make(map[string]KmsKey), places: make(map[string]int),
		labels: slices.Clone(choice.Labels), programs: choice.BackupID != "" && len(choice.KmsKeys)+len(choice.Labels) == 0,
	}
	for _, k := range held.Keys {
		s.held[k.Hash] = true
	}
	for _, k := range lacking {
		s.material[k.BackingKeyID] = k
	}
	return s
}

// add adds the keys of a backup. left is true if it has keys of programs that are neither in the cluster nor chosen.
func (s *keySearch) add(b *Backup, keys []hsmproto.ManifestKey) (left bool) {
	for _, k := range keys {
		found := LostKey{ManifestKey: k, Backups: []*Backup{b}}
		if id := hex.EncodeToString(k.ID); k.Owner == kmsUser && k.Class == hsmproto.ClassSecret {
			found.KmsKey, found.Alias = s.material[id].ID, s.material[id].Alias
			delete(s.material, id)
		}
		place, known := s.places[k.Hash]
		switch {
		case known:
			s.lost[place].Backups = append(s.lost[place].Backups, b)
		case s.held[k.Hash] && found.KmsKey != "":
			found.Backups, found.Problem = nil, fmt.Sprintf("the cluster has its material with another id: set that to 0x%x", k.ID)
			s.lost = append(s.lost, found)
		case s.held[k.Hash]:
		case found.KmsKey != "" || slices.Contains(s.labels, k.Label) || s.programs && k.Owner != kmsUser:
			s.places[k.Hash] = len(s.lost)
			s.lost = append(s.lost, found)
		case k.Owner != kmsUser:
			left = true
		}
	}
	s.labels = slices.DeleteFunc(s.labels, func(label string) bool {
		return slices.ContainsFunc(keys, func(k hsmproto.ManifestKey) bool { return k.Label == label })
	})
	return left
}

// result returns the keys that were found, and then those that were not.
func (s *keySearch) result() []LostKey {
	const problem = "no backup has it"
	for _, k := range s.lacking {
		if _, missing := s.material[k.BackingKeyID]; missing {
			s.lost = append(s.lost, LostKey{ManifestKey: hsmproto.ManifestKey{Owner: kmsUser, Label: k.Scope.Key(k.ID)}, KmsKey: k.ID, Alias: k.Alias, Problem: problem})
		}
	}
	for _, label := range s.labels {
		s.lost = append(s.lost, LostKey{ManifestKey: hsmproto.ManifestKey{Label: label}, Problem: problem})
	}
	return s.lost
}

// ExportKeys returns the records of keys in a backup, for a session in a running cluster. It returns *BadBackup if the backup is damaged.
func (s *Service) ExportKeys(ctx context.Context, c *Cluster, b *Backup, keys hsmproto.Export) (records [][]byte, err error) {
	err = s.onLiveHsm(c, func(hsmID string) (err error) { records, err = s.fleet.ExportKeys(ctx, hsmID, b, keys); return err })
	if err == nil && len(records) != len(keys.Keys) {
		err = fmt.Errorf("exporting keys of backup %s: got %d of %d", b.ID, len(records), len(keys.Keys))
	}
	return records, err
}

// onLiveHsm calls f with one HSM after the other that holds every acknowledged write, until it succeeds.
func (s *Service) onLiveHsm(c *Cluster, f func(hsmID string) error) error {
	var err error = fault.New("ConflictException", "Cluster %s has no active HSM. Its StateMessage says why.", c.ID)
	for _, h := range c.Hsms {
		if h.Member && h.InStep && s.fleet.Health(h.ID).Live {
			if err = f(h.ID); err == nil {
				return nil
			}
		}
	}
	if errors.Is(err, errors.ErrUnsupported) {
		return fault.New("ConflictException", "The HSMs of cluster %s have an earlier release: upgrade their machines first.", c.ID)
	}
	return err
}
