package stall

import (
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

func TestWatchdog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &Watchdog{Timeout: time.Minute}
		read := func(path string, file io.ReadCloser) ([]byte, error) {
			watched, err := w.Open(t.Context(), path, func() (io.ReadCloser, error) { return file, nil })
			if err != nil {
				return nil, err
			}
			defer func() { _ = watched.Close() }()
			return io.ReadAll(watched)
		}

		intact := io.NopCloser(iotest.OneByteReader(strings.NewReader("content")))
		if content, err := read("intact", intact); string(content) != "content" || err != nil {
			t.Errorf("read %q, %v", content, err)
		}

		began := time.Now()
		for n := range 20 {
			hanging, _ := io.Pipe()
			if _, err := read(strconv.Itoa(n/2), hanging); !errors.Is(err, ErrStalled) {
				t.Errorf("reading a file that hangs: %v", err)
			}
		}
		if waited := time.Since(began); waited != maxStalls*time.Minute {
			t.Errorf("waited for %v", waited)
		}
	})
}
