package cloudhsm

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
)

// ImportBackups moves the contents of backups into the store from the directory in which earlier releases kept them, one file for each.
// Call it before the service runs. It removes a file only when the stored contents are complete, so it goes on after a crash. Files that
// are damaged or have no record stay, and are logged by each start.
func ImportBackups(ctx context.Context, store Store, folder string, log *slog.Logger) error {
	files, err := os.ReadDir(folder)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("importing backups: %w", err)
	}
	all, err := fault.SkipCorrupted(store.AllBackups(ctx))
	if err != nil {
		return fmt.Errorf("importing backups: %w", err)
	}
	for _, f := range files {
		path := filepath.Join(folder, f.Name())
		n := slices.IndexFunc(all, func(b *Backup) bool { return f.Name() == b.ID+".sealed" })
		switch {
		case strings.HasPrefix(f.Name(), ".backup-"): // was being written when the process ended
			err = os.Remove(path)
		case n < 0:
			log.Warn("a backup file has no record: it is kept, and cannot be restored without one", "file", path)
		default:
			err = importBackup(ctx, store, all[n], path)
		}
		if bad, ok := errors.AsType[*BadBackup](err); ok {
			log.Error("a backup file cannot be imported: repair it, and start again", "file", path, "reason", bad.Reason)
			err = nil
		}
		if err != nil {
			return fmt.Errorf("importing %s: %w", path, err)
		}
	}
	_ = os.Remove(folder) // fails if files are left
	return nil
}

// importBackup moves one file. It returns *BadBackup if the file does not have the recorded contents.
func importBackup(ctx context.Context, store Store, b *Backup, path string) error {
	if b.State == types.BackupStateCreateInProgress || b.State == types.BackupStateDeleted {
		return os.Remove(path) // the backup is made again, or its contents are to be deleted
	}
	if err := checkFile(path, b.Content); err != nil {
		return &BadBackup{Reason: err.Error()}
	}
	if err := storeFile(ctx, store, b, path); err != nil {
		return err
	}
	if err := readContents(ctx, store, b.ID, b.Content, io.Discard); err != nil {
		return err
	}
	return os.Remove(path)
}

func checkFile(path string, want Content) (err error) {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	sum := sha256.New()
	size, err := io.Copy(sum, in)
	if err == nil && (size != want.Size || !bytes.Equal(sum.Sum(nil), want.SHA256)) {
		err = errors.New("it is corrupted: restore an intact copy")
	}
	return err
}

func storeFile(ctx context.Context, store Store, b *Backup, path string) (err error) {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	w := newContentWriter(ctx, store, b)
	if _, err := io.Copy(w, in); err != nil {
		return err
	}
	_, err = w.finish()
	return err
}
