package keywardtest

import (
	"bytes"
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

// wallEpoch is the constant with which time.Now converts the kernel's time: the seconds from 1885 to 1970.
const wallEpoch = 2682288000

// WithWrongClock returns a copy of a program whose time.Now is ahead by whole seconds, or behind if ahead is negative. Timers work as
// usual. Go does not read the time through libc, so the copy has another constant in its code. That works on amd64 only.
//
// The copy rejects signatures of clients that have the right time. Run the copy itself as the client.
func WithWrongClock(t testing.TB, program string, ahead time.Duration) string {
	t.Helper()
	if runtime.GOARCH != "amd64" {
		t.Skip("changing the clock of a program needs amd64")
	}
	code, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	right := binary.LittleEndian.AppendUint32(nil, wallEpoch)
	wrong := binary.LittleEndian.AppendUint32(nil, uint32(wallEpoch+ahead/time.Second)) //nolint:gosec // it has room for 50 years
	if n := bytes.Count(code, right); n != 1 {
		t.Fatalf("%s contains the epoch of time.Now %d times instead of once", program, n)
	}
	// Another process writes the file, for the reason in compileOnce.
	path := filepath.Join(t.TempDir(), "keyward")
	write := exec.Command("sh", "-c", `cat >"$0" && chmod +x "$0"`, path)
	write.Stdin = bytes.NewReader(bytes.Replace(code, right, wrong, 1))
	if out, err := write.CombinedOutput(); err != nil {
		t.Fatalf("writing %s: %v\n%s", path, err, out)
	}
	return path
}
