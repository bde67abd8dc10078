package cloudtrail_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"keyward/internal/api/audit"
	trail "keyward/internal/services/cloudtrail"
)

// read returns the text of a delivered file.
func (w *world) read(path string) []byte {
	w.Helper()
	raw, err := os.ReadFile(filepath.Join(w.trailDir(), path))
	if err != nil {
		w.Fatal(err)
	}
	r, err := gzip.NewReader(bytes.NewReader(raw))
	if err != nil {
		w.Fatal(err)
	}
	text, err := io.ReadAll(r)
	if err != nil {
		w.Fatal(err)
	}
	return text
}

// deliveredIDs returns the IDs of the events in all log files.
func (w *world) deliveredIDs() (ids []string) {
	w.Helper()
	for _, path := range w.files() {
		if strings.Contains(path, "CloudTrail-Digest") {
			continue
		}
		var file struct{ Records []struct{ EventID string } }
		if err := json.Unmarshal(w.read(path), &file); err != nil {
			w.Fatal(err)
		}
		for _, r := range file.Records {
			ids = append(ids, r.EventID)
		}
	}
	return ids
}

func cachedText(t testing.TB, what string, got, want []string) {
	t.Helper()
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		t.Errorf("%s: %d events instead of %d: %s", what, len(got), len(want), cmp.Diff(want, got))
	}
}

func TestDelivery(t *testing.T) {
	w := newWorldWithoutKey(t)
	w.deliveries(3)
	w.keep("X", func(e *audit.Event) { e.Region = "eu-west-1" })
	w.deliver()
	cachedText(t, "delivered", w.deliveredIDs(), w.kept)
	logs := regexp.MustCompile(`^AWSLogs/111122223333/CloudTrail/us-east-1/2026/03/04/111122223333_CloudTrail_us-east-1_20260304T\d{4}Z_[A-Za-z0-9]{16}\.json\.gz$`)
	digests := regexp.MustCompile(
		`^AWSLogs/111122223333/CloudTrail-Digest/us-east-1/2026/03/04/111122223333_CloudTrail-Digest_us-east-1_keyward_us-east-1_20260304T\d{6}Z\.json\.gz$`)
	count := map[string]int{}
	for _, path := range w.files() {
		switch {
		case strings.Contains(path, "eu-west-1"):
			count["elsewhere"]++
		case logs.MatchString(path):
			count["log"]++
		case digests.MatchString(path):
			count["digest"]++
		case digests.MatchString(strings.TrimSuffix(path, ".sig")):
			count["signature"]++
		default:
			t.Errorf("unexpected file %s", path)
		}
		if info, err := os.Stat(filepath.Join(w.trailDir(), path)); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v %v", path, info.Mode(), err)
		}
	}
	if want := map[string]int{"log": 6, "digest": 3, "signature": 3, "elsewhere": 3}; !cmp.Equal(count, want) {
		t.Errorf("files %v, want %v", count, want)
	}
	for _, withDatabase := range []bool{true, false} {
		if r := w.verify(withDatabase); len(r.Findings) != 0 || r.Digests != 4 || r.Logs != 7 || r.Records != len(w.kept) {
			t.Errorf("database %v: %+v", withDatabase, r)
		}
	}
}

// TestBucket checks that the name in digests never changes. Installations of earlier releases have signed digests, but no setting.
func TestBucket(t *testing.T) {
	w := newWorldWithoutKey(t)
	choose := func(name, want string) {
		t.Helper()
		if got, err := trail.ChooseBucket(t.Context(), w.db, name); err != nil || got != want {
			t.Errorf("chosen %q: %q, %v; want %q", name, got, err, want)
		}
	}
	choose("logs", "logs")
	choose("", "logs")
	choose("others", "logs")
	w = newWorldWithoutKey(t)
	w.deliveries(1)
	choose("logs", "trail")
	w = newWorldWithoutKey(t)
	choose("", "trail")
}

// TestQuietRegionsHaveNoDigests calls a foreign Region once, and again after three days. A wrong clock in between must not delay later digests.
func TestQuietRegionsHaveNoDigests(t *testing.T) {
	w := newWorld(t)
	digests := func(want int) {
		t.Helper()
		if r := w.verify(true); r.Digests != want || len(r.Findings) != 0 {
			t.Errorf("%d digests, want %d: %+v", r.Digests, want, r.Findings)
		}
	}
	w.deliveries(1)
	for range 3 {
		w.now = w.now.Add(24 * time.Hour)
		w.runOnce()
	}
	digests(1)
	w.keep("Encrypt", nil)
	w.now = w.now.Add(24 * time.Hour)
	w.runOnce()
	digests(2)

	right := w.now
	w.now = w.now.AddDate(10, 0, 0)
	w.keep("Encrypt", nil)
	w.runOnce()
	digests(3)
	w.now = right.Add(time.Hour)
	w.open() // a running process measures time with the monotonic clock, which this test does not have
	for range 2 {
		w.keep("Encrypt", nil)
		w.runOnce()
		w.now = w.now.Add(time.Hour)
	}
	digests(4)
}

// cut is a store that fails from its nth write on, like the store of a process that is killed there.
type cutStore struct {
	trail.Store
	left int
}

var errCut = errors.New("cut off")

func (s *cutStore) spend() error {
	if s.left--; s.left < 0 {
		return errCut
	}
	return nil
}

