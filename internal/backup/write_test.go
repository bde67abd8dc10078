package backup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
)

func (s *site) files() []string {
	return slices.DeleteFunc(must.Get(new(Storage).List(s.t.Context(), s.to)), isUnfinished)
}

func (s *site) lastRecorded() string {
	return must.Value(installation.ReadLastFile(s.t.Context(), s.config))(s.t).File.Path
}

// Any of these backups would be lost with the installation, have old data, or replace a foreign file.
func TestUnsafeBackupsAreRejected(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	own := s.backUp()

	other := newSite(t)
	other.config.SealKey = ""
	other.start()
	passphraseInside := writeFile(t, other.path("passphrase"), "correct horse battery staple")

	copied := s.restoration(own)
	must.Value(Restore(t.Context(), copied))(t)

	for name, c := range map[string]struct {
		change func(r *Request)
		want   error // nil for any error
	}{
		"in the data directory":    {change: func(r *Request) { r.To = s.config.Data }},
		"--keep with a file":       {change: func(r *Request) { r.To, r.Keep = filepath.Join(s.to, "a.kwb"), 1 }},
		"--continuous with a file": {change: func(r *Request) { r.To, r.sequence = own, sequence{"RUN", 1} }},
		"no passphrase file":       {change: func(r *Request) { r.PassphraseFile = "correct horse battery staple" }},

		"over a text file": {want: ErrNotReplaced, change: func(r *Request) {
			r.To = writeFile(t, filepath.Join(t.TempDir(), "notes"), "text")
		}},
		"over a renamed backup": {want: ErrNotReplaced, change: func(r *Request) {
			r.To = copyFile(t, own, filepath.Join(t.TempDir(), "saved.kwb"))
		}},
		"of a copy that is not running": {want: ErrRunsElsewhere, change: func(r *Request) { r.Data = copied.Data }},

		"with the seal in the data directory": {want: ErrSealWithin, change: func(r *Request) { *r = other.request() }},
		"with the passphrase there too": {want: ErrSealWithin, change: func(r *Request) {
			*r = other.request()
			r.PassphraseFile = passphraseInside
		}},
	} {
		r := s.request()
		c.change(&r)

		written, err := Write(t.Context(), r)
		if err == nil || c.want != nil && !errors.Is(err, c.want) || written.Path != "" {
			t.Errorf("%s: wrote %q, with the error %v", name, written.Path, err)
		}
	}
}

func TestKeepAndReplace(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	first, second := s.backUp(), s.backUp()

	r := s.request()
	r.Keep = 2
	r.NoCheck = false
	third := must.Value(Write(t.Context(), r))(t).Path

	if got := s.files(); !slices.Equal(got, []string{second, third}) || s.lastRecorded() != third {
		t.Errorf("after %s, --keep 2 leaves %v, and records %s", first, got, s.lastRecorded())
	}

	r = s.request()
	r.To = filepath.Join(t.TempDir(), "nightly.kwb")
	must.Value(Write(t.Context(), r))(t)
	s.createKey()
	must.Value(Write(t.Context(), r))(t)

	if report := must.Value(Check(t.Context(), s.restoration(r.To)))(t); report.Open != 1 {
		t.Errorf("the replaced file has %d keys", report.Open)
	}
}

// A file with a problem may lack the only good copy of a key.
func TestImperfectBackupsReplaceNothing(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	key := s.createKey()

	fixed := s.request()
	fixed.To = filepath.Join(t.TempDir(), "nightly.kwb")
	must.Value(Write(t.Context(), fixed))(t)
	original := must.Get(os.ReadFile(fixed.To))
	good := s.backUp()

	backUpBoth := func(problem string) {
		t.Helper()
		r := s.request()
		r.Keep = 1
		written, err := Write(t.Context(), r)
		if err != nil || written.Complete() || !exists(written.Path) || !exists(good) {
			t.Errorf("%s: wrote %+v, %v, and left %v", problem, written, err, s.files())
		}

		r = s.request()
		r.To = fixed.To
		written = must.Value(Write(t.Context(), r))(t)
		if !exists(written.Path) || !slices.Equal(must.Get(os.ReadFile(fixed.To)), original) {
			t.Errorf("%s: wrote %s, and replaced the complete file", problem, written.Path)
		}

		if got := s.lastRecorded(); got != good {
			t.Errorf("%s: the last backup is %s", problem, got)
		}
	}

	// Root can read any file, but nobody can list a loop.
	loop := s.path(savedDirs[0])
	must.Do(t, os.RemoveAll(loop), os.Symlink(loop, loop))
	backUpBoth("an unreadable file")
	must.Do(t, os.Remove(loop))

	s.edit(`UPDATE kms_key SET wrapped = randomblob(length(wrapped)) WHERE id = ?`, key.id)
	backUpBoth("corrupted key material")

	// Each corrupted file may have the last good copy of another key.
	r := s.request()
	r.To = fixed.To
	if first, second := must.Get(Write(t.Context(), r)), must.Get(Write(t.Context(), r)); first.Path == second.Path {
		t.Errorf("%s was replaced", first.Path)
	}
}

