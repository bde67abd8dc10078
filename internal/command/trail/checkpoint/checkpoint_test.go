package checkpoint_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"keyward/internal/command/trail/checkpoint"
	"keyward/internal/keywardtest/must"
)

// run writes lines like a process that starts and ends. It returns the position that it has found.
func run(t *testing.T, out io.Writer, path, position string, lines ...string) string {
	t.Helper()
	w, err := checkpoint.Open(out, path)
	must.Do(t, err)
	found, _ := w.Position()
	must.Do(t, w.Write(t.Context(), lines, position), w.Close())
	return found
}

func TestOneWriterAtATime(t *testing.T) {
	path := filepath.Join(t.TempDir(), "position")
	first, err := checkpoint.Open(io.Discard, path)
	must.Do(t, err)
	must.Do(t, first.Write(t.Context(), nil, "1"))
	if _, err := checkpoint.Open(io.Discard, path); !errors.Is(err, checkpoint.ErrInUse) {
		t.Errorf("a second writer: %v", err)
	}
	must.Do(t, first.Close())
	if found := run(t, io.Discard, path, "2"); found != "1" {
		t.Errorf("found the position %q", found)
	}
}

func TestPositionStaysIfThePipeIsFullOrClosed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "position")
	run(t, io.Discard, path, "1")
	in, out := io.Pipe()
	stopped, stop := context.WithCancel(t.Context())
	stop()
	for _, c := range []struct {
		ctx  context.Context
		want error
	}{{stopped, context.Canceled}, {t.Context(), io.ErrClosedPipe}} {
		w, err := checkpoint.Open(out, path)
		must.Do(t, err)
		if err := w.Write(c.ctx, []string{"a"}, "2"); !errors.Is(err, c.want) {
			t.Errorf("%v, want %v", err, c.want)
		}
		must.Do(t, w.Close(), in.Close())
	}
	if found := run(t, io.Discard, path, "1"); found != "1" {
		t.Errorf("found the position %q", found)
	}
}

func TestHalfALineInAFileIsEnded(t *testing.T) {
	name := filepath.Join(t.TempDir(), "events")
	must.Do(t, os.WriteFile(name, []byte("a\nhal"), 0o600))
	out, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
	must.Do(t, err)
	run(t, out, "", "1", "half", "b")
	must.Do(t, out.Close())
	text, err := os.ReadFile(name)
	if string(text) != "a\nhal\nhalf\nb\n" || err != nil {
		t.Errorf("%q, %v", text, err)
	}
}

// writes has the argument of each Write.
type writes []string

func (w *writes) Write(b []byte) (int, error) {
	*w = append(*w, string(b))
	return len(b), nil
}

func TestPipesGetWholeLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), "position")
	half, long := strings.Repeat("h", 2047), strings.Repeat("l", 4096)
	var got writes
	run(t, &got, path, "1", half, half, "a", long)
	run(t, &got, path, "2", "b")
	run(t, &got, path, "3", "c", long) // the previous process may have ended within the long line
	if want := []string{half + "\n" + half + "\n", "a\n", long + "\n", "b\n", "\nc\n", long + "\n"}; !slices.Equal(got, want) {
		t.Errorf("%.10q", got)
	}
}

// TestGoingBackAtMostDoublesTheRepeatedLines uses the number of written lines as the position.
func TestGoingBackAtMostDoublesTheRepeatedLines(t *testing.T) {
	const written = 5000
	w, err := checkpoint.Open(io.Discard, "")
	must.Do(t, err)
	for n := 1; n <= written; n++ {
		must.Do(t, w.Write(t.Context(), []string{"line"}, strconv.Itoa(n)))
	}
	later, steps := written, 0
	for position, ok := w.Back(); ok; position, ok = w.Back() {
		n, err := strconv.Atoi(position)
		must.Do(t, err)
		if lost, repeated := written-later+1, later-1-n; repeated > lost {
			t.Errorf("after a loss of %d lines, %d are repeated", lost, repeated)
		}
		later, steps = n, steps+1
	}
	if later != 1 || steps > 26 {
		t.Errorf("%d steps lead to the position %d", steps, later)
	}
}

func TestEarlierPositionsSurviveRestartsAndDamage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "position")
	run(t, io.Discard, path, "1", "a")
	run(t, io.Discard, path, "2", "b")
	earlier, err := os.ReadFile(path + ".earlier")
	must.Do(t, err, os.WriteFile(path+".earlier", append([]byte("\x00\n"), earlier...), 0o600))
	must.Do(t, os.WriteFile(path, []byte("3\n"), 0o600)) // as after a crash between the two files
	w, err := checkpoint.Open(io.Discard, path)
	must.Do(t, err)
	var found []string
	for position, ok := w.Back(); ok; position, ok = w.Back() {
		found = append(found, position)
	}
	if must.Do(t, w.Close()); !slices.Equal(found, []string{"2", "1"}) {
		t.Errorf("found %q", found)
	}
}
