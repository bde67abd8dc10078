//go:build long

package backup

import (
	"bufio"
	"context"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/shell"
	"keyward/internal/storage/postgrestest"
)

const (
	recoveryPassphrase = "a recovery passphrase"

	directoryPrelude = `umask 077; echo '` + recoveryPassphrase + `' >paper; mkdir -p all
		backup() { keyward admin backup --to all --passphrase-file paper; }
		restore() { cat paper | keyward admin restore all --passphrase-file /dev/stdin "$@" 2>&1; }
		restore_fails() { fails restore --data none; test ! -e none; }
		`
)

func TestRestoreFromDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{
		Args: []string{"--empty", "--tls-self-signed", "--tls-name", "kms.example.com"},
	})
	expect := func(script string, texts ...string) {
		t.Helper()
		keywardtest.WantTexts(t, i.Shell(dir, directoryPrelude+script, ""), texts...)
	}

	expect(`echo notes >all/README; mkfifo all/pipe; restore_fails; backup >first`, "contains no backup files")
	expect(`echo 'keys: [{aliases: [alias/app]}]' >seed.yaml; keyward admin seed seed.yaml`)
	expect(`backup >second; cp "$(cat first)" all/zzz.kwb; touch all/.x.unfinished; restore --data restored`,
		"1 key, series", "Skipping all/zzz.kwb", "(unfinished)", `tls-name: "kms.example.com"`, "Restored the backup")
	expect(`restore --check --json`, `"file": "all/keyward-`, `"command": "up"`)

	expect(`mv "$(backup)" all/x.kwb.failed; restore_fails; mv all/x.kwb.failed all/x.kwb`, "found problems", "x.kwb.failed instead of the directory")
	expect(`restore_fails`, "renamed from keyward-", "cannot choose")
	expect(`truncate -s 3000 all/x.kwb; restore_fails; rm all/x.kwb`, "unreadable", "cannot choose")
	expect(`echo 'another passphrase' >paper; restore_fails`, "does not open")

	// A restored installation continues its original, but an empty one adds an unrelated series.
	restart := func(data string) {
		i.Stop()
		i = keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}, Data: filepath.Join(dir, data)})
	}
	restart("restored")
	expect(`backup >restored.name; restore --check --json | grep -F "\"file\": \"$(cat restored.name)"`)
	restart("empty")
	expect(`backup; restore_fails`, "  2  all/", "cannot choose")
	expect(`rm "$(cat restored.name)"`)

	screen := interact(t, i, dir, "keyward admin restore all --data chosen",
		"Passphrase", recoveryPassphrase, "Backup to use", "", "Backup to use", "2")
	second := strings.TrimSpace(i.Shell(dir, "cat second", ""))
	keywardtest.WantTexts(t, screen, "0 keys, series", "Using "+second, "Restored the backup")
}

func TestPassphrasePrompts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})

	screen := interact(t, i, dir, "fails keyward admin backup --to b.kwb && test ! -e b.kwb",
		"New backup", recoveryPassphrase, "Repeat", "a mistyped passphrase")
	keywardtest.WantTexts(t, screen, "do not match")

	interact(t, i, dir, "keyward admin backup --check --to b.kwb",
		"New backup", recoveryPassphrase, "Repeat", recoveryPassphrase)
	i.Shell(dir, directoryPrelude+`keyward admin restore b.kwb --data d --seal-passphrase-file paper`, "")

	screen = interact(t, i, dir, "keyward admin seal list --data d", "Passphrase", recoveryPassphrase)
	keywardtest.WantTexts(t, screen, "used by this command")
	screen = interact(t, i, dir, "fails keyward admin restore b.kwb --data e && test ! -e e", "Passphrase", "\x03")
	keywardtest.WantTexts(t, screen, "cancelled")
}

func TestPassphrasePromptForNodes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	node := keywardtest.Nodes(t, postgrestest.Start(t).Database(t, ""), 1, keywardtest.Options{})[0]
	node.Shell(dir, directoryPrelude+
		`keyward admin seal add --database "$DATABASE" --seal-key "$SEAL_KEY" --new-seal-passphrase-file paper`, "")

	interact(t, node, dir, `keyward admin backup --database "$DATABASE" --to all --check`,
		"Passphrase", recoveryPassphrase)
	keywardtest.WantTexts(t, node.Shell(dir, directoryPrelude+"restore --check", ""), `ran "keyward serve"`)
}

// interact runs a script on a terminal and returns the screen. dialogue alternates between a prompt
// and its answer. The script must succeed without showing the passphrase.
func interact(t *testing.T, i *keywardtest.Installation, dir, script string, dialogue ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	bash := exec.CommandContext(ctx, "bash", "-c", shell.Prelude+script)
	bash.Dir = dir
	bash.Env = i.Env()
	device := must.Get(pty.Start(bash))
	defer func() { must.Do(t, device.Close()) }()

	var screen strings.Builder
	output := bufio.NewReader(device)
	for {
		b, err := output.ReadByte()
		if err != nil { // the script has closed the terminal
			break
		}
		screen.WriteByte(b)
		if len(dialogue) > 0 && strings.HasSuffix(screen.String(), dialogue[0]) {
			must.Get(io.WriteString(device, dialogue[1]+"\n"))
			dialogue = dialogue[2:]
		}
	}

	if err := bash.Wait(); err != nil || len(dialogue) > 0 || strings.Contains(screen.String(), recoveryPassphrase) {
		t.Fatalf("%s: %v, unanswered: %q\n%s", script, err, dialogue, &screen)
	}
	return screen.String()
}
