//go:build long

package backup

import (
	"os"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/shell"
)

// unmountDuringBackup pauses the backup with a named pipe, from which it reads its passphrase.
const unmountDuringBackup = `
mount -t tmpfs tmpfs backups
mkfifo -m 0600 paper
keyward admin backup --to backups --passphrase-file paper &

{ umount backups; openssl rand -hex 16; } >paper
fails wait $!
ls -A backups | fails grep .
`

func TestUnmountDuringBackup(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root can mount a file system")
	}

	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	i.Shell(t.TempDir(), "mkdir backups; unshare --mount bash", shell.Prelude+unmountDuringBackup)
}
