package backup

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/durable"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/provision"
	"keyward/internal/storage/sqlite"
)

// savedDirs are the directories of an installation that the database does not replace.
var savedDirs = []string{provision.ExampleName, provision.OthersDir, "cloudhsm-cli"}

// eventsFile is the name, in the archive and beside the database, of the result of sqlite.SplitEvents.
const eventsFile = "events.db"

// ErrEventsDamaged is returned by Restore for a file of which only Restoration.WithoutEvents can be restored.
var ErrEventsDamaged = errors.New("the keys in the file can be read, but its events cannot")

// writeArchive writes the content of the file. Events are most of it, and have a section of their own, so that damage among them costs no key.
func (w *writer) writeArchive(ctx context.Context, to io.Writer, seals *rootkey.Seals) error {
	w.record.Gaps, w.record.Damaged = w.Gaps, len(w.Faults) > 0
	w.record.Omitted = w.Omitted[:min(len(w.Omitted), maxOmissions)]
	w.record.made = w.began
	w.record.SealInData = new(w.sealInData(seals))
	described, err := json.Marshal(w.record)
	if err != nil {
		return err
	}
	sealed, err := backupfile.NewWriter(to, seals)
	if err != nil {
		return err
	}
	err = w.writeSection(ctx, sealed, map[string]string{releaseRecord: w.Release, fileRecord: string(described)}, func(add addFunc) error {
		if err := add.file(w.copyPath(), installation.SQLiteFile); err != nil {
			return err
		}
		return add.auxiliary(w.savedFiles)
	})
	if err == nil {
		err = sealed.NextSection()
	}
	if err != nil {
		return err
	}
	err = w.writeSection(ctx, sealed, nil, func(add addFunc) error {
		if err := add.file(w.work.Path(eventsFile), eventsFile); err != nil || w.continuous() {
			return err
		}
		return w.addHsmLogs(ctx, add)
	})
	if err != nil {
		return err
	}
	return sealed.Close()
}

// writeSection writes a compressed tar archive with the entries that fill adds. The first one gets the PAX records.
func (w *writer) writeSection(ctx context.Context, to io.Writer, records map[string]string, fill func(addFunc) error) error {
	compressed, err := zstd.NewWriter(to)
	if err != nil {
		return err
	}
	files := tar.NewWriter(compressed)
	err = fill(func(name string, size int64, content io.Reader) error {
		if err := files.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o600, ModTime: w.began, PAXRecords: records}); err != nil {
			return err
		}
		records = nil
		_, err := io.Copy(files, &cancellable{ctx, content})
		return err
	})
	if err == nil {
		err = files.Close()
	}
	return errors.Join(err, compressed.Close())
}

// addFunc adds an entry to the archive.
type addFunc func(name string, size int64, content io.Reader) error

// file adds the file at path.
func (add addFunc) file(path, name string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err == nil {
		err = add(name, info.Size(), file)
	}
	return errors.Join(err, file.Close())
}

// archive is a backup file that is open for reading.
type archive struct {
	storage *Storage           // for withKeys
	opener  rootkey.Sealer     // nil after withKeys
	seals   *rootkey.Seals     // of the installation's root key
	data    *backupfile.Reader // decrypted

	// Extracting sets these from the headers.
	made       time.Time
	release    string
	record     record
	hasHsmLogs bool

	closedSince string   // set by openDatabase
	neighbours  *survey  // set by examineNeighbours
	undone      Undone   // set by target.fill
	history     *History // set by borrowEvents
	borrowed    Borrowed // set by borrowClusterBackups

	hasBorrowedRecords bool // set by extractEvents
}

// openArchive opens a file with one of its seals.
func openArchive(file io.Reader, path string, seal rootkey.Sealer) (a *archive, err error) {
	a = &archive{opener: seal}
	a.seals, a.data, err = backupfile.Open(file, seal)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return a, nil
}

