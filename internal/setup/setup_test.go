package setup

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"keyward/internal/base/runas"
	"keyward/internal/keywardtest/must"
	"keyward/internal/systemd"
)

// newHost returns a host whose service runs as the user of the test.
func newHost() *host {
	return &host{
		Options: Options{Out: io.Discard},
		service: &systemd.Service{
			Backup:  &systemd.Unit{},
			Account: runas.Account{UID: os.Geteuid(), GID: os.Getegid()},
		},
	}
}

// wantFile requires that exactly one file matches a pattern, and that it has this content.
func wantFile(t *testing.T, pattern, content string) {
	t.Helper()
	files := must.Value(filepath.Glob(pattern))(t)
	if len(files) != 1 {
		t.Fatalf("%s matches %v, want one file", pattern, files)
	}
	if got := string(must.Value(os.ReadFile(files[0]))(t)); got != content {
		t.Errorf("%s contains %q, want %q", files[0], got, content)
	}
}

func TestSealIsRetiredAfterTheBackup(t *testing.T) {
	h := newHost()
	h.seal.exposed = "/var/lib/keyward/seal.key"
	position := func(name string) int {
		return slices.IndexFunc(h.steps(), func(s step) bool { return s.name == name })
	}

	if backup, retire := position("backup"), position("old seal"); backup < 0 || retire < backup {
		t.Errorf("the backup is step %d, and the seal is retired in step %d", backup, retire)
	}

	h.destination.unusable = errors.New("read-only file system")
	if position("old seal") >= 0 {
		t.Error("the seal is retired although the backup is skipped")
	}
}
