package keywardtest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"keyward/internal/keywardtest/must"
)

// Binary builds keyward once per test process and returns the path. Except in benchmarks, its HSMs hash passwords quickly.
func Binary(t testing.TB) string { return build(t, false, binaryTags(t)) }

// quickPassphrases is set by HashPassphrasesQuickly.
var quickPassphrases bool

// HashPassphrasesQuickly lets Binary hash passphrases quickly, too. No other build can then open
// its backups with a passphrase, nor can the test process. Call it from TestMain.
func HashPassphrasesQuickly() { quickPassphrases = true }

// CompatibleBinary is Binary as it is without HashPassphrasesQuickly, for backups that a release
// must open.
func CompatibleBinary(t testing.TB) string { return build(t, false, quickHashes(t)) }

// ReleasedBinary is Binary without build tags, for tests in which the cost of a password's hash matters.
func ReleasedBinary(t testing.TB) string { return build(t, false, "") }

// LastRelease is the commit of the newest release.
const LastRelease = "79890aa1"

// LastReleaseBinary builds the keyward of LastRelease. With -trimpath, Go's cache serves although the
// sources are in a new directory. Data of older releases comes from archives.
func LastReleaseBinary(t testing.TB) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keyward")
	tag := quickHashes(t)

	must.Do(t, buildOnce(LastRelease+" "+tag, path, func(path string) error {
		source := t.TempDir()
		unpack := exec.Command("bash", "-o", "pipefail", "-c", `git archive "$0" | tar -xC "$1"`, LastRelease, source)
		unpack.Dir = ModuleRoot(t)
		if out, err := unpack.CombinedOutput(); err != nil {
			return fmt.Errorf("reading the commit %s, which a shallow clone lacks (git fetch --unshallow): %w\n%s", LastRelease, err, out)
		}

		return compile(source, "./cmd/keyward", path, static, "-trimpath", "-tags", tag)
	}))
	return path
}

// BinaryForContainer is Binary without the preloaded AWS CLI, which would run commands outside
// the caller's namespaces. It also hashes passphrases quickly, so no other build can open its
// backups with a passphrase.
func BinaryForContainer(t testing.TB) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keyward")
	root := ModuleRoot(t)

	must.Do(t, buildOnce("for a container", path, func(path string) error {
		return compile(root, "./cmd/keyward", path, static, "-tags", "quickhashes,quickpassphrases")
	}))
	return path
}

// quickHashes returns the build tag for passwords that are quickly hashed, except in benchmarks.
func quickHashes(t testing.TB) (tag string) {
	if _, measured := t.(*testing.B); measured {
		return ""
	}
	return "quickhashes"
}

// binaryTags returns the build tags of Binary.
func binaryTags(t testing.TB) string {
	tags := quickHashes(t)
	if tags != "" && quickPassphrases {
		tags += ",quickpassphrases"
	}
	return tags
}

// forgetBundle lets commands run without AWS_CA_BUNDLE, as on most machines. The SDK takes other paths with it.
var forgetBundle = sync.OnceFunc(func() { _ = os.Unsetenv("AWS_CA_BUNDLE") }) // does not fail on Unix

var builds = struct {
	sync.Mutex
	made map[string]string
}{made: map[string]string{}}

// build builds keyward. With race it uses the race detector if the tests do, or if KEYWARD_RACEFLAGS has flags for it (see gate/builds.go).
// Everything then takes several times as long, so only tests that look for data races should set it.
func build(t testing.TB, race bool, tag string) string {
	t.Helper()
	forgetBundle()
	useFastAWS(t)
	flags := []string{"-tags", tag}
	more := strings.Fields(os.Getenv("KEYWARD_RACEFLAGS"))
	detectsRaces := raceEnabled || len(more) > 0
	if race && detectsRaces {
		flags = append(append(flags, "-race"), more...)
	}
	key := fmt.Sprint(flags)
	builds.Lock()
	defer builds.Unlock()
	if path := builds.made[key]; path != "" {
		return path
	}
	dir, err := os.MkdirTemp("", "keyward-binary-")
	must.Do(t, err)
	path := filepath.Join(dir, "keyward")
	must.Do(t, compileOnce(ModuleRoot(t), "./cmd/keyward", path, flags...))
	builds.made[key] = path
	return path
}

// compileOnce is compile with a shared result. Go needs most of a second to find out that the sources have not changed.
func compileOnce(root, program, path string, flags ...string) error {
	return buildOnce(fmt.Sprint(program, flags), path, func(path string) error {
		return compile(root, program, path, cgoSetting(flags), flags...)
	})
}

// static builds a program without C code or experiments, as it is released.
var static = []string{"CGO_ENABLED=0", "GOEXPERIMENT="}

// cgoSetting returns the variables with which to build a program. After a plain `go test` there are
// none, because Go would compile every package again for another setting. The runner of the long
// tests shares programs between packages with different settings, so it gets those of a release.
func cgoSetting(flags []string) []string {
	switch {
	case slices.Contains(flags, "-race"):
		return []string{"CGO_ENABLED=1", "GOEXPERIMENT=nosizespecializedmalloc"} // see gate/builds.go
	case os.Getenv("KEYWARD_PROGRAMS") != "":
		return static
	default:
		return nil
	}
}

// buildOnce puts the file or directory that create writes at path. If KEYWARD_PROGRAMS names a directory, test
// processes share their results there, by name. It must be emptied when the sources change.
func buildOnce(name, path string, create func(path string) error) (err error) {
	dir := os.Getenv("KEYWARD_PROGRAMS")
	if dir == "" {
		return create(path)
	}
	kept := filepath.Join(dir, fmt.Sprintf("%x", sha256.Sum256([]byte(name))))
	lock, err := os.Create(kept + ".lock")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	if _, err := os.Stat(kept); err != nil {
		if err := create(kept + ".new"); err != nil {
			return err
		}
		if err := os.Rename(kept+".new", kept); err != nil {
			return err
		}
	}
	// Linux refuses to run a file that is open for writing, as it would be in each child that this process starts meanwhile.
	if out, err := exec.Command("cp", "-R", kept, path).CombinedOutput(); err != nil {
		return fmt.Errorf("copying %s: %w\n%s", name, err, out)
	}
	return nil
}

// compile builds a program of the module in root. `go run` keeps linked programs in Go's cache, and `go build` links them again for each
// test process, which takes seconds of processor time.
func compile(root, program, path string, env []string, flags ...string) error {
	run := exec.Command("go", slices.Concat([]string{"run", "-exec", "cp"}, flags, []string{program, path})...)
	run.Dir = root
	run.Env = append(os.Environ(), env...)
	if out, err := run.CombinedOutput(); err != nil {
		return fmt.Errorf("building %s: %w\n%s", program, err, out)
	}
	return nil
}

// ModuleRoot returns the folder of keyward's go.mod. Tests of other modules also build there, with keyward's own versions of
// its libraries.
func ModuleRoot(t testing.TB) string {
	t.Helper()
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "keyward").Output()
	if err != nil {
		t.Fatalf("finding keyward's module: %v", err)
	}
	return strings.TrimSpace(string(out))
}

// Cleanup removes the binaries that this package built. Call it from TestMain.
func Cleanup() {
	if awsCLI.folder != "" {
		_ = os.RemoveAll(awsCLI.folder)
	}
	builds.Lock()
	defer builds.Unlock()
	for _, path := range builds.made {
		_ = os.RemoveAll(filepath.Dir(path)) // leftovers in the temporary folder are harmless
	}
}
