package cli

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// silence measures the longest time without output.
type silence struct {
	last    time.Time
	longest time.Duration
	text    strings.Builder
}

func (s *silence) Write(text []byte) (int, error) {
	s.longest = max(s.longest, time.Since(s.last))
	s.last = time.Now()
	return s.text.Write(text)
}

// TestProgressIsNeverSilent checks that a step which takes an hour is reported at least every ten seconds, in each kind of output.
func TestProgressIsNeverSilent(t *testing.T) {
	for name, begin := range map[string]func(io.Writer) *Progress{
		"terminal": func(out io.Writer) *Progress { return (&statusLine{terminal: out}).progress() },
		"log":      func(out io.Writer) *Progress { return Logged(slog.New(slog.NewTextHandler(out, nil))) },
		"lines":    printed,
	} {
		for _, usual := range []time.Duration{0, time.Second} {
			t.Run(name+" "+usual.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					out := &silence{last: time.Now()}
					p := begin(out)
					for _, step := range []string{"starting the first HSM", "starting the second HSM"} {
						p.Begin(step, usual)
						time.Sleep(time.Hour)
						synctest.Wait() // for the line of this second
						if !strings.Contains(out.text.String(), step) {
							t.Errorf("%q was not reported", step)
						}
					}
					p.Begin("", 0)
					if out.longest > 10*time.Second {
						t.Errorf("silent for %v", out.longest)
					}
				})
			})
		}
	}
}

// TestStatusLine checks that log lines appear above the progress, which is erased at the end.
func TestStatusLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		line := &statusLine{terminal: &out}
		p := line.progress()
		p.Begin("starting the first HSM", time.Second)
		time.Sleep(time.Second + time.Millisecond)
		if _, err := line.Write([]byte("a warning\n")); err != nil {
			t.Fatal(err)
		}
		p.Begin("", 0)
		const first, second = "… starting the first HSM (usually 1 s)", "… starting the first HSM: 1 s (usually 1 s)"
		want := eraseLine + first + eraseLine + second + eraseLine + "a warning\n" + second + eraseLine
		if out.String() != want {
			t.Errorf("%q, want %q", out.String(), want)
		}
	})
}
