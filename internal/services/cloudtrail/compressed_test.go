package cloudtrail_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest/must"
	trail "keyward/internal/services/cloudtrail"
)

// gzipped compresses differently than keyward.
func gzipped(text []byte) []byte {
	var file bytes.Buffer
	w := must.Get(gzip.NewWriterLevel(&file, gzip.NoCompression))
	must.Get(w.Write(text))
	return must.Get(&file, w.Close()).Bytes()
}

// gunzipped returns nil for an invalid file.
func gunzipped(file []byte) []byte {
	r, err := gzip.NewReader(bytes.NewReader(file))
	if err != nil {
		return nil
	}
	text, err := io.ReadAll(r)
	if err != nil {
		return nil
	}
	return text
}

func (w *world) compressedFiles() []string {
	return slices.DeleteFunc(w.files(), func(path string) bool { return !strings.HasSuffix(path, ".gz") })
}

func (w *world) upload() error {
	_, err := trail.Upload(w.Context(), w.trailDir(), &bucket{objects: map[string]string{}, left: 99})
	return err
}

// otherCompressor records the files as if their bytes had been different.
type otherCompressor struct{ trail.Store }

func (s otherCompressor) Written(ctx context.Context, f *trail.File) error {
	f.FileHash = sha256Hex([]byte(f.FileHash))
	return s.Store.Written(ctx, f)
}

// nodeWith returns a node whose configuration a test has changed.
func (w *world) nodeWith(dir string, change func(*trail.Config)) *trail.Service {
	c := trail.Config{
		Store: w.db.Trail(), Sealer: w.root, Dir: dir, Bucket: "trail", Shared: true,
		Now: func() time.Time { return w.now }, Log: slog.New(slog.DiscardHandler),
	}
	change(&c)
	return trail.New(c)
}

func TestFilesOfAnotherCompressor(t *testing.T) {
	w := newWorld(t)
	w.Service = w.nodeWith(w.trailDir(), func(c *trail.Config) { c.Store = otherCompressor{c.Store} })
	w.deliveries(3)
	w.deliver()
	for _, path := range w.compressedFiles() {
		replace(t, filepath.Join(w.trailDir(), path), gzipped(w.read(path)))
	}
	must.Do(t, w.upload())

	restored, copied := t.TempDir(), t.TempDir()
	if missing, err := w.node(restored).Rewrite(t.Context()); missing != 0 || err != nil {
		t.Fatalf("%d files are missing: %v", missing, err)
	}
	must.Do(t, w.node(copied).Deliver(t.Context()))

	for _, dir := range []string{w.trailDir(), restored, copied} {
		for _, withDatabase := range []bool{true, false} {
			if r := w.verifyFolder(dir, withDatabase); len(r.Findings) != 0 || r.Records != len(w.kept) {
				t.Errorf("%s, database %v: %+v", dir, withDatabase, r)
			}
		}
		for _, path := range w.compressedFiles() {
			if !bytes.Equal(gunzipped(must.Get(os.ReadFile(filepath.Join(dir, path)))), w.read(path)) {
				t.Errorf("%s has another text in %s", path, dir)
			}
		}
	}
}

// Two nodes write the same planned file. The slower one finishes after a digest has listed it.
func TestFirstFileHashStays(t *testing.T) {
	w := newWorld(t)
	w.deliveries(2)

	var files []*trail.File
	must.Do(t, w.db.Trail().Files(t.Context(), 0, func(f *trail.File) error {
		files = append(files, f)
		return nil
	}))
	for _, f := range files {
		must.Do(t, otherCompressor{w.db.Trail()}.Written(t.Context(), f))
	}

	if missing, err := w.node(t.TempDir()).Rewrite(t.Context()); missing != 0 || err != nil {
		t.Errorf("%d files are missing: %v", missing, err)
	}
}

