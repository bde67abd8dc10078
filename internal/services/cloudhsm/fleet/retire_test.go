//go:build long

package fleet

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// awaitTidy waits until no retired directory is left, on the disk or in the database.
func (w *installation) awaitTidy(cluster string) {
	w.Helper()
	w.eventually("retired directories are removed", func(ctx context.Context) error {
		copies, err := w.service.Copies(ctx, w.record(cluster))
		if exists(w.fleet.retired("")) || slices.ContainsFunc(copies, func(b *cloudhsm.Backup) bool { return b.Kind == cloudhsm.Directory }) {
			return errors.New("some are left")
		}
		return err
	})
}

// TestRebootsLeaveNothing replaces HSMs that were away twenty times.
func TestRebootsLeaveNothing(t *testing.T) {
	w := newInstallation(t, cloudhsm.Timing{Grace: time.Millisecond})
	cluster, hsms := w.activeCluster("a", "b")
	w.eventually("no backup is due", func(context.Context) error {
		if c := w.record(cluster); c.BackupDue || c.Backup != "" {
			return errors.New("one is")
		}
		return nil
	})
	w.createUser(w.asAdmin(cluster), "alice")
	sealed := w.createKey(cluster, "key")
	listed := len(w.backups(cluster))
	for n := range 20 {
		away := w.record(cluster).Hsms[n%2]
		w.must(w.fleet.Halt(t.Context(), away.ID, away.IncarnationID))
		w.eventually("the HSM is replaced", func(context.Context) error {
			if now := w.record(cluster).Hsms[n%2]; now.IncarnationID == away.IncarnationID || !now.InStep {
				return fmt.Errorf("it is %s", now.State)
			}
			return nil
		})
		w.await(cluster, "has all HSMs", active(hsms...))
	}
	w.awaitTidy(cluster)
	w.checkDecrypts(cluster, "key", sealed)
	w.awaitCopies(cluster, "key", cloudhsm.Checkpoint)
	if now := len(w.backups(cluster)); now != listed {
		t.Errorf("%d backups, before the reboots %d", now, listed)
	}
}

// TestRetiringIsInterrupted starts from what a crash leaves after each step while the only directory with a key is retired. The key must reach
// a backup. TestRestoreIsTakenUpAgain continues from there.
func TestRetiringIsInterrupted(t *testing.T) {
	onDisk := []string{"the move", "the new directory", "the final name"}
	for done, step := range append(onDisk, "the record", "the contents", "the manifest", "the deposit") {
		t.Run("after "+step, func(t *testing.T) {
			w := newInstallation(t, cloudhsm.Timing{Grace: time.Millisecond, CheckpointDelay: time.Hour})
			cluster, hsms := w.activeCluster("a")
			w.awaitBackups(cluster, 1)
			w.createUser(w.asAdmin(cluster), "alice")
			sealed := w.createKey(cluster, "key")
			w.stop()
			// An earlier directory was released, and is half removed.
			w.must(os.MkdirAll(w.fleet.retired(hsms[0]+".earlier"+removing+"/rest"), 0o700))
			path := w.fleet.retired(hsms[0] + moving)
			w.must(os.Rename(w.fleet.folder(hsms[0]), path))
			if done >= 1 {
				w.must(os.Mkdir(w.fleet.folder(hsms[0]), 0o700))
			}
			if done >= 2 {
				path = w.fleet.retired(hsms[0] + ".final")
				w.must(os.Rename(w.fleet.retired(hsms[0]+moving), path))
			}
			if done >= len(onDisk) {
				if err := w.depositPartly(hsms[0], path, done-len(onDisk)+1); (err == nil) != (step == "the deposit") {
					t.Fatalf("a deposit has other steps than this test: %v", err)
				}
			}
			w.start(false)
			w.awaitCopies(cluster, "key", cloudhsm.Ordinary)
			w.await(cluster, "has its HSM again", active(hsms...))
			w.checkDecrypts(cluster, "key", sealed)
			w.awaitTidy(cluster)
		})
	}
}

// depositPartly deposits a directory of a stopped installation, and loses the database after a number of commits.
func (w *installation) depositPartly(hsm, path string, commits int) error {
	w.Helper()
	w.openDatabase(false)
	defer func() { w.must(w.db.Close()) }()
	w.fleet.config.Settings = w.db
	found, err := w.fleet.readDirectory(w.Context(), hsm, path, nil)
	w.must(err)
	d := cloudhsm.Depositor{Store: &dyingStore{w.db.CloudHSM(), commits}, Authority: w.fleet.config.Authority, Now: time.Now}
	_, err = d.Deposit(w.Context(), found, func(c *cloudhsm.Cluster) (*hsmproto.Inspected, error) {
		return w.fleet.readDirectory(w.Context(), hsm, path, c)
	})
	if !errors.Is(err, errCrash) {
		w.must(err)
	}
	return err
}

var errCrash = errors.New("crash")

// dyingStore allows a number of commits.
type dyingStore struct {
	cloudhsm.Store
	commits int
}

func (s *dyingStore) Change(ctx context.Context, event *audit.Event, fn func(cloudhsm.Tx) error) error {
	if s.commits == 0 {
		return errCrash
	}
	err := s.Store.Change(ctx, event, fn)
	if err == nil {
		s.commits--
	}
	return err
}

// TestUnreadableDirectoryStays checks that a retired directory whose keys are unknown is listed instead of removed.
func TestUnreadableDirectoryStays(t *testing.T) {
	w := newInstallation(t)
	path := w.fleet.retired("hsm-aaaaaaaaaaa.old")
	w.stop()
	w.must(os.MkdirAll(path, 0o700))
	w.must(os.WriteFile(filepath.Join(path, "device.sealed"), []byte("damaged"), 0o600))
	w.start(false)
	w.eventually("the directory is listed", func(ctx context.Context) error {
		strays, err := w.fleet.Strays(ctx)
		if len(strays) != 1 || !strings.HasSuffix(strays[0].Path, path) || !exists(path) {
			return fmt.Errorf("strays: %v", strays)
		}
		return err
	})
}
