package backup

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/storage/sqlstore"
)

func TestRestoreOverwritesNothing(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	file := s.backUp()

	for name, c := range map[string]struct {
		files []string
		want  error
	}{
		"another installation":   {files: []string{installation.RootKeyFile}, want: ErrNotEmpty},
		"other files":            {files: []string{"notes"}, want: ErrNotEmpty},
		"a new file system":      {files: []string{"lost+found/a"}},
		"an interrupted restore": {files: []string{installation.RestoringFile, installation.SQLiteFile, "trail/AWSLogs/a"}},
	} {
		r := s.restoration(file)
		var last string
		for _, name := range c.files {
			last = writeFile(t, filepath.Join(r.Data, name), "theirs")
		}

		_, err := Restore(t.Context(), r)
		if content, _ := os.ReadFile(last); !errors.Is(err, c.want) || string(content) != "theirs" {
			t.Errorf("%s: %v, and %s contains %q", name, err, last, content)
		}
	}

	r := s.restoration(file)
	r.Data = ""
	r.SealConfig = installation.SealConfig{}
	if _, err := Restore(t.Context(), r); !errors.Is(err, installation.ErrNoSeal) {
		t.Errorf("for nodes without a seal: %v", err)
	}
}

func TestCorruptedFiles(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	key := s.createKey()
	file := s.backUp()
	corrupted := func(offset int) Restoration {
		return s.restoration(flipByte(t, copyFile(t, file, filepath.Join(t.TempDir(), "a.kwb")), offset))
	}

	r := corrupted(3000) // among the keys
	_, checkErr := Check(t.Context(), r)
	_, err := Restore(t.Context(), r)
	if !errors.Is(err, backupfile.ErrDamaged) || !errors.Is(checkErr, backupfile.ErrDamaged) {
		t.Errorf("corrupted keys: restoring: %v, checking: %v", err, checkErr)
	}

	r = corrupted(-1)
	if report := must.Value(Check(t.Context(), r))(t); !errors.Is(report.Damaged, ErrEventsDamaged) || report.Open != 1 {
		t.Errorf("corrupted events: the check reports %+v", report)
	}
	if _, err := Restore(t.Context(), r); !errors.Is(err, ErrEventsDamaged) {
		t.Errorf("corrupted events: %v", err)
	}

	// The failed restore has left its directory usable.
	r.WithoutEvents = true
	must.Value(Restore(t.Context(), r))(t)
	must.Do(t, s.startRestored(r).decrypt(key))
}

func TestCheckFindsEachKindOfCorruption(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		statement string
		open      int
	}{
		"key material":       {statement: `UPDATE kms_key SET wrapped = randomblob(length(wrapped))`},
		"a key policy":       {statement: `UPDATE kms_key SET policy = '{'`},
		"an edited key":      {statement: `UPDATE kms_key SET description = 'edited'`},
		"an undecodable key": {statement: `UPDATE kms_key SET details = '{'`},
		"an edited alias":    {statement: `UPDATE kms_alias SET created_ms = 1`, open: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSite(t)
			s.createAlias(s.createKey())
			s.edit(c.statement)

			written := must.Value(Write(t.Context(), s.request()))(t)
			report := must.Value(Check(t.Context(), s.restoration(written.Path)))(t)
			if written.Complete() || len(report.Findings()) == 0 || report.Open != c.open {
				t.Errorf("the backup finds %v, and the check reports %+v", written.Faults, report)
			}
		})
	}
}

func TestRestoreReportsWhatItUndoes(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createKey()

	spare := installation.SealConfig{SealKey: filepath.Join(t.TempDir(), "spare.key")}
	var added rootkey.Seal
	must.Do(t, installation.ChangeSeals(t.Context(), s.config, func(seals *rootkey.Seals) (err error) {
		added, _, err = seals.Add(rootkey.KeyFile(spare.SealKey))
		return err
	}))
	older := s.backUp()

	must.Do(t, installation.ChangeSeals(t.Context(), s.config, func(seals *rootkey.Seals) error {
		_, err := seals.Remove(added.ID)
		return err
	}))
	lost := s.createKey()
	newer := s.backUp()
	s.stop()

	r := s.restoration(older)
	r.SealConfig = spare
	r.Place = older
	r.Original = s.config.Data
	r.Approve = func(Undone) error { return nil }
	restored := must.Value(Restore(t.Context(), r))(t)

	if keys := restored.Undone.LostKeys(); len(keys) != 1 || filepath.Base(keys[0].Original.Name) != lost.id {
		t.Errorf("the lost keys are %+v, want %s", keys, lost.id)
	}
	if !restored.Revived {
		t.Error("a removed seal works again without a warning")
	}
	if got := pathsOf(restored.LeftBehind.Newer); !slices.Equal(got, []string{newer}) {
		t.Errorf("the newer backups are %v", got)
	}

	// Without the database, the audit log shows the changes.
	must.Do(t, os.Remove(s.path(installation.SQLiteFile)))
	if undone := must.Value(Check(t.Context(), r))(t).Undone; undone.Compared || undone.Trail == nil {
		t.Errorf("without the original's database: %+v", undone)
	}

	r.Original = filepath.Join(t.TempDir(), "mistyped")
	if _, err := Check(t.Context(), r); !errors.Is(err, ErrNoOriginal) {
		t.Errorf("with a missing original: %v", err)
	}
}

