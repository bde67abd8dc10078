package keywardtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"keyward/internal/keywardtest/must"
)

// ReleaseDir builds the release for this platform once per test process, and returns its directory.
// KEYWARD_TEST_RELEASE may contain the absolute path of a release to use instead.
func ReleaseDir(t testing.TB) string {
	t.Helper()
	if dir := os.Getenv("KEYWARD_TEST_RELEASE"); dir != "" {
		return dir
	}

	const name = "release"
	builds.Lock()
	defer builds.Unlock()
	if dir := builds.made[name]; dir != "" {
		return dir
	}

	root := ModuleRoot(t)
	dir := filepath.Join(must.Value(os.MkdirTemp("", "keyward-release-"))(t), name)
	build := exec.Command("go", "-C", filepath.Join(root, "tools"), "run", "./release",
		"-source", root, "-out", dir, "-targets", "linux/"+runtime.GOARCH)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the release: %v\n%s", err, out)
	}

	builds.made[name] = dir
	return dir
}
