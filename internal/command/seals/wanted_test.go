package seals_test

import (
	"context"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/command"
	"keyward/internal/command/cli"
	"keyward/internal/command/commandtest"
	"keyward/internal/keywardtest/checkout"
	"keyward/internal/keywardtest/must"
)

const placeholder = "${SEAL_PASSPHRASE}"

var keyward = commandtest.Runner(command.Run)

func TestMain(m *testing.M) {
	rootkey.UseQuickPassphrases()
	m.Run()
}

// firstWrite is closed by the first output.
type firstWrite struct {
	once sync.Once
	done chan struct{}
}

func (w *firstWrite) Write(p []byte) (int, error) {
	w.once.Do(func() { close(w.done) })
	return len(p), nil
}

// up runs `keyward up` until the test ends. It returns false and the log if keyward does not start.
func up(t *testing.T, flags string) (started bool, log string) {
	t.Helper()
	ready := &firstWrite{done: make(chan struct{})}
	var stderr strings.Builder
	env := cli.Env{
		Args:   strings.Fields("up --empty --listen 127.0.0.1:0 " + flags),
		Stdout: ready, Stderr: &stderr, Getenv: os.Getenv,
	}

	ended := make(chan struct{})
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		defer close(ended)
		command.Run(ctx, env)
	}()
	t.Cleanup(func() { stop(); <-ended })

	select {
	case <-ready.done:
		return true, ""
	case <-ended:
		return false, stderr.String()
	}
}

func mustStart(t *testing.T, flags string) {
	t.Helper()
	if started, log := up(t, flags); !started {
		t.Fatal(log)
	}
}

func wantStatus(t *testing.T, want int, line string) {
	t.Helper()
	if _, stderr, status := keyward(t, line); status != want {
		t.Fatalf("%s: status %d, want %d: %s", line, status, want, stderr)
	}
}

func write(t *testing.T, name, text string) {
	t.Helper()
	must.Do(t, os.WriteFile(name, []byte(text), 0o600))
}

func TestMistakesPreventCreation(t *testing.T) {
	for name, c := range map[string]struct{ file, variable, flags string }{
		"empty passphrase":       {variable: "KEYWARD_SEAL_PASSPHRASE="},
		"misnamed seal":          {variable: "KEYWARD_SEAL_KEY=outside.key"},
		"empty seal setting":     {file: `seal-key: ""`},
		"unfilled variable":      {variable: "KEYWARD_SEAL_PASSPHRASE=" + placeholder},
		"unfilled file":          {flags: "--seal-passphrase-file unfilled"},
		"unfilled key file":      {flags: "--seal-key unfilled"},
		"unfilled path":          {file: `seal-key: "{{ seal }}"`},
		"empty database":         {variable: "KEYWARD_DATABASE="},
		"empty database setting": {file: `database: ""`},
		"misnamed database":      {variable: "KEYWARD_DATABASE_URL=postgres:///keyward"},
	} {
		t.Run(name, func(t *testing.T) {
			commandtest.WriteConfig(t, c.file)
			write(t, "unfilled", "${KEYWARD_SEAL_KEY_OF_THE_STAGE}") // has the size of a key
			if name, value, ok := strings.Cut(c.variable, "="); ok {
				t.Setenv(name, value)
			}

			wantStatus(t, 1, "up --check --config k.yaml "+c.flags)
			started, log := up(t, "--config k.yaml "+c.flags)
			if started || !strings.Contains(log, "\nhint: ") || cli.Exists("keyward-data/root.key") {
				t.Errorf("started: %v: %s", started, log)
			}
		})
	}
}

func TestNodeNeedsADatabase(t *testing.T) {
	t.Setenv(rootkey.PassphraseVariable, "correct horse battery staple")
	t.Setenv("KEYWARD_DATABASE", "")

	_, stderr, status := keyward(t, "serve --check")
	if status != 1 || !strings.Contains(stderr, "the database setting is empty") {
		t.Errorf("status %d: %s", status, stderr)
	}
}