func TestRestoredInstallationKeepsTheOriginalsFiles(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	original := s.backUp()

	r := s.restoration(original)
	must.Value(Restore(t.Context(), r))(t)

	request := s.startRestored(r).request()
	request.Keep = 1
	own := must.Value(Write(t.Context(), request))(t).Path

	chosen, _ := must.Value(ListDirectory(t.Context(), s.restoration(s.to)))(t).Choice()
	if !exists(original) || chosen.Path != own {
		t.Errorf("the files are %v, of which a restore chooses %q", s.files(), chosen.Path)
	}
}

func TestRepairFromAFile(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	key := s.createKey()
	good := s.backUp()

	s.edit(`UPDATE kms_key SET wrapped = randomblob(length(wrapped))`)
	corrupted := s.backUp()

	repair := func(file string) (stored bool) {
		must.Do(t, RestoreKeys(t.Context(), KeyRestoration{
			Config: s.config, File: file, Keys: []string{key.id},
			Report: func(_ string, results []installation.RepairedKey) { stored = results[0].Stored },
		}))
		return stored
	}
	if repair(corrupted) {
		t.Error("corrupted material counts as a repair")
	}
	if !repair(good) {
		t.Error("the key was not repaired")
	}
	must.Do(t, s.decrypt(key))

	// The rows get new integrity tags, so a file with corrupted records could launder a forgery.
	s.stop()
	if err := new(Storage).RestoreSettings(t.Context(), s.config, corrupted, []sqlstore.BadRow{}, false); err == nil {
		t.Error("settings are taken from a corrupted file")
	}
}

// A repetition recognizes the PostgreSQL database that the interrupted restore has filled by its mark.
func TestRepeatedRestoreKeepsItsMark(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	r := s.restoration(s.backUp())

	writeFile(t, filepath.Join(r.Data, installation.RestoringFile), "interrupted")
	must.Value(Restore(t.Context(), r))(t)

	must.Do(t, inspect(t.Context(), installation.Config{Data: r.Data}, func(i *installation.Installation) error {
		last, err := i.LastRestore(t.Context())
		if string(last.Mark) != "interrupted" {
			t.Errorf("the mark is %q", last.Mark)
		}
		return err
	}))
}

// An operator who erases a key relies on each file that may have it being listed.
func TestSearchFiles(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	before := s.backUp()
	key := s.createKey()
	after := s.backUp()
	continuous := s.newJob().save()

	unreadable := flipByte(t, s.backUp(), 3000)
	moved := s.backUp()
	must.Do(t, os.Remove(moved))
	workCopy := writeFile(t, installation.Dir(s.config.Data).Path(installation.BackupDir, installation.SQLiteFile), "")

	renamed := copyFile(t, after, filepath.Join(t.TempDir(), "renamed"))
	search := Search{Config: s.config, Storage: new(Storage), Key: cloudhsm.KeyQuery{KmsKeyID: key.id}, More: []string{renamed}}
	must.Do(t, inspect(t.Context(), s.config, func(i *installation.Installation) (err error) {
		search.Known, err = i.Backups().Files(t.Context())
		return err
	}))

	findings := func() map[string]operator.Finding {
		all := make(map[string]operator.Finding)
		for _, place := range must.Value(SearchFiles(t.Context(), search))(t) {
			all[place.ID] = place.Finding
		}
		return all
	}

	want := map[string]operator.Finding{
		before: operator.Lacks, after: operator.Has, continuous: operator.Has, renamed: operator.Has,
		unreadable: operator.NotSearched, workCopy: operator.NotSearched,
		"": operator.NotSearched, // the moved file
	}
	if got := findings(); !maps.Equal(got, want) {
		t.Errorf("found %v, want %v", got, want)
	}

	search.SealKey = filepath.Join(t.TempDir(), "missing")
	want = map[string]operator.Finding{"": operator.NotSearched, workCopy: operator.NotSearched}
	if got := findings(); !maps.Equal(got, want) {
		t.Errorf("without the seal, found %v", got)
	}
}
