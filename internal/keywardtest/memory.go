package keywardtest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"keyward/internal/keywardtest/must"
)

// Resident is the resident memory of a process, in bytes.
type Resident struct {
	Now  int64
	Peak int64 // since the process began
}

// ResidentMemory returns the resident memory of a process.
func ResidentMemory(t testing.TB, pid int) (r Resident) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	must.Do(t, err)
	for name, value := range map[string]*int64{"VmRSS:": &r.Now, "VmHWM:": &r.Peak} {
		_, rest, _ := strings.Cut(string(status), name)
		if _, err := fmt.Sscanf(rest, "%d kB", value); err != nil {
			t.Fatalf("%s of process %d: %v", name, pid, err)
		}
		*value <<= 10
	}
	return r
}

// CPUTime returns the CPU time that a process has used.
func CPUTime(t testing.TB, pid int) time.Duration {
	t.Helper()
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|2), &used); err != nil { // the clock's ID is that of clock_getcpuclockid(3)
		t.Fatalf("processor time of process %d: %v", pid, err)
	}
	return time.Duration(used.Nano())
}

// InFiles returns the regular files below dir that contain needle.
func InFiles(t testing.TB, dir string, needle []byte) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil // replaced meanwhile
		}
		if bytes.Contains(content, needle) {
			found = append(found, path)
		}
		return err
	})
	must.Do(t, err)
	return found
}
