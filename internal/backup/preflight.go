package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"keyward/internal/installation"
	"keyward/internal/storage/bucket"
)

// checkBeforeClosing finds the predictable failures of a backup while requests are still served.
func (w *writer) checkBeforeClosing(ctx context.Context, size int64) error {
	if err := w.probeDestination(ctx, size); err != nil {
		return err
	}

	if w.NoCheck && !bucket.IsURL(w.To) {
		return nil
	}
	temporary, err := newScratch()
	if err != nil {
		return err
	}
	return errors.Join(requireFree(temporary.dir(), size), temporary.remove())
}

func (w *writer) probeDestination(ctx context.Context, size int64) error {
	if bucket.IsURL(w.To) {
		b, err := w.Storage.Bucket(w.directory())
		if err == nil {
			_, err = ProbeBucket(ctx, b, w.Config)
		}
		return err
	}

	dir, name := w.To, "keyward"
	if !IsDirectory(dir) {
		dir = filepath.Dir(w.To)
		name = filepath.Base(w.To)
	}

	// Only a real write reveals read-only mounts, quotas and a file server's mapping of users.
	probe, err := os.CreateTemp(dir, "."+name+".")
	if err == nil {
		_, err = probe.WriteString("probe")
		err = errors.Join(err, probe.Sync(), probe.Close(), os.Remove(probe.Name()))
	}
	if err != nil {
		return fmt.Errorf("writing to %s: %w", dir, err)
	}

	// Some network file systems report no size.
	if total, free := installation.Dir(dir).Space(); total > 0 && free < float64(size) {
		return fmt.Errorf("%s has %.0f bytes of free space, and the backup may need %d", dir, free, size)
	}
	return nil
}
