package backup

import (
	"errors"
	"path/filepath"
	"testing"

	"keyward/internal/base/backupfile"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/services/cloudhsm"
)

func TestSearchOpensALaterRootKey(t *testing.T) {
	t.Parallel()
	original := startSite(t)
	r := original.restoration(original.backUp())
	key := original.createKey()
	original.rotateRootKey()
	later := original.backUp()

	must.Value(Restore(t.Context(), r))(t)
	restored := original.startRestored(r)

	search := func(path string) operator.KeyPlace {
		t.Helper()
		return must.Value(SearchFiles(t.Context(), Search{
			Config: restored.config, Storage: new(Storage), More: []string{path},
			Key: cloudhsm.KeyQuery{KmsKeyID: key.id}, Deleted: key.id,
		}))(t)[0]
	}
	if got := search(later); got.Finding != operator.Has || got.ReturnCommand == "" {
		t.Errorf("in the later backup, the search finds %+v", got)
	}

	corrupted := flipByte(t, copyFile(t, later, filepath.Join(t.TempDir(), "a.kwb")), 5000)
	for _, path := range []string{corrupted, startSite(t).backUp()} {
		if got := search(path); got.Finding != operator.NotSearched {
			t.Errorf("in %s, the search finds %+v", path, got)
		}
	}

	overwrite := restored.request()
	overwrite.To = later
	if _, err := Write(t.Context(), overwrite); !errors.Is(err, ErrNotReplaced) || !errors.Is(err, backupfile.ErrLaterRootKey) {
		t.Errorf("overwriting the later backup: %v", err)
	}

	// Now both have a second secret, but not the same one.
	restored.rotateRootKey()
	if got := search(later); got.Finding != operator.Has {
		t.Errorf("after another rotation, the search finds %+v", got)
	}
}
