package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"

	"keyward/internal/base/fault"
	"keyward/internal/installation"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/storage/sqlstore"
)

// materialID is the fingerprint of a piece of key material.
type materialID [16]byte

// materialSet has the key material in a file.
type materialSet map[materialID]bool

func identify(names []string) materialID {
	sum := sha256.Sum256([]byte(strings.Join(names, " ")))
	return materialID(sum[:16])
}

func (m materialSet) add(names ...string) { m[identify(names)] = true }

func (m materialSet) has(names ...string) bool { return m[identify(names)] }

// contains reports whether m has all members of other.
func (m materialSet) contains(other materialSet) bool {
	for id := range other {
		if !m[id] {
			return false
		}
	}
	return true
}

// listMaterial saves retention a download of a new continuous backup. failure is that of writing it.
// If the material cannot be listed, no older file is removed in favour of this one.
func (w *writer) listMaterial(ctx context.Context, failure error) {
	failed, _ := errors.AsType[*FailedCheck](failure)
	if !w.continuous() || w.Path == "" && failed == nil {
		return
	}

	_ = w.readCopy(ctx, w.root, func(i *installation.Installation) (err error) {
		if w.Complete() && failed == nil {
			w.material, err = readMaterial(sqlstore.WithoutChecks(ctx), i)
		} else {
			w.storedMaterial, err = readStoredMaterial(ctx, i)
		}
		return err
	})
}

// readStoredMaterial is readMaterial for a database that may be corrupted. It identifies material
// by its stored bytes, so that further damage makes a difference, and covers all cluster backups.
func readStoredMaterial(ctx context.Context, i *installation.Installation) (materialSet, error) {
	all := make(materialSet)
	err := i.DB.EachKey(sqlstore.WithoutChecks(ctx), "", func(k sqlstore.FoundKey) {
		for _, m := range append(k.Others, k.Material) {
			all.add(k.ARN(), fmt.Sprint(k.Readable), m.ID, m.BackingKeyID, string(m.Wrapped))
		}
	})
	if err != nil {
		return nil, err
	}

	store := i.DB.CloudHSM()
	backups, err := fault.SkipCorrupted(store.AllBackups(ctx))
	if err != nil {
		return nil, err
	}

	for _, b := range backups {
		if cloudhsm.ReadContents(ctx, store, b, io.Discard) != nil {
			continue // it restores nothing
		}

		manifest, err := cloudhsm.ReadManifest(ctx, store, i.Root, b)
		if err != nil {
			all.add(b.ID) // only the same backup is known to have the same keys
			continue
		}
		for _, k := range manifest.Keys {
			all.add(k.Hash)
		}
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return all, nil
}

// readMaterial lists the key material that would be usable after a restore. Unlike the server's
// estimate of unsaved keys, it fails on anything unreadable, because files are deleted on its word.
func readMaterial(ctx context.Context, i *installation.Installation) (materialSet, error) {
	all := make(materialSet)
	var unreadable error
	err := i.DB.EachKey(ctx, "", func(k sqlstore.FoundKey) {
		if !k.Readable {
			unreadable = errors.New("a key's record cannot be read")
		}
		for _, m := range append(k.Others, k.Material) {
			if len(m.Wrapped) > 0 || m.BackingKeyID != "" {
				all.add(k.ARN(), m.ID, m.BackingKeyID)
			}
		}
	})
	if err := errors.Join(err, unreadable); err != nil {
		return nil, err
	}

	store := i.DB.CloudHSM()
	clusters, err := store.AllClusters(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range clusters {
		latest, err := cloudhsm.LatestBackup(ctx, store, c)
		if errors.Is(err, cloudhsm.ErrNoBackup) {
			continue
		}
		if err != nil {
			return nil, err
		}

		manifest, err := cloudhsm.ReadManifest(ctx, store, i.Root, latest)
		if err != nil {
			return nil, err
		}
		for _, k := range manifest.Keys {
			all.add(k.Hash)
		}
	}
	return all, nil
}
