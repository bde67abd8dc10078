package cloudtrail_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	trail "keyward/internal/services/cloudtrail"
)

// bucket is an S3 bucket whose server fails after a number of new objects.
type bucket struct {
	objects map[string]string
	left    int
}

var errServer = errors.New("503 Slow Down")

func (b *bucket) Has(_ context.Context, _, key string) (bool, error) {
	return b.objects[key] != "", nil
}

func (b *bucket) Put(_ context.Context, _, key string, body []byte, _ map[string]string) error {
	if b.left--; b.left < 0 {
		return errServer
	}
	b.objects[key] = string(body)
	return nil
}

func TestInterruptedUploadGoesOn(t *testing.T) {
	w := newWorld(t)
	w.deliveries(3)
	b := &bucket{objects: map[string]string{}}
	for run := 1; run <= 3; run++ { // each run has time for one digest with its two log files, and one more file
		b.left = 4
		if _, err := trail.Upload(t.Context(), w.trailDir(), b); run < 3 != errors.Is(err, errServer) {
			t.Errorf("run %d: %v", run, err)
		}
	}
	for _, path := range w.files() {
		if !strings.HasSuffix(path, ".sig") && b.objects[path] == "" {
			t.Errorf("%s is not in the bucket", path)
		}
	}
}

// TestUploadRefusesChangedFiles replaces a log file by another text, and by a link to a file outside of the trail's directory.
func TestUploadRefusesChangedFiles(t *testing.T) {
	w := newWorld(t)
	w.deliveries(1)
	secret, log := filepath.Join(w.dir, "secret"), filepath.Join(w.trailDir(), slices.Max(w.files()))
	for _, change := range []func() error{
		func() error { return os.WriteFile(log, []byte("secret"), 0o600) },
		func() error {
			return errors.Join(os.WriteFile(secret, []byte("secret"), 0o600), os.Remove(log), os.Symlink(secret, log))
		},
	} {
		if err := change(); err != nil {
			t.Fatal(err)
		}
		b := &bucket{objects: map[string]string{}, left: 9}
		if _, err := trail.Upload(t.Context(), w.trailDir(), b); err == nil || len(b.objects) > 1 {
			t.Errorf("%v, and the bucket has %d files", err, len(b.objects))
		}
	}
}
