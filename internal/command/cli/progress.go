package cli

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"golang.org/x/term"
)

// Intervals at which a step that is still running is reported. On a terminal they count the elapsed seconds.
const (
	terminalInterval = time.Second
	lineInterval     = 5 * time.Second
)

// Progress reports the step that a command is working on until the step ends, so that a slow step does not look like a hang.
type Progress struct {
	interval time.Duration
	report   func(step string, usual, elapsed time.Duration)
	ended    func() // called after a step
	end      func() // ends the current step; nil between steps
}

// Begin ends the current step and begins the next one; without a name it only ends the current step. usual is how long the step
// takes on an ordinary machine. If it is zero, the step is expected to end at once and is reported only if it does not.
func (p *Progress) Begin(step string, usual time.Duration) {
	if p.end != nil {
		p.end()
		p.end = nil
	}
	if step == "" {
		return
	}
	if usual > 0 {
		p.report(step, usual, 0)
	}
	began, quit := time.Now(), make(chan struct{})
	var reporting sync.WaitGroup
	reporting.Go(func() {
		tick := time.NewTicker(p.interval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				p.report(step, usual, time.Since(began))
			case <-quit:
				return
			}
		}
	})
	p.end = func() {
		close(quit)
		reporting.Wait()
		p.ended()
	}
}

// inLines returns progress that calls report for each line, for output that is not a terminal.
func inLines(report func(step string, usual, elapsed time.Duration)) *Progress {
	return &Progress{interval: lineInterval, report: report, ended: func() {}}
}

// Logged writes the progress of a start to the log.
func Logged(log *slog.Logger) *Progress {
	return inLines(func(step string, usual, elapsed time.Duration) {
		text, about := "starting", []any{"step", step}
		if usual > 0 {
			about = append(about, "usually", usual)
		}
		if elapsed > 0 {
			text, about = "still running", append(about, "elapsed", elapsed.Round(time.Second))
		}
		log.Info(text, about...)
	})
}

// printed writes progress as plain lines.
func printed(out io.Writer) *Progress {
	return inLines(func(step string, usual, elapsed time.Duration) {
		_, _ = fmt.Fprintln(out, describe(step, usual, elapsed))
	})
}

// describe returns a text such as "… starting the first HSM: 3 s (usually 2 s)".
func describe(step string, usual, elapsed time.Duration) string {
	text := "… " + step
	if elapsed > 0 {
		text += fmt.Sprintf(": %.0f s", elapsed.Seconds())
	}
	if usual > 0 {
		text += fmt.Sprintf(" (usually %.0f s)", usual.Seconds())
	}
	return text
}

// statusLine is the last line of a terminal, which shows the progress. Text written to it appears above that line.
type statusLine struct {
	terminal io.Writer
	mu       sync.Mutex
	shown    string
}

// IsTerminal reports whether a reader or writer is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// progress returns progress that rewrites the line.
func (s *statusLine) progress() *Progress {
	return &Progress{
		interval: terminalInterval,
		report:   func(step string, usual, elapsed time.Duration) { s.show(describe(step, usual, elapsed)) },
		ended:    func() { s.show("") },
	}
}

// eraseLine moves the cursor to the beginning of the line and clears the line.
const eraseLine = "\r\x1b[K"

func (s *statusLine) show(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shown != line {
		s.shown = line
		_, _ = fmt.Fprint(s.terminal, eraseLine+line)
	}
}

// Write writes text that ends with a line break, such as a line of the log.
func (s *statusLine) Write(text []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shown == "" {
		return s.terminal.Write(text)
	}
	_, _ = fmt.Fprint(s.terminal, eraseLine)
	n, err := s.terminal.Write(text)
	_, _ = fmt.Fprint(s.terminal, s.shown)
	return n, err
}

// CommandProgress shows progress in the last line of a terminal, or as plain lines.
func CommandProgress(stderr io.Writer) *Progress {
	if IsTerminal(stderr) {
		return (&statusLine{terminal: stderr}).progress()
	}
	return printed(stderr)
}