func (s *cutStore) Pack(ctx context.Context, segments []*trail.Segment, upTo trail.Mark) error {
	return errors.Join(s.spend(), s.Store.Pack(ctx, segments, upTo))
}

func (s *cutStore) PlanLog(ctx context.Context, f *trail.File, limit int) (bool, error) {
	some, err := s.Store.PlanLog(ctx, f, limit)
	if some {
		err = errors.Join(err, s.spend())
	}
	return some, err
}

func (s *cutStore) PlanDigest(ctx context.Context, f *trail.File) error {
	return errors.Join(s.Store.PlanDigest(ctx, f), s.spend())
}

func (s *cutStore) Written(ctx context.Context, f *trail.File) error {
	if err := s.spend(); err != nil {
		return err // the file exists, but the database does not know it
	}
	return s.Store.Written(ctx, f)
}

func TestDeliveryIsResumedAfterAKill(t *testing.T) {
	for n := range 5 {
		w := newWorld(t)
		w.deliveries(1)
		for range 3 {
			w.keep("X", nil)
		}
		store := &cutStore{Store: w.db.Trail(), left: n}
		w.Service = w.service(store)
		err := w.Deliver(t.Context())
		if (err == nil) != (store.left >= 0) {
			t.Fatalf("cut after %d writes: %v", n, err)
		}
		before := w.files()
		for _, withDatabase := range []bool{true, false} {
			if r := w.verify(withDatabase); withDatabase && len(r.Findings) != 0 {
				t.Errorf("cut after %d writes: %+v", n, r.Findings)
			}
		}
		w.open()
		w.deliver()
		after := w.files()
		for _, path := range before {
			if !slices.Contains(after, path) {
				t.Errorf("cut after %d writes: %s was delivered again under another name", n, path)
			}
		}
		cachedText(t, "delivered", w.deliveredIDs(), w.kept)
		if r := w.verify(true); len(r.Findings) != 0 || r.Digests != 2 {
			t.Errorf("cut after %d writes: %+v", n, r)
		}
	}
}

func TestLeftoversOfAWriteAreRemoved(t *testing.T) {
	w := newWorld(t)
	w.keep("X", nil)
	w.Service = w.service(&cutStore{Store: w.db.Trail(), left: 2})
	if err := w.Deliver(t.Context()); !errors.Is(err, errCut) {
		t.Fatal(err)
	}
	path := w.files()[0]
	leftover := filepath.Join(w.trailDir(), filepath.Dir(path), "."+filepath.Base(path)+".123")
	if err := os.WriteFile(leftover, []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := w.verify1(t); len(r.Findings) != 0 {
		t.Errorf("while it is written: %+v", r.Findings)
	}
	w.open()
	w.deliver()
	if _, err := os.Stat(leftover); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("leftover: %v", err)
	}
}

// verify1 verifies a trail that has no digest yet.
func (w *world) verify1(t testing.TB) trail.Report {
	t.Helper()
	r, err := trail.Verify(t.Context(), trail.Source{Dir: w.trailDir(), Store: w.db.Trail(), Now: w.now})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// busyStore adds an event for each call of Waiting, so packing never finishes.
type busyStore struct {
	trail.Store
	world           *world
	written, pruned chan struct{}
	once            sync.Once
	old             int // segments to prune until pruned is closed
}

// Expired returns one segment at a time, so that pruning a few takes several rounds.
func (s *busyStore) Expired(ctx context.Context, t time.Time, undelivered bool, _ int) ([]*trail.Segment, error) {
	return s.Store.Expired(ctx, t, undelivered, 1)
}

func (s *busyStore) Prune(ctx context.Context, segments []*trail.Segment) error {
	err := s.Store.Prune(ctx, segments)
	if s.old -= len(segments); s.old == 0 {
		close(s.pruned)
	}
	return err
}

func (s *busyStore) Waiting(ctx context.Context, yield func(lines []byte) bool) (trail.Mark, bool, error) {
	s.world.keep("Encrypt", nil)
	upTo, _, err := s.Store.Waiting(ctx, yield)
	return upTo, true, err
}

func (s *busyStore) Written(ctx context.Context, f *trail.File) error {
	err := s.Store.Written(ctx, f)
	s.once.Do(func() { close(s.written) })
	return err
}

// Packing never finishes, but files must be delivered on time, and expired events removed.
func TestEndlessLoad(t *testing.T) {
	w := newWorld(t)
	store := &busyStore{Store: w.db.Trail(), world: w, written: make(chan struct{}), pruned: make(chan struct{}), old: 3}
	for range store.old {
		w.keep("Encrypt", nil)
		w.runOnce()
	}
	w.deliver()
	w.now = w.now.Add(trail.Retention + time.Minute)
	s := w.service(store)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	<-store.written
	<-store.pruned
	cancel()
	running.Wait()
	if len(w.files()) == 0 {
		t.Error("nothing is delivered")
	}
}

func TestNoDeliveryWithAWrongClock(t *testing.T) {
	w := newWorld(t)
	w.keep("Encrypt", nil)
	w.deliver()
	before := len(w.files())
	w.keep("Decrypt", nil)
	w.wrong, w.now = true, w.now.AddDate(0, 0, 8)
	w.runOnce()
	if err := w.Deliver(t.Context()); err == nil || len(w.files()) != before {
		t.Errorf("Deliver returns %v, and there are %d files instead of %d", err, len(w.files()), before)
	}
}
