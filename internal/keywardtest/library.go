package keywardtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"keyward/internal/keywardtest/must"
)

// BinaryWithLibrary is Binary with the PKCS #11 library in the same directory, so installations name it in KEYWARD_PKCS11_MODULE.
func BinaryWithLibrary(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	BuildLibrary(t, dir)
	binary := filepath.Join(dir, "keyward")
	must.Do(t, os.Link(Binary(t), binary))
	return binary
}

// BuildLibrary compiles the PKCS #11 library into a directory, with further flags, and returns its path. It skips the test without a compiler.
func BuildLibrary(t testing.TB, dir string, flags ...string) string {
	t.Helper()
	if _, err := exec.LookPath("gcc"); err != nil || runtime.GOOS != "linux" {
		t.Skip("the PKCS #11 library needs Linux and a C compiler: apt-get install gcc libc6-dev")
	}
	path := filepath.Join(dir, "libkeyward-pkcs11.so")
	gcc := exec.Command("sh", append([]string{"-c", `gcc @compile_flags.txt *.c -o "$0" "$@"`, path}, flags...)...)
	gcc.Dir = filepath.Join(ModuleRoot(t), "cmd/libkeyward-pkcs11")
	if out, err := gcc.CombinedOutput(); err != nil {
		t.Fatalf("building the PKCS #11 library: %v\n%s", err, out)
	}
	return path
}

// BinaryWithDevice is BinaryWithLibrary with keyward-device in the same directory.
func BinaryWithDevice(t testing.TB) string {
	t.Helper()
	binary := BinaryWithLibrary(t)
	must.Do(t, compileOnce(ModuleRoot(t), "./cmd/keyward-device", binary+"-device"))
	return binary
}
