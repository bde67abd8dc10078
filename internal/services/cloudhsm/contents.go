package cloudhsm

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"

	"keyward/internal/base/fault"
)

// partSize is the size of the parts of a backup's contents in bytes. The last part may be smaller. Each is written in a transaction
// of its own, so a large backup needs little memory and does not block other changes for long.
const partSize = 1 << 20

// changeContents runs fn in a transaction, unless the backup's state has changed since b was read. It returns fault.ErrConflict
// then. So a late writer never damages a READY backup, and a deleted one gets no new parts.
func changeContents(ctx context.Context, store Store, b *Backup, fn func(Tx) error) error {
	return store.Change(ctx, nil, func(tx Tx) error {
		now, err := tx.Backup(b.Scope, b.ID)
		if err == nil && now.State != b.State {
			err = fault.ErrConflict
		}
		if err != nil {
			return err
		}
		return fn(tx)
	})
}

// contentWriter is an io.Writer that stores a backup's contents.
type contentWriter struct {
	ctx    context.Context
	store  Store
	backup *Backup
	number int // of the next part
	part   []byte
	size   int64
	hash   hash.Hash
}

func newContentWriter(ctx context.Context, store Store, b *Backup) *contentWriter {
	return &contentWriter{ctx: ctx, store: store, backup: b, hash: sha256.New()}
}

// Write implements io.Writer.
func (w *contentWriter) Write(data []byte) (written int, err error) {
	for written < len(data) {
		n := min(partSize-len(w.part), len(data)-written)
		w.part = append(w.part, data[written:written+n]...)
		written += n
		if len(w.part) == partSize {
			if err := w.flush(); err != nil {
				return written, err
			}
		}
	}
	return written, nil
}

// StoreContents stores the output of write as the contents of a backup that is being made. It first deletes any contents left by an interrupted
// attempt.
func StoreContents(ctx context.Context, store Store, b *Backup, write func(io.Writer) error) (Content, error) {
	if err := dropContents(ctx, store, b); err != nil {
		return Content{}, err
	}
	w := newContentWriter(ctx, store, b)
	if err := write(w); err != nil {
		return Content{}, err
	}
	return w.finish()
}

// finish stores the last part and returns the description of the contents.
func (w *contentWriter) finish() (Content, error) {
	err := w.flush()
	return Content{Size: w.size, SHA256: w.hash.Sum(nil)}, err
}

func (w *contentWriter) flush() error {
	if len(w.part) == 0 {
		return nil
	}
	err := changeContents(w.ctx, w.store, w.backup, func(tx Tx) error { return tx.PutBackupPart(w.backup.ID, w.number, w.part) })
	if err != nil {
		return fmt.Errorf("storing part %d of backup %s: %w", w.number, w.backup.ID, err)
	}
	w.hash.Write(w.part)
	w.size += int64(len(w.part))
	w.number, w.part = w.number+1, w.part[:0]
	return nil
}

// ReadContents writes the contents of a READY backup to w. It returns *BadBackup if they are damaged.
func ReadContents(ctx context.Context, store Store, b *Backup, w io.Writer) error {
	return readContents(ctx, store, b.ID, b.Content, w)
}

// readContents writes a backup's stored contents to w. At the end it compares them with c, and returns *BadBackup if they differ.
func readContents(ctx context.Context, store Store, id string, c Content, w io.Writer) error {
	sum, size := sha256.New(), int64(0)
	for number := 0; size < c.Size; number++ {
		part, err := store.BackupPart(ctx, id, number)
		if errors.Is(err, fault.ErrNotFound) {
			return &BadBackup{Reason: fmt.Sprintf("only %d of its %d bytes are in the database", size, c.Size)}
		}
		if err != nil {
			return fmt.Errorf("reading part %d of backup %s: %w", number, id, err)
		}
		if _, err := w.Write(part); err != nil {
			return err
		}
		sum.Write(part)
		size += int64(len(part))
	}
	if size != c.Size || !bytes.Equal(sum.Sum(nil), c.SHA256) {
		return &BadBackup{Reason: "its contents are corrupted"}
	}
	return nil
}

// dropContents deletes a backup's contents part by part, the last one first.
func dropContents(ctx context.Context, store Store, b *Backup) error {
	for {
		err := changeContents(ctx, store, b, func(tx Tx) error { return tx.DeleteLastBackupPart(b.ID) })
		if errors.Is(err, fault.ErrNotFound) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("deleting the contents of backup %s: %w", b.ID, err)
		}
	}
}
