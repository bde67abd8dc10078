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

// TestRetiringIsInterrupted starts from what a crash leaves while the only directory with a key is retired. The key must reach a backup.
func TestRetiringIsInterrupted(t *testing.T) {
	for _, step := range []string{"before the new directory", "after the new directory", "while it is stored"} {
		t.Run(step, func(t *testing.T) {
			w := newInstallation(t, cloudhsm.Timing{Grace: time.Millisecond, CheckpointDelay: time.Hour})
			cluster, hsms := w.activeCluster("a")
			w.awaitBackups(cluster, 1)
			w.createUser(w.asAdmin(cluster), "alice")
			sealed := w.createKey(cluster, "key")
			w.stop()
			w.must(os.Mkdir(w.fleet.retired(""), 0o700))
			w.must(os.Rename(w.fleet.folder(hsms[0]), w.fleet.retired(hsms[0]+moving)))
			if step != "before the new directory" {
				w.must(os.Mkdir(w.fleet.folder(hsms[0]), 0o700))
			}
			if step == "while it is stored" {
				w.depositPartly(hsms[0], w.fleet.retired(hsms[0]+moving))
			}
			w.start(false)
			w.awaitCopies(cluster, "key", cloudhsm.Ordinary)
			w.await(cluster, "has its HSM again", active(hsms...))
			w.checkDecrypts(cluster, "key", sealed)
			w.awaitTidy(cluster)
		})
	}
}

// depositPartly deposits a directory of a stopped installation, and ends after the record is stored.
func (w *installation) depositPartly(hsm, path string) {
	w.Helper()
	w.openDatabase(false)
	defer func() { w.must(w.db.Close()) }()
	w.fleet.config.Settings = w.db
	found, err := w.fleet.readDirectory(w.Context(), hsm, path, nil)
	w.must(err)
	crash := errors.New("crash")
	_, err = cloudhsm.Depositor{Store: w.db.CloudHSM(), Now: time.Now}.Deposit(w.Context(), found, func(*cloudhsm.Cluster) (*hsmproto.Inspected, error) {
		return nil, crash
	})
	if !errors.Is(err, crash) {
		w.Fatal(err)
	}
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
