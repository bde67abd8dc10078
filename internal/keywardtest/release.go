package keywardtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"keyward/internal/keywardtest/must"
)

// ReleaseDir returns a directory with the release of the working tree, for this platform.
// KEYWARD_TEST_RELEASE may contain the absolute path of a release to use instead.
func ReleaseDir(t testing.TB) string {
	t.Helper()
	if dir := os.Getenv("KEYWARD_TEST_RELEASE"); dir != "" {
		return dir
	}

	return releaseOnce(t, "release", func(dir string) error {
		return BuildRelease(ModuleRoot(t), dir)
	})
}

// LastReleaseDir returns a directory with the release of the commit LastRelease, for this platform.
func LastReleaseDir(t testing.TB) string {
	t.Helper()
	return releaseOnce(t, "last-release", func(dir string) error {
		const script = `git clone --quiet --no-checkout "$0" . && git checkout --quiet "$1"`
		clone := exec.Command("sh", "-c", script, ModuleRoot(t), LastRelease)
		clone.Dir = t.TempDir()
		if out, err := clone.CombinedOutput(); err != nil {
			return fmt.Errorf("checking out %s: %w\n%s", LastRelease, err, out)
		}

		return BuildRelease(clone.Dir, dir)
	})
}

// BuildRelease builds the release of the repository in source, for this platform, and writes it to dir.
func BuildRelease(source, dir string) error {
	tool := exec.Command("go", "-C", filepath.Join(source, "tools"), "run", "./release",
		"-source", source, "-out", dir, "-targets", runtime.GOOS+"/"+runtime.GOARCH)
	if out, err := tool.CombinedOutput(); err != nil {
		return fmt.Errorf("building the release: %w\n%s", err, out)
	}
	return nil
}

// releaseOnce returns this process's copy of the directory that create writes. Cleanup removes it.
func releaseOnce(t testing.TB, name string, create func(dir string) error) string {
	t.Helper()
	builds.Lock()
	defer builds.Unlock()
	if dir := builds.made[name]; dir != "" {
		return dir
	}

	dir := filepath.Join(must.Value(os.MkdirTemp("", "keyward-release-"))(t), name)
	must.Do(t, buildOnce(name, dir, create))

	builds.made[name] = dir
	return dir
}
