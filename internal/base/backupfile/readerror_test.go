package backupfile_test

import (
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"keyward/internal/base/backupfile"
)

func TestReadErrorsKeepTheirCause(t *testing.T) {
	for _, readable := range []string{"", "KWB", "KWBACKUP", "KWBACKUP\x02\x00"} {
		file := io.MultiReader(strings.NewReader(readable), iotest.ErrReader(syscall.EIO))
		if _, err := backupfile.OpenWithKey(file, nil); !errors.Is(err, syscall.EIO) {
			t.Errorf("after %q: got %v, want the read error", readable, err)
		}
	}
}
