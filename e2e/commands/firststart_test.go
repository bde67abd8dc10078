//go:build long

package commands

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/wait"
)

// TestFirstStartIsTakenUpAgain kills the first start as soon as it has created a certain file. The next start must succeed.
func TestFirstStartIsTakenUpAgain(t *testing.T) {
	t.Parallel()
	for _, file := range []string{
		"lock", "seal.key", "root.key", "keyward.db", "keyward.db-wal", "events", "hsms", "env", "admin.sock",
	} {
		t.Run(file, func(t *testing.T) {
			data := filepath.Join(t.TempDir(), "data")
			first := exec.Command(keywardtest.Binary(t), "up", "--empty", "--listen", "127.0.0.1:0", "--data", data)
			first.Stderr = logs.Capture(t, "the first start")
			if err := first.Start(); err != nil {
				t.Fatal(err)
			}
			awaitFile(t, filepath.Join(data, file))
			if err := first.Process.Kill(); err != nil {
				t.Fatal(err)
			}
			_ = first.Wait() // "signal: killed"
			keywardtest.Start(t, keywardtest.Options{Data: data, Args: []string{"--empty"}})
		})
	}
}

// awaitFile waits until the file exists. It polls without a pause, because the start creates the next file within
// microseconds.
func awaitFile(t *testing.T, path string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		_, err := os.Stat(path)
		if err == nil {
			return
		}
		if !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
		if time.Now().After(deadline) {
			wait.Timeout(t, "waited a minute for %s", path)
		}
	}
}
