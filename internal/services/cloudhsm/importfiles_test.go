package cloudhsm_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
)

// dyingStore fails like a process that is killed before or after one of its changes.
type dyingStore struct {
	cloudhsm.Store
	left  int // changes
	after bool
}

var errKilled = errors.New("killed")

func (s *dyingStore) Change(ctx context.Context, event *audit.Event, fn func(cloudhsm.Tx) error) error {
	if s.left--; s.left >= 0 {
		return s.Store.Change(ctx, event, fn)
	}
	if s.left == -1 && s.after {
		if err := s.Store.Change(ctx, event, fn); err != nil {
			return err
		}
	}
	return errKilled
}

// TestImportBackups imports files of an earlier release. The import ends at each of its changes, and then goes on.
func TestImportBackups(t *testing.T) {
	db, err := sqlite.Open(t.Context(), sqlitetest.Create(t, t.TempDir()), sqlite.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}()
	store, folder := db.CloudHSM(), t.TempDir()
	var log bytes.Buffer
	run := func(s cloudhsm.Store) error {
		log.Reset()
		return cloudhsm.ImportBackups(t.Context(), s, folder, slog.New(slog.NewTextHandler(&log, nil)))
	}
	file := func(id string) string { return filepath.Join(folder, "backup-"+id+".sealed") }
	write := func(path string, data []byte) {
		t.Helper()
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	record := func(id string, state types.BackupState, data []byte) {
		t.Helper()
		sum := sha256.Sum256(data)
		b := &cloudhsm.Backup{Scope: scope, ID: "backup-" + id, Created: time.Now(), State: state, Content: cloudhsm.Content{Size: int64(len(data)), SHA256: sum[:]}}
		if err := store.Change(t.Context(), nil, func(tx cloudhsm.Tx) error { return tx.InsertBackup(b) }); err != nil {
			t.Fatal(err)
		}
	}
	stored := func(id string) (all []byte) {
		t.Helper()
		for number := 0; ; number++ {
			part, err := store.BackupPart(t.Context(), "backup-"+id, number)
			if errors.Is(err, fault.ErrNotFound) {
				return all
			}
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, part...)
		}
	}
	contents := map[string][]byte{"large": make([]byte, 5<<19), "small": []byte("small"), "deleted-soon": []byte("soon")}
	_, _ = rand.Read(contents["large"])
	for id, data := range contents {
		state := types.BackupStateReady
		if id == "deleted-soon" {
			state = types.BackupStatePendingDeletion
		}
		record(id, state, data)
		write(file(id), data)
	}
	record("unfinished", types.BackupStateCreateInProgress, nil)
	write(file("unfinished"), []byte("half"))
	write(filepath.Join(folder, ".backup-unfinished.sealed.123"), []byte("half"))
	record("damaged", types.BackupStateReady, []byte("good"))
	write(file("damaged"), []byte("evil"))
	record("unreadable", types.BackupStateReady, []byte("good"))
	if err := os.Mkdir(file("unreadable"), 0o700); err != nil {
		t.Fatal(err)
	}
	write(file("unknown"), []byte("of a record that was lost"))

	deaths := 0
	for err := errKilled; err != nil; deaths++ {
		if err = run(&dyingStore{Store: store, left: deaths / 2, after: deaths%2 == 1}); err != nil && !errors.Is(err, errKilled) {
			t.Fatal(err)
		}
		for id, data := range contents {
			left, err := os.ReadFile(file(id))
			if !bytes.Equal(left, data) && !(errors.Is(err, os.ErrNotExist) && bytes.Equal(stored(id), data)) {
				t.Fatalf("after %d changes, %s is neither in its file nor in the database: %v", deaths/2, id, err)
			}
		}
	}
	if deaths < 4 {
		t.Errorf("the import was interrupted %d times", deaths-1)
	}
	for id, data := range contents {
		if !bytes.Equal(stored(id), data) {
			t.Errorf("%s is not in the database", id)
		}
	}
	if len(stored("unfinished"))+len(stored("damaged")) > 0 {
		t.Error("unusable files were imported")
	}
	for _, reason := range []string{"has no record", "it is corrupted: restore an intact copy", "is a directory"} {
		if !strings.Contains(log.String(), reason) {
			t.Errorf("%q is not in the log:\n%s", reason, &log)
		}
	}
	if files, err := os.ReadDir(folder); err != nil || len(files) != 3 {
		t.Errorf("%v are left, %v; want the damaged, the unreadable and the unknown file", files, err)
	}
	write(file("damaged"), []byte("good")) // the operator has found a copy
	if err := errors.Join(os.Remove(file("unknown")), os.Remove(file("unreadable")), run(store)); err != nil || string(stored("damaged")) != "good" {
		t.Errorf("the good copy was not imported: %v", err)
	}
	if _, err := os.Stat(folder); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the empty folder is left: %v", err)
	}
}
