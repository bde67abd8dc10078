package prompt

import (
	"context"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"

	"github.com/creack/pty"
	"golang.org/x/term"

	"keyward/internal/keywardtest/must"
)

func TestDialogReadsOneLineAtATime(t *testing.T) {
	d := Dialog{In: strings.NewReader("\ufeffYes\r\npass word\r\nlast"), Out: io.Discard}

	agreed := must.Value(d.Confirm(t.Context(), "?"))(t)
	password := must.Value(d.Password(t.Context(), "?"))(t)
	last := must.Value(d.Line(t.Context(), "?"))(t)
	_, err := d.Line(t.Context(), "?")

	if !agreed || string(password.Expose()) != "pass word" || last != "last" || err != io.EOF {
		t.Errorf("got %v, %q, %q, %v", agreed, password.Expose(), last, err)
	}
}

func TestConfirmationsAcceptTheSameAnswers(t *testing.T) {
	answers := map[string]bool{"y": true, "yes": true, " YES ": true, "": false, "no": false}

	for answer, want := range answers {
		keyboard, tty, err := pty.Open()
		must.Do(t, err)
		go func() {
			must.Get(keyboard.Read(make([]byte, 1))) // the question
			must.Get(keyboard.WriteString(answer + "\r"))
		}()
		script := Dialog{In: strings.NewReader(answer + "\n"), Out: io.Discard}

		typed := must.Value(New(tty, tty).Confirm(t.Context(), "?"))(t)
		piped := must.Value(script.Confirm(t.Context(), "?"))(t)
		if typed != want || piped != want {
			t.Errorf("%q: got %t on a terminal and %t from a pipe", answer, typed, piped)
		}

		must.Do(t, keyboard.Close(), tty.Close())
	}
}

func TestCancelledPasswordRestoresTheTerminal(t *testing.T) {
	for _, way := range []string{"Ctrl-C", "signal"} {
		keyboard, tty, err := pty.Open()
		must.Do(t, err)
		before := must.Value(term.GetState(int(tty.Fd())))(t)

		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			must.Get(keyboard.Read(make([]byte, 1))) // the question
			if way == "signal" {
				cancel()
			} else {
				must.Get(keyboard.WriteString("pass\x03"))
			}
		}()

		_, err = Dialog{In: tty, Out: tty}.Password(ctx, "?")
		after := must.Value(term.GetState(int(tty.Fd())))(t)
		if restored := reflect.DeepEqual(before, after); !errors.Is(err, ErrCancelled) || !restored {
			t.Errorf("%s: got %v, terminal restored: %v", way, err, restored)
		}

		cancel()
		must.Do(t, keyboard.Close(), tty.Close())
	}
}