func TestExistingInstallationOpensDespiteMistakes(t *testing.T) {
	commandtest.WriteConfig(t, `database: ""`)
	t.Setenv(rootkey.PassphraseVariable, placeholder)
	t.Setenv("KEYWARD_SEAL_KEY", "outside.key")
	must.Do(t, os.Mkdir("keyward-data", 0o700))
	sealer := must.Value(rootkey.Passphrase(secret.FromString(placeholder)))(t)
	must.Value(rootkey.Create("keyward-data/root.key", sealer))(t)

	wantStatus(t, 0, "up --check --config k.yaml")
	mustStart(t, "--config k.yaml")

	// Its disaster recovery works too.
	wantStatus(t, 0, "admin backup --data keyward-data --to a.kwb")
	must.Do(t, os.Unsetenv("KEYWARD_SEAL_KEY"))
	wantStatus(t, 0, "admin restore a.kwb --data restored")
}

func TestChangingSeals(t *testing.T) {
	t.Chdir(t.TempDir())
	mustStart(t, "")

	write(t, "unfilled", placeholder)
	wantStatus(t, 1, "admin seal add --new-seal-passphrase-file unfilled")

	wantStatus(t, 0, "admin seal add --new-seal-key new.key")
	wantStatus(t, 1, "admin seal remove 1 --seal-key new.key")
	wantStatus(t, 0, "admin seal remove 1 --seal-key new.key --yes")
}

func TestRestoreKeepsTheSealApart(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "paper", "correct horse battery staple")
	write(t, "unfilled", placeholder)
	mustStart(t, "--data apart --seal-key outside.key")
	mustStart(t, "--data beside")
	wantStatus(t, 0, "admin backup --data apart --seal-key outside.key --to apart.kwb --passphrase-file paper")
	wantStatus(t, 0, "admin backup --data beside --to beside.kwb --passphrase-file paper")

	const restore = "admin restore --passphrase-file paper "
	wantStatus(t, 1, restore+"apart.kwb --data a")
	if left := must.Value(os.ReadDir("a"))(t); len(left) > 1 { // the lock
		t.Errorf("the rejected restore left %v", left)
	}
	wantStatus(t, 1, restore+"apart.kwb --data a --seal-passphrase-file unfilled")
	wantStatus(t, 1, restore+"apart.kwb --data a --seal-key {{seal}}")
	wantStatus(t, 0, restore+"apart.kwb --data a --seal-key a/seal.key")
	wantStatus(t, 0, restore+"beside.kwb --data b")

	t.Setenv(rootkey.PassphraseVariable, "")
	wantStatus(t, 1, restore+"beside.kwb --data c")
}

func TestGitStagesNoSecret(t *testing.T) {
	t.Chdir(t.TempDir())
	must.Do(t, os.Mkdir(".git", 0o700))
	write(t, ".gitignore", "*.kwb\npaper\n")
	write(t, "main.go", "")
	write(t, "paper", "correct horse battery staple")

	mustStart(t, "")
	wantStatus(t, 0, "admin backup --to a.kwb --passphrase-file paper")
	wantStatus(t, 0, "admin create-account --account 444455556666 --env-file team.env")
	wantStatus(t, 0, "admin seal add --new-seal-key new.key")
	must.Do(t, os.Mkdir("restored", 0o700))
	write(t, "restored/.gitignore", "") // as after rm -r restored/*
	wantStatus(t, 0, "admin restore a.kwb --data restored --passphrase-file paper")
	mustStart(t, "--data .")

	var staged []string
	must.Do(t, fs.WalkDir(checkout.Sources("."), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			staged = append(staged, name)
		}
		return err
	}))
	if !slices.Equal(staged, []string{".gitignore", "main.go"}) {
		t.Errorf("Git would stage %v", staged)
	}
}
