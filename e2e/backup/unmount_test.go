//go:build long && linux

package backup

import (
	"os"
	"syscall"
	"testing"
	"time"

	"keyward/internal/api/operatorclient"
	"keyward/internal/backup"
	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// TestUnmountDuringBackup requires that no file lands in the directory under the mount point.
func TestUnmountDuringBackup(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root can mount a file system")
	}

	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	dir := t.TempDir()
	i.Shell(dir, "umask 077; openssl rand -hex 16 >paper", "")

	to := t.TempDir()
	must.Do(t, syscall.Mount("tmpfs", to, "tmpfs", 0, ""))
	unmount := func() { _ = syscall.Unmount(to, syscall.MNT_DETACH) } // it is called twice
	t.Cleanup(unmount)

	_, err := backup.Write(t.Context(), backup.Request{
		Config: installation.Config{Data: i.Data, Progress: func(step string, _ time.Duration) {
			if step == "copying the database" {
				unmount()
			}
		}},
		To:             to,
		PassphraseFile: dir + "/paper",
		Call:           operatorclient.New(i.Config()).Call,
	})

	if files := must.Get(os.ReadDir(to)); err == nil || len(files) > 0 {
		t.Errorf("got %v, and the files %v", err, files)
	}
}
