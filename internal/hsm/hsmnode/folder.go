package hsmnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/durable"
	"keyward/internal/base/filelock"
)

// folderWait is how long an HSM waits until an earlier process has released the directory.
const folderWait = 20 * time.Second

// lockFolder creates the HSM's directory and locks it for this process. After its supervisor's death an HSM needs a moment
// to shut down, and a new supervisor may start it again in the meantime. Without the lock, two processes would write to
// the same files. The lock is on the directory itself, so it ends with the process and needs no file.
func lockFolder(ctx context.Context, dir string) (*os.File, error) {
	if err := durable.Mkdir(dir); err != nil {
		return nil, err
	}
	return lockExisting(ctx, dir)
}

// lockExisting locks a directory like lockFolder, but does not create it.
func lockExisting(ctx context.Context, dir string) (*os.File, error) {
	folder, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, folderWait)
	defer cancel()
	for {
		err := filelock.TryLock(folder)
		if err == nil {
			return folder, nil
		}
		if !delay.Sleep(ctx, retryPause) {
			return nil, errors.Join(fmt.Errorf("hsmnode: another process uses %s: %w", dir, err), folder.Close())
		}
	}
}
