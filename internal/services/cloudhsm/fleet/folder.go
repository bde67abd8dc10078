package fleet

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"keyward/internal/base/durable"
)

// HasFolder implements cloudhsm.Fleet.
func (f *Fleet) HasFolder(hsmID string) bool { return exists(f.folder(hsmID)) }

// exists reports whether a directory exists. If that cannot be determined, it returns true.
func exists(dir string) bool {
	_, err := os.Stat(dir)
	return !errors.Is(err, os.ErrNotExist)
}

// Folders returns the HSMs that have a directory.
func (f *Fleet) Folders() (ids []string, err error) {
	entries, err := os.ReadDir(f.folder(""))
	for _, e := range entries {
		ids = append(ids, e.Name())
	}
	return ids, err
}

// wipe empties dir and creates it if necessary. It never removes dir itself, so that after a crash the directory does not
// look lost.
func wipe(dir string) error {
	if err := durable.Mkdir(dir); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return durable.SyncDir(dir)
}

// Discard implements cloudhsm.Fleet.
func (f *Fleet) Discard(_ context.Context, hsmID string) error {
	defer f.lockHsm(hsmID)()
	f.stopUnit(f.unit(hsmID), false)
	f.ledger.forget(hsmID)
	if err := f.addresses.Remove(hsmID); err != nil {
		f.config.Log.Warn("storing records about HSMs failed and will be retried", "error", err)
	}
	return remove(f.folder(hsmID))
}

func remove(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("removing %s: %w", dir, err)
	}
	return durable.SyncDir(filepath.Dir(dir))
}
