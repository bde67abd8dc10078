package cloudhsm

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"slices"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmproto"
)

// Material contains the secret keys of kmsuser in a cluster or a backup, by backing key ID.
type Material map[string]hsmproto.ManifestKey

func materialOf(m *hsmproto.Manifest) Material {
	material := make(Material)
	for _, k := range m.Keys {
		if k.Owner == kmsUser && k.Class == hsmproto.ClassSecret {
			material[hex.EncodeToString(k.ID)] = k
		}
	}
	return material
}

// LiveMaterial asks a cluster's HSMs for their key material.
func (s *Service) LiveMaterial(ctx context.Context, c *Cluster) (Material, error) {
	m, err := s.liveManifest(ctx, c)
	if err != nil {
		return nil, err
	}
	return materialOf(m), nil
}

// ClusterMaterial is like LiveMaterial. For a cluster without an active HSM, it returns the key
// material that a new HSM would have.
func (s *Service) ClusterMaterial(ctx context.Context, c *Cluster) (Material, error) {
	if len(c.ActiveHsms()) > 0 {
		return s.LiveMaterial(ctx, c)
	}

	m, _, err := s.latestManifest(ctx, c)
	if err != nil {
		return nil, err
	}
	return materialOf(m), nil
}

// BackupMaterial returns the key material in a backup.
func (s *Service) BackupMaterial(ctx context.Context, scope arn.Scope, id string) (Material, error) {
	b, err := s.store.Backup(ctx, scope, id)
	if errors.Is(err, fault.ErrNotFound) || err == nil && (b.Hidden() || !b.hasContents()) {
		return nil, fault.New("NotFoundException", "Backup %s does not exist or is not ready.", id)
	}
	if err != nil {
		return nil, err
	}

	m, err := s.manifestOf(ctx, b)
	if err != nil {
		return nil, err
	}
	return materialOf(&m.Manifest), nil
}

// BackUpMaterial returns an intact, listed backup that contains the keys of kmsuser with their
// current attributes. It creates one only if the newest backup does not. If id is not empty, only
// the keys with that ID count.
func (s *Service) BackUpMaterial(ctx context.Context, c *Cluster, id []byte) (*Backup, error) {
	live, err := s.liveManifest(ctx, c)
	if err != nil {
		return nil, err
	}
	needed := slices.DeleteFunc(slices.Clone(live.Keys), func(k hsmproto.ManifestKey) bool {
		return k.Owner != kmsUser || len(id) > 0 && !bytes.Equal(k.ID, id)
	})
	if len(id) > 0 && len(needed) == 0 {
		return nil, fault.New("NotFoundException", "Cluster %s has no such key.", c.ID)
	}

	before, err := s.knownBackups(ctx)
	if err != nil {
		return nil, err
	}

	// An old backup could expire as soon as it is no longer the newest.
	if b := c.newestBackup(before, Ordinary); b != nil && s.now().Sub(b.retainedFrom()) < backupEvery {
		if ok, err := s.canRestore(ctx, b, needed); ok || err != nil {
			return b, err
		}
	}

	made, err := s.awaitBackup(ctx, c, before, Ordinary)
	if err != nil {
		return nil, err
	}
	if made.Complete && made.Backup != nil {
		if ok, err := s.canRestore(ctx, made.Backup, needed); ok || err != nil {
			return made.Backup, err
		}
	}
	return nil, fault.New("ConflictException", "Cluster %s did not create a backup with its current keys.", c.ID)
}

// canRestore reports whether a backup is intact, and has the keys with the same attributes.
func (s *Service) canRestore(ctx context.Context, b *Backup, keys []hsmproto.ManifestKey) (bool, error) {
	m, err := RestorableKeys(ctx, s.store, s.authority.sealer, b)
	if err != nil {
		return false, err
	}

	saved := make(map[string]bool)
	for _, k := range m.Keys {
		saved[k.Hash+string(k.Record)] = true
	}

	missing := func(k hsmproto.ManifestKey) bool { return !saved[k.Hash+string(k.Record)] }
	return !slices.ContainsFunc(keys, missing), nil
}
