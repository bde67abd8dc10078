package backup

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/klauspost/compress/zstd"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/durable"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/server/example"
)

// savedDirs are the directories of an installation that the database does not replace.
var savedDirs = []string{example.StoreName, example.OthersDir, "cloudhsm-cli"}

// releaseRecord is the record in the headers of the archive that names the release.
const releaseRecord = "KEYWARD.release"

// writeArchive writes the content of the file.
func (w *writer) writeArchive(ctx context.Context, to io.Writer, seals *rootkey.Seals) error {
	sealed, err := backupfile.NewWriter(to, seals)
	if err != nil {
		return err
	}
	compressed, err := zstd.NewWriter(sealed)
	if err != nil {
		return err
	}
	files := tar.NewWriter(compressed)
	add := func(path, name string) error { return w.addFile(ctx, files, path, name) }
	err = add(w.copyPath(), installation.SQLiteFile)
	if err == nil {
		err = w.origin.files(add)
	}
	if err != nil {
		return errors.Join(err, compressed.Close())
	}
	return errors.Join(files.Close(), compressed.Close(), sealed.Close())
}

func (w *writer) addFile(ctx context.Context, to *tar.Writer, path, name string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err == nil {
		err = to.WriteHeader(&tar.Header{
			Name: name, Size: info.Size(), Mode: 0o600, ModTime: w.began, PAXRecords: map[string]string{releaseRecord: w.Release},
		})
	}
	if err == nil {
		_, err = io.Copy(to, &cancellable{ctx, file})
	}
	return errors.Join(err, file.Close())
}

// archive is a backup file that is open for reading.
type archive struct {
	seals *rootkey.Seals // of the installation's root key
	data  io.Reader      // decrypted

	// extract sets these from the headers.
	made    time.Time
	release string
}

// openArchive opens a file with the passphrase in passphraseFile or, without one, with seal.
func openArchive(file *os.File, passphraseFile string, seal rootkey.Sealer) (a *archive, err error) {
	if passphraseFile != "" {
		if seal, err = readPassphrase(passphraseFile); err != nil {
			return nil, err
		}
	}
	a = new(archive)
	if a.seals, a.data, err = backupfile.Open(file, seal); err != nil {
		return nil, fmt.Errorf("%s: %w", file.Name(), err)
	}
	return a, nil
}

// extract writes the files of the archive into dir. If that is temporary, it gets only the database, because the other files have passwords
// in clear, and only if its disk has room: an installation may run on the same one.
func (a *archive) extract(ctx context.Context, dir installation.Dir, temporary bool) error {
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
		a.made, a.release = head.ModTime, head.PAXRecords[releaseRecord]
		if temporary {
			if head.Name != installation.SQLiteFile {
				continue
			}
			if err := requireFree(dir, head.Size); err != nil {
				return err
			}
		}
		if err := writeStream(dir.Path(head.Name), files); err != nil {
			return err
		}
	}
	_, err = io.Copy(io.Discard, plain) // only its end shows that the file is complete
	return err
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

func readPassphrase(file string) (rootkey.Sealer, error) {
	if there, err := installation.Exists(file); !there || err != nil { // its name may be the passphrase
		return nil, errors.Join(err, errors.New("--passphrase-file needs the name of a file that has the passphrase, and there is no such file"))
	}
	return rootkey.ChooseSealer("", file)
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
