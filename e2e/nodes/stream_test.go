//go:build long

package nodes

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/storage/postgrestest"
)

// stream is `keyward admin trail follow`, whose output is appended to files.
type stream struct {
	t       *testing.T
	at      *keywardtest.Installation
	args    []string
	dir     string
	process *exec.Cmd
}

// follow starts a stream, and waits until it has a position.
func follow(t *testing.T, at *keywardtest.Installation, args ...string) *stream {
	s := &stream{t: t, at: at, args: args, dir: t.TempDir()}
	logs.File(t, "keyward admin trail follow", filepath.Join(s.dir, "errors"))
	s.start()
	t.Cleanup(func() { _ = s.end(syscall.SIGKILL) }) // it may have ended
	at.Await("the first position", func() bool { return s.read("position") != "" })
	return s
}

func (s *stream) start() {
	s.process = exec.Command("sh", append([]string{"-c", `exec "$0" admin trail follow --position position "$@" >>events 2>>errors`, s.at.Binary}, s.args...)...)
	s.process.Dir, s.process.Env = s.dir, s.at.Env()
	if err := s.process.Start(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *stream) end(signal os.Signal) error {
	return errors.Join(s.process.Process.Signal(signal), s.process.Wait())
}

func (s *stream) read(name string) string {
	text, err := os.ReadFile(filepath.Join(s.dir, name))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		s.t.Fatal(err)
	}
	return string(text)
}

// awaitMore waits until the stream has printed more.
func (s *stream) awaitMore() {
	before := len(s.read("events"))
	s.at.Await("more events", func() bool { return len(s.read("events")) > before })
}

// awaitAll waits until the stream has a whole line for each request ID.
func (s *stream) awaitAll(ids []string) {
	s.t.Logf("%d calls were answered", len(ids))
	s.at.Await("the events of all answered calls", func() bool {
		printed := map[string]bool{}
		for line := range strings.Lines(s.read("events")) {
			var record struct{ RequestID string }
			if json.Unmarshal([]byte(line), &record) == nil { // a kill may leave half a line
				printed[record.RequestID] = true
			}
		}
		return !slices.ContainsFunc(ids, func(id string) bool { return !printed[id] })
	})
}

// awaitMore waits for some hundred further answers.
func (a *answers) awaitMore(at *keywardtest.Installation) {
	count := func() int {
		a.mu.Lock()
		defer a.mu.Unlock()
		return len(a.ids)
	}
	before := count()
	at.Await("more answers", func() bool { return count() > before+300 })
}

// killUnderLoad kills the stream's reader and each of the processes while they answer calls. No event of an answered call may be missing.
func killUnderLoad(t *testing.T, s *stream, processes []*keywardtest.Installation) {
	var answered answers
	for _, victim := range processes {
		ctx, cancel := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		for _, p := range processes {
			client := p.KMS()
			clients.Go(func() { answered.call(ctx, client) })
		}
		answered.awaitMore(s.at)
		s.awaitMore()
		_ = s.end(syscall.SIGKILL) // the error is the signal
		answered.awaitMore(s.at)
		s.start()
		s.awaitMore()
		outages := strings.Count(s.read("errors"), "will retry")
		victim.Kill()
		s.at.Await("the report of the outage", func() bool { return strings.Count(s.read("errors"), "will retry") > outages })
		cancel()
		clients.Wait()
		victim.Up()
		s.at.Await("the report of its end", func() bool { return strings.HasSuffix(s.read("errors"), "resumed reading the audit log\n") })
	}
	s.awaitAll(answered.ids)
	if err := s.end(syscall.SIGTERM); err != nil {
		t.Errorf("after SIGTERM: %v", err)
	}
	if said := s.read("errors"); strings.Contains(said, "warning") {
		t.Errorf("standard error:\n%s", said)
	}
}

func TestStreamOfNodesSurvivesKills(t *testing.T) {
	t.Parallel()
	nodes := keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, keywardtest.Options{})
	killUnderLoad(t, follow(t, keywardtest.Balance(t, nodes)), nodes)
}

// TestStreamOfUpSurvivesKills also checks that reading the trail is recorded, that a reader stores no position if it dies within a page,
// and what it says about a position that it cannot use.
func TestStreamOfUpSurvivesKills(t *testing.T) {
	t.Parallel()
	up := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	s := follow(t, up, "--data", up.Data)
	up.Shell(s.dir, `fails keyward admin trail follow --position position 2>refused; grep -q 'another process is using it' refused`, "")
	killUnderLoad(t, s, []*keywardtest.Installation{up})
	up.Shell(s.dir, `keyward admin trail follow --once --start oldest >all
grep -q '"eventName":"ReadTrail".*"additionalEventData":{"records":[1-9]' all
keyward admin trail follow --once --start oldest --position unwritten | head -n 1 || true
test ! -e unwritten
echo nonsense >position
fails keyward admin trail follow --position position 2>refused
grep -q '^hint: rm position, and start again with --start oldest' refused`, "")
}
