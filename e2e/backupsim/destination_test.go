//go:build long

package backupsim

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/bucket"
)

// list returns the good backups in a directory, which need not exist.
func (h *host) list(dir string) []string {
	paths, err := h.storage.List(h.t.Context(), dir)
	if !errors.Is(err, fs.ErrNotExist) {
		must.Do(h.t, err)
	}
	return slices.DeleteFunc(paths, func(file string) bool { return !strings.HasSuffix(file, ".kwb") })
}

func (h *host) object(url string) (b *bucket.Bucket, name string) {
	dir, name := path.Split(url)
	return must.Get(h.storage.Bucket(dir)), name
}

func (h *host) remove(file string) {
	h.tampered = true
	if h.server == nil {
		must.Do(h.t, os.RemoveAll(file))
		return
	}

	b, name := h.object(file)
	must.Do(h.t, b.Remove(h.t.Context(), name))
}

func (h *host) truncate(file string) {
	const lost = 100 // bytes

	h.tampered = true
	h.truncated = append(h.truncated, file)
	if h.server == nil {
		must.Do(h.t, os.Truncate(file, must.Get(os.Stat(file)).Size()-lost))
		return
	}

	b, name := h.object(file)
	stored := must.Get(b.Read(h.t.Context(), name))
	content := must.Get(io.ReadAll(stored))
	must.Do(h.t, stored.Close(), b.Write(h.t.Context(), name, bytes.NewReader(content), int64(len(content)-lost)))
}

// disconnect makes the destination unavailable.
func (h *host) disconnect() (reconnect func()) {
	if h.server != nil {
		h.server.Down()
		return h.server.Up
	}

	away := h.destination + ".away"
	must.Do(h.t, os.Rename(h.destination, away))
	return func() { must.Do(h.t, os.Rename(away, h.destination)) }
}
