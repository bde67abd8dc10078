package backup

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/base/backupfile"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
)

// Anyone with the root key or a passphrase can write a file, and root may restore it.
func TestArchiveCannotWriteOutsideTheDirectory(t *testing.T) {
	dir := t.TempDir()
	seals := newSeals(t)

	file := must.Get(os.Create(filepath.Join(dir, "forged.kwb")))
	sealed := must.Get(backupfile.NewWriter(file, seals))
	must.Do(t, new(writer).writeSection(t.Context(), sealed, nil, func(add addFunc) error {
		return add("../outside", 1, strings.NewReader("a"))
	}), sealed.Close())

	must.Get(file.Seek(0, io.SeekStart))
	from := archive{data: must.Get(backupfile.OpenWithKey(file, seals.Key()))}
	err := from.extractKeys(t.Context(), installation.Dir(filepath.Join(dir, "data")), false)

	if !errors.Is(err, backupfile.ErrDamaged) || exists(filepath.Join(dir, "outside")) {
		t.Errorf("extracting the file: %v", err)
	}
	must.Do(t, file.Close())
}
