package logs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"keyward/internal/keywardtest/must"
)

// recorder is a test that records its messages.
type recorder struct {
	testing.TB
	failed   bool
	cleanups []func()
	messages []string
}

func (r *recorder) Failed() bool     { return r.failed }
func (r *recorder) Cleanup(f func()) { r.cleanups = append(r.cleanups, f) }
func (r *recorder) Logf(format string, args ...any) {
	r.messages = append(r.messages, fmt.Sprintf(format, args...))
}

// run calls a test and then its cleanups, also after a panic.
func (r *recorder) run(test func()) {
	defer func() { _ = recover() }()
	defer func() {
		for _, cleanup := range r.cleanups {
			cleanup()
		}
	}()
	test()
}

func TestOnlyFailedTestsPrintLogs(t *testing.T) {
	end := strings.Repeat("x", limit)
	all := []string{"log of captured:\n" + end, "log of shared:\nduring", "log of long.log:\n" + end}
	for name, c := range map[string]struct {
		finish func(*recorder)
		want   []string
	}{
		"success": {func(*recorder) {}, nil},
		"failure": {func(r *recorder) { r.failed = true }, all},
		"panic":   {func(*recorder) { panic("on purpose") }, all},
	} {
		r, dir := &recorder{TB: t}, t.TempDir()
		write := func(file, text string) { must.Do(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600)) }
		r.run(func() {
			fmt.Fprint(Capture(r, "captured"), "beginning", end)
			write("shared", "before")
			File(r, "shared", filepath.Join(dir, "shared"))
			File(r, "missing", filepath.Join(dir, "missing"))
			Files(r, dir, "*.log")
			write("shared", "beforeduring")
			write("long.log", "beginning"+end)
			write("empty.log", "")
			c.finish(r)
		})
		if !slices.Equal(r.messages, c.want) {
			t.Errorf("%s: got %.40q, want %.40q", name, r.messages, c.want)
		}
	}
}

func TestEarlyCrashIsPrinted(t *testing.T) {
	r := &recorder{TB: t, failed: true}
	r.run(func() { fmt.Fprint(Capture(r, "HSM"), "started\npanic: early\n", strings.Repeat("x", 3*limit), "end") })
	if got := r.messages[0]; !strings.HasPrefix(got, "log of HSM:\npanic: early\n") || !strings.HasSuffix(got, "end") || len(got) > 3*limit {
		t.Errorf("got %d bytes: %.40q", len(got), got)
	}
}
