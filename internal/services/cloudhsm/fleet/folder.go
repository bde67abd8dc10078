package fleet

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"keyward/internal/base/durable"
)

const (
	// retiredDir is beside the directories of HSMs, so it is on their file system. Its entries are named <hsm id>.<random>.
	retiredDir = "retired"
	// Suffixes of its entries.
	moving   = ".moving"   // the HSM has no new directory yet
	removing = ".removing" // it was released, and may be incomplete
)

func (f *Fleet) parentFolder() string { return filepath.Join(f.config.Dir, "hsms") }

func (f *Fleet) folder(hsmID string) string {
	return filepath.Join(f.parentFolder(), folderName(hsmID))
}

func (f *Fleet) retired(name string) string { return filepath.Join(f.parentFolder(), retiredDir, name) }

// folderName returns the name of an HSM's directory. IDs come from the database, so a forged one must not lead to another directory.
func folderName(hsmID string) string {
	if strings.HasPrefix(hsmID, "hsm-") && !strings.Contains(hsmID, "/") {
		return hsmID
	}
	return fmt.Sprintf("hsm-invalid-%x", sha256.Sum256([]byte(hsmID)))
}

// HasFolder implements cloudhsm.Fleet. It looks in the order in which retire works, so a directory never seems lost in between.
func (f *Fleet) HasFolder(hsmID string) bool {
	return exists(f.folder(hsmID)) || exists(f.retired(folderName(hsmID)+moving)) || exists(f.folder(hsmID))
}

// watchFolder returns a function that reports whether another directory has taken the place of the HSM's since this call.
func (f *Fleet) watchFolder(hsmID string) (swapped func() bool) {
	first, unknown := os.Stat(f.folder(hsmID))
	return func() bool {
		now, err := os.Stat(f.folder(hsmID))
		return unknown == nil && err == nil && !os.SameFile(first, now)
	}
}

// exists reports whether a directory exists. If that cannot be determined, it returns true.
func exists(dir string) bool {
	_, err := os.Stat(dir)
	return !errors.Is(err, os.ErrNotExist)
}

// Folders returns the HSMs that have a directory.
func (f *Fleet) Folders() (ids []string, err error) {
	entries, err := os.ReadDir(f.parentFolder())
	for _, e := range entries {
		if e.IsDir() && strings.HasPrefix(e.Name(), "hsm-") {
			ids = append(ids, e.Name())
		}
	}
	return ids, err
}

// retire moves the directory of an HSM that does not run to retiredDir, and gives the HSM an empty one. The caller holds lockHsm.
func (f *Fleet) retire(hsmID string) error {
	f.retiring.Lock()
	defer f.retiring.Unlock()
	f.forgetRead(hsmID)
	if err := f.finishMove(hsmID); err != nil {
		return err
	}
	entries, err := os.ReadDir(f.folder(hsmID))
	if errors.Is(err, os.ErrNotExist) {
		return durable.Mkdir(f.folder(hsmID))
	}
	if err != nil || len(entries) == 0 {
		return err
	}
	if err := durable.Mkdir(f.retired("")); err != nil {
		return err
	}
	if err := rename(f.folder(hsmID), f.retired(folderName(hsmID)+moving)); err != nil {
		return err
	}
	return f.finishMove(hsmID)
}

// finishMove completes retire, also after a crash. The caller holds f.retiring.
func (f *Fleet) finishMove(hsmID string) error {
	if !exists(f.retired(folderName(hsmID) + moving)) {
		return nil
	}
	if err := durable.Mkdir(f.folder(hsmID)); err != nil {
		return err
	}
	return rename(f.retired(folderName(hsmID)+moving), f.retired(folderName(hsmID)+"."+strings.ToLower(rand.Text())))
}

func rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(filepath.Dir(to)), durable.SyncDir(filepath.Dir(from)))
}

// Discard implements cloudhsm.Fleet.
func (f *Fleet) Discard(_ context.Context, hsmID string) error {
	defer f.lockHsm(hsmID)()
	f.flushAuditLog(f.unit(hsmID))
	f.stopUnit(f.unit(hsmID), false)
	f.ledger.forget(hsmID)
	f.noteStart(context.Background(), hsmID, nil) // ends a series of failures
	if err := f.addresses.Remove(hsmID); err != nil {
		f.config.Log.Warn("storing records about HSMs failed and will be retried", "error", err)
	}
	if !f.HasFolder(hsmID) {
		return nil
	}
	if err := f.retire(hsmID); err != nil {
		return fmt.Errorf("retiring the directory of %s: %w", hsmID, err)
	}
	return remove(f.folder(hsmID))
}

func remove(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("removing %s: %w", dir, err)
	}
	return durable.SyncDir(filepath.Dir(dir))
}
