package keywardtest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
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
	if err != nil {
		t.Fatal(err)
	}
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

// InMemory reports whether the memory of a process contains needle. Unlike a heap dump, it also covers stacks and mappings. It
// needs root, because keyward's processes are not dumpable.
func InMemory(t testing.TB, pid int, needle []byte) bool {
	t.Helper()
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		t.Fatal(err)
	}
	mem, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = mem.Close() }()
	searched := 0
	for line := range strings.Lines(string(maps)) {
		var from, to uint64
		var access string
		if _, err := fmt.Sscanf(line, "%x-%x %s", &from, &to, &access); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if access[0] != 'r' || to > math.MaxInt64 { // the kernel's own page at the top
			continue
		}
		found, n := inRange(mem, int64(from), int64(to), needle)
		searched += n
		if found {
			return true
		}
	}
	if searched < 1<<20 {
		t.Fatalf("only %d bytes of process %d could be read", searched, pid)
	}
	return false
}

// inRange searches one mapping, in overlapping pieces. It also returns the number of bytes that it could read, because some
// mappings are unreadable.
func inRange(mem *os.File, from, to int64, needle []byte) (found bool, searched int) {
	const piece = 1 << 20
	buf := make([]byte, piece+len(needle))
	for at := from; at < to; at += piece {
		n, _ := mem.ReadAt(buf[:min(int64(len(buf)), to-at)], at)
		searched += n
		if bytes.Contains(buf[:n], needle) {
			return true, searched
		}
	}
	return false, searched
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
	if err != nil {
		t.Fatal(err)
	}
	return found
}
