//go:build long

package seals

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

func TestRestoreDrillLeavesNoCopy(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	dir := t.TempDir()
	i.Shell(dir, `umask 077; echo correct horse battery staple >backup-passphrase
keyward admin backup --to backup.kwb --passphrase-file backup-passphrase; touch output`, "")

	script := keywardtest.Script(keywardtest.Blocks(t, "../../docs/operations/restore.md", "restore-drill", "sh"))
	drill := exec.CommandContext(t.Context(), "bash", "-c", "exec &>output\n"+strings.ReplaceAll(script, ":4767", ":0"))
	drill.Dir = dir
	drill.Env = i.Env()
	drill.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	drill.Cancel = func() error { return syscall.Kill(-drill.Process.Pid, syscall.SIGINT) } // Ctrl-C
	must.Do(t, drill.Start())

	output := func() string { return string(must.Get(os.ReadFile(filepath.Join(dir, "output")))) }
	isAbsent := func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return errors.Is(err, fs.ErrNotExist)
	}

	wait.For(t, "the copy to start", func() bool { return strings.Contains(output(), "keyward is ready") })
	keywardtest.WantTexts(t, output(), "This copy contains the original installation's root key")
	if isAbsent("drill/root.key") || !isAbsent("drill/seal.key") {
		t.Error("the copy must contain a root key, but no key file that unlocks it")
	}

	must.Do(t, drill.Cancel())
	_ = drill.Wait() // the status after an interrupt depends on the shell
	if !isAbsent("drill") {
		t.Errorf("the drill left its copy behind:\n%s", output())
	}
}
