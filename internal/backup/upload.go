package backup

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/storage/bucket"
)

// ErrOwnCredentials is returned for a bucket that could not be read after the installation's loss.
var ErrOwnCredentials = errors.New("this installation issued the bucket's access key, " +
	"so a restore would depend on what was lost; use an access key of the S3 service")

var errDiffers = errors.New("it differs from what was uploaded")

// upload stores the finished file in the bucket.
func (w *writer) upload(ctx context.Context, file *os.File, url string) error {
	w.Progress("uploading the backup", 0)

	b, err := w.Storage.Bucket(parent(url))
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}

	began := time.Now()
	object, err := store(ctx, b, path.Base(url), io.NewSectionReader(file, 0, info.Size()), !w.NoCheck)
	w.idle += time.Since(began)

	if errors.Is(err, errDiffers) {
		// Buckets have no locks, so the object may be the good backup of another node.
		if stored, _ := w.Storage.readRecord(ctx, url, w.root); stored.ID == w.record.ID {
			err = errors.Join(err, b.Remove(ctx, path.Base(url)))
		}
	}
	if warning := warnOfOwnKey(ctx, w.Config, object); warning != nil {
		w.Warnings = append(w.Warnings, warning)
	}
	return err
}

// versioned returns diagnosis.LastFile.Versioned for the finished file.
func (w *writer) versioned(ctx context.Context) *bool {
	if !bucket.IsURL(w.Path) {
		return nil
	}

	setting, err := w.Storage.Versioning(ctx, parent(w.Path))
	if err != nil {
		return nil
	}
	return new(setting == bucket.VersioningEnabled)
}

// store writes an object. With readBack, it also compares the stored content.
func store(
	ctx context.Context, b *bucket.Bucket, name string, content *io.SectionReader, readBack bool,
) (object bucket.Object, err error) {
	if err := b.Write(ctx, name, content, content.Size()); err != nil {
		return object, err
	}
	if object, err = b.Stat(ctx, name); err != nil {
		return object, err
	}

	same := object.Size == content.Size()
	if same && readBack {
		if same, err = hasContent(ctx, b, name, content); err != nil {
			return object, err
		}
	}
	if !same {
		return object, fmt.Errorf("verifying %s: %w", b.URL(name), errDiffers)
	}
	return object, nil
}

func hasContent(ctx context.Context, b *bucket.Bucket, name string, content io.Reader) (bool, error) {
	want := sha256.New()
	if _, err := io.Copy(want, content); err != nil {
		return false, err
	}

	stored, err := b.Read(ctx, name)
	if err != nil {
		return false, err
	}
	got := sha256.New()
	_, err = io.Copy(got, stored)
	return bytes.Equal(got.Sum(nil), want.Sum(nil)), errors.Join(err, stored.Close())
}

// ProbeBucket tries everything that backups do in a bucket. The installation c need not exist yet.
func ProbeBucket(ctx context.Context, b *bucket.Bucket, c installation.Config) (warnings []error, err error) {
	if err := checkBucket(ctx, b, c); err != nil {
		return nil, err
	}

	const text = "keyward has tested this bucket. You can delete this object.\n"
	name := ".keyward-probe-" + rand.Text()
	object, err := store(ctx, b, name, io.NewSectionReader(strings.NewReader(text), 0, int64(len(text))), true)
	if err != nil {
		return nil, err
	}

	if warning := warnOfOwnKey(ctx, c, object); warning != nil {
		warnings = append(warnings, warning)
	}
	if setting, err := b.Versioning(ctx, name); err != nil {
		warnings = append(warnings, err)
	} else if setting != bucket.VersioningEnabled {
		warnings = append(warnings, errors.New(b.URL("")+" "+diagnosis.NoVersioning))
	}
	if err := b.Remove(ctx, name); err != nil {
		warnings = append(warnings, notPruned(err))
	}
	return warnings, nil
}

// notPruned is only a warning, because the credentials may deliberately lack that permission.
func notPruned(cause error) error {
	return fmt.Errorf("old backups are kept, so remove them yourself or with a lifecycle rule: %w", cause)
}

// checkBucket rejects a bucket that is unavailable, or whose credentials are the installation's.
func checkBucket(ctx context.Context, b *bucket.Bucket, c installation.Config) error {
	var issued bool
	_ = inspect(ctx, c, func(i *installation.Installation) (err error) { // an error must not stop the backup
		issued, err = i.DB.HasCredentials(ctx, b.AccessKeyID())
		return err
	})
	if issued {
		return ErrOwnCredentials
	}

	_, err := b.List(ctx)
	return err
}

// warnOfOwnKey returns a warning if the bucket encrypts an object with a key of the installation.
func warnOfOwnKey(ctx context.Context, c installation.Config, object bucket.Object) (warning error) {
	if object.KMSKeyID == "" {
		return nil
	}
	id := object.KMSKeyID[strings.LastIndexAny(object.KMSKeyID, "/:")+1:]

	_ = inspect(ctx, c, func(i *installation.Installation) error {
		scopes, err := i.DB.ScopesOfKey(ctx, id)
		if len(scopes) > 0 {
			warning = fmt.Errorf("the bucket encrypts backups with this installation's key %s, "+
				"so they would be lost with it: change the bucket's default encryption", id)
		}
		return err
	})
	return warning
}

// inspect opens the database of an installation, which may be running, for reading.
func inspect(ctx context.Context, c installation.Config, read func(*installation.Installation) error) error {
	i, err := installation.Open(ctx, c, installation.Options{Mode: installation.Read})
	if err != nil {
		return err
	}
	return errors.Join(read(i), i.Close())
}