// extractKeys writes the first section into dir. In files of releases before 0.4.0, its database has the events, too.
func (a *archive) extractKeys(ctx context.Context, dir installation.Dir, temporary bool) error {
	return a.readSection(ctx, func(head *tar.Header, content io.Reader) (err error) {
		if head.Name == installation.SQLiteFile {
			a.made, a.release = head.ModTime, head.PAXRecords[releaseRecord]
			a.record, err = recordOf(head)
			if err != nil {
				return err
			}
		}
		return extractFile(dir, temporary, head, content)
	})
}

// extractEvents adds the second section to dir, and to the database there.
func (a *archive) extractEvents(ctx context.Context, dir installation.Dir, temporary bool) error {
	if !a.data.NextSection() {
		return nil
	}
	err := a.extractSection(ctx, dir, temporary)
	failed, _ := errors.AsType[*os.PathError](err)
	if errors.Is(err, backupfile.ErrDamaged) || failed != nil && failed.Op == "read" {
		return fmt.Errorf("%w: %w", ErrEventsDamaged, err)
	}
	if err != nil {
		return err
	}

	database := dir.Path(installation.SQLiteFile)
	if err := sqlite.JoinClusterBackups(ctx, database, dir.Path(eventsFile), a.record.Borrowed); err != nil {
		return err
	}
	a.hasBorrowedRecords = true
	return sqlite.JoinEvents(ctx, database, dir.Path(eventsFile))
}

// extractRest is extractEvents unless r says otherwise. The second section of a continuous backup has
// no events, but may have the records of borrowed cluster backups.
func (a *archive) extractRest(ctx context.Context, r Restoration, dir installation.Dir, temporary bool) error {
	if r.WithoutEvents && len(a.record.Borrowed) == 0 {
		return nil
	}

	err := a.extractEvents(ctx, dir, temporary)
	if r.WithoutEvents && errors.Is(err, ErrEventsDamaged) {
		return os.RemoveAll(dir.Path(eventsFile))
	}
	return err
}

func (a *archive) extractSection(ctx context.Context, dir installation.Dir, temporary bool) error {
	return a.readSection(ctx, func(head *tar.Header, content io.Reader) error {
		a.hasHsmLogs = a.hasHsmLogs || strings.HasPrefix(head.Name, HsmLogsDir+"/")
		return extractFile(dir, temporary, head, content)
	})
}

// readSection calls read with each entry of the current section.
func (a *archive) readSection(ctx context.Context, read func(*tar.Header, io.Reader) error) error {
	plain, err := zstd.NewReader(&cancellable{ctx, a.data})
	if err != nil {
		return err
	}
	defer plain.Close()
	for files := tar.NewReader(plain); ; {
		head, err := files.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if !filepath.IsLocal(head.Name) {
			return backupfile.ErrDamaged
		}
		if err := read(head, files); err != nil {
			return err
		}
	}
	_, err = io.Copy(io.Discard, plain) // only its end shows that the section is complete
	return err
}

// extractFile writes an entry into dir. If that is temporary, it gets only the database and its events, because other files have passwords in
// clear, and only if its disk has room: an installation may run on the same one.
func extractFile(dir installation.Dir, temporary bool, head *tar.Header, content io.Reader) error {
	if temporary {
		if head.Name != installation.SQLiteFile && head.Name != eventsFile {
			return nil
		}
		if err := requireFree(dir, head.Size); err != nil {
			return err
		}
	}
	return writeStream(dir.Path(head.Name), content)
}

func writeStream(path string, from io.Reader) error {
	if err := durable.Mkdir(filepath.Dir(path)); err != nil {
		return err
	}
	to, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	if err == nil {
		err = to.Sync()
	}
	return errors.Join(err, to.Close(), durable.SyncDir(filepath.Dir(path)))
}

// cancellable stops reading when its context ends.
type cancellable struct {
	ctx  context.Context
	from io.Reader
}

// Read implements io.Reader.
func (c *cancellable) Read(to []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.from.Read(to)
}