func TestCopyOfChangedEventsIsNotWritten(t *testing.T) {
	w := newWorld(t)
	w.keep("Deleted", nil)
	w.deliver()
	w.count(`DELETE FROM trail_segment RETURNING 1`)

	dir := t.TempDir()
	must.Do(t, w.node(dir).Deliver(t.Context()))
	if r := w.verifyFolder(dir, false); r.Logs != 0 || len(r.Findings) != 1 {
		t.Errorf("got %+v, want one missing log file", r)
	}
}

func TestOnlyTheCompressionMayDiffer(t *testing.T) {
	w := newWorld(t)
	w.deliveries(1)

	for _, path := range w.compressedFiles() {
		name, text := filepath.Join(w.trailDir(), path), w.read(path)
		intact := gzipped(text)
		for what, changed := range map[string][]byte{
			"a byte after the end":    append(gzipped(text), 0),
			"an empty second member":  append(gzipped(text), gzipped(nil)...),
			"a second member":         append(gzipped(text), gzipped([]byte("{}"))...),
			"the text in two members": append(gzipped(text[:9]), gzipped(text[9:])...),
			"a truncated trailer":     intact[:len(intact)-1],
			"a longer text":           gzipped(append(text, ' ')),
			"an empty file":           nil,
		} {
			replace(t, name, changed)
			if !finds(w.verify(true), path) || !finds(w.verify(false), path) {
				t.Errorf("%s: %s is not found", path, what)
			}
			if w.upload() == nil {
				t.Errorf("%s: %s is uploaded", path, what)
			}
		}
		replace(t, name, intact)
	}
}

func TestVerifyComparesTheHashesInTheDatabase(t *testing.T) {
	w := newWorld(t)
	w.deliveries(1)
	w.count(`UPDATE trail_file SET hash = 'other' RETURNING 1`)

	report := w.verify(true)
	for _, path := range w.compressedFiles() {
		if !finds(report, path) {
			t.Errorf("%s is not found: %+v", path, report.Findings)
		}
	}
}

func TestDecompressionIsBounded(t *testing.T) {
	const limit = 1 << 10
	if _, err := trail.HashText(bytes.NewReader(gzipped(make([]byte, limit))), limit, nil); err != nil {
		t.Errorf("a text at the limit: %v", err)
	}

	file := bytes.NewReader(gzipped(make([]byte, 1<<20)))
	if _, err := trail.HashText(file, limit, nil); err == nil || file.Len() == 0 {
		t.Errorf("a longer text: %v, with %d unread bytes", err, file.Len())
	}
}

func TestOlderNodesDeliverAlone(t *testing.T) {
	w := newWorld(t)
	older, upgrading := w.node(w.trailDir()), true
	dir := t.TempDir()
	newer := w.nodeWith(dir, func(c *trail.Config) {
		c.OlderNodes = func(context.Context) (bool, error) { return upgrading, nil }
	})
	run := func(node *trail.Service) {
		w.now = w.now.Add(2 * time.Hour)
		w.Service = node
		w.runOnce()
	}

	if run(newer); newer.DeliveryAge() != 0 {
		t.Error("a delivery is overdue without any event")
	}

	if newer.KeepsUnread(t.Context(), 2, false) || !older.KeepsUnread(t.Context(), 2, false) {
		t.Error("unread events count as kept only if no older node can prune them")
	}

	w.keep("First", nil)
	if run(newer); newer.DeliveryAge() == 0 {
		t.Error("a waiting event counts as delivered")
	}
	if err := newer.Deliver(t.Context()); err == nil || w.count(`SELECT count(*) FROM trail_file`) != 0 {
		t.Errorf("the newer node has delivered files: %v", err)
	}

	run(older)
	run(newer)
	if r := w.verifyFolder(dir, true); len(r.Findings) != 0 || r.Records != 1 {
		t.Errorf("during the upgrade: %+v", r)
	}

	upgrading = false
	w.keep("Second", nil)
	run(newer)
	if r := w.verifyFolder(dir, true); len(r.Findings) != 0 || r.Records != 2 {
		t.Errorf("after the upgrade: %+v", r)
	}
}