func TestFailedVerificationDoesNotCount(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	good := s.backUp()

	r := s.request()
	r.Keep = 1
	r.NoCheck = false
	r.Progress = func(step string, _ time.Duration) {
		if step == "opening the backup" { // the disk has changed a byte
			flipByte(t, must.Get(filepath.Glob(s.to + "/.*unfinished"))[0], -1)
		}
	}
	written, err := Write(t.Context(), r)

	failed, _ := errors.AsType[*FailedCheck](err)
	if failed == nil || failed.Cause == nil || written.Path != "" {
		t.Fatalf("wrote %q, with the error %v", written.Path, err)
	}
	if !exists(failed.Path) || !exists(good) || s.lastRecorded() != good {
		t.Errorf("the files are %v, and the last backup is %s", s.files(), s.lastRecorded())
	}
}

func TestClosingBackup(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	key := s.createKey()

	r := s.request()
	r.Close = true
	r.To = "/proc/a.kwb"
	if _, err := Write(t.Context(), r); err == nil || s.decrypt(key) != nil {
		t.Fatalf("a backup that cannot be written has closed the installation: %v", err)
	}

	r.To = s.to
	r.NoCheck = false
	final := must.Value(Write(t.Context(), r))(t).Path
	if s.decrypt(key) == nil {
		t.Error("the installation is not closed")
	}

	job := s.newJob()
	if err := job.poll(t.Context()); err != nil || job.schedule.attempted() {
		t.Errorf("the continuous job writes after the final backup: %v", err)
	}

	moved := s.restoration(final)
	must.Value(Restore(t.Context(), moved))(t)
	must.Do(t, s.startRestored(moved).decrypt(key))
}

func TestBackupPassphrase(t *testing.T) {
	t.Parallel()
	s := startSite(t)

	r := s.request()
	r.PassphraseFile = writeFile(t, filepath.Join(t.TempDir(), "paper"), "correct horse battery staple\r\n")
	file := must.Value(Write(t.Context(), r))(t).Path

	// The host is lost with its seal.
	lost := s.restoration(file)
	lost.SealConfig = installation.SealConfig{}
	if _, err := Restore(t.Context(), lost); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a passphrase: %v", err)
	}

	lost.PassphraseFile = r.PassphraseFile
	lost.SealKey = filepath.Join(t.TempDir(), "new.key")
	restored := must.Value(Restore(t.Context(), lost))(t)
	if len(restored.DroppedSeals) != 1 || restored.Kept != 0 {
		t.Errorf("the restore drops the seals %v, and keeps seal %d", restored.DroppedSeals, restored.Kept)
	}

	withOldSeal := s.config
	withOldSeal.Data = lost.Data
	if err := installation.TrySeal(t.Context(), withOldSeal); !errors.Is(err, rootkey.ErrWrongSeal) {
		t.Errorf("the lost host's seal opens the restored installation: %v", err)
	}
}

func TestOnlyOneFullBackupRuns(t *testing.T) {
	t.Parallel()
	s := startSite(t)

	var second error
	r := s.request()
	call := r.Call
	r.Call = func(ctx context.Context, operation string, in, out any) error {
		if operation == "BackUpClusters" {
			_, second = Write(ctx, s.request())
		}
		return call(ctx, operation, in, out)
	}

	must.Value(Write(t.Context(), r))(t)
	if second == nil {
		t.Error("two backups share their copy of the database")
	}
}
