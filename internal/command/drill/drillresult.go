package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"keyward/internal/command/cli"
	"keyward/internal/command/target"
)

// drillResult is a line of a training record.
type drillResult struct {
	Situations []string  `json:"situations"`
	Seed       *uint64   `json:"seed,omitempty"`
	Began      time.Time `json:"began"`
	// NoticedAfter is when an operator first examined the key store, and RepairedAfter when "drill check" found that everything works.
	// Both are in seconds after Began, and missing if that did not happen.
	NoticedAfter  *float64 `json:"noticedAfterSeconds,omitempty"`
	RepairedAfter *float64 `json:"repairedAfterSeconds,omitempty"`
	Hints         int      `json:"hints"`
}

// Run reports whether everything works. If so, the drill is over.
func (c *drillCheck) Run(ctx context.Context, env target.Env) error {
	d, err := openExercise(ctx, c.InstallationFlags, env, c.JSON, nil)
	if err != nil {
		return err
	}
	defer d.close()
	if _, err := d.clock(ctx); err != nil {
		return err
	}
	if d.exercise.Began.IsZero() {
		return cli.Hinted(errors.New("drill setup was interrupted"), d.command("stop"))
	}
	situations, err := d.exercise.All()
	if err != nil {
		return err
	}
	problem, err := d.site.Problem(ctx, situations...)
	if err != nil {
		return err
	}
	if problem != "" {
		if _, err := fmt.Fprintf(env.Stdout, "Not yet: %s.\n", problem); err != nil {
			return err
		}
		return cli.ExitStatus(1)
	}
	result, err := d.result(ctx)
	if err != nil {
		return err
	}
	took := time.Since(d.exercise.Began).Seconds()
	result.RepairedAfter = &took
	// Operators work around faults, such as a rule that denies something. The next drill must not meet them.
	if err := errors.Join(d.site.EndProcesses(), d.site.RestoreNetwork(ctx), d.site.Undo(ctx, situations...)); err != nil {
		return err
	}
	return d.finish(env.Stdout, c.JSON, result, situations, "")
}

// Run repairs the installation and prints the commands for that.
func (c *drillStop) Run(ctx context.Context, env target.Env) error {
	d, err := openExercise(ctx, c.InstallationFlags, env, c.JSON, func(command string) { _, _ = fmt.Fprintln(env.Stdout, command) })
	if err != nil {
		return err
	}
	defer d.close()
	situations, err := d.exercise.All()
	if err != nil {
		return err
	}
	if err := d.site.EndProcesses(); err != nil { // first, because it also works if the installation has ended
		return err
	}
	if _, err := d.clock(ctx); err != nil {
		return err
	}
	if err := d.site.Repair(ctx, situations...); err != nil {
		return cli.Hinted(fmt.Errorf("repairing the installation: %w", err), "try again: "+d.command("stop"))
	}
	lost, err := d.site.LostKeys(ctx)
	if err != nil {
		return err
	}
	result, err := d.result(ctx)
	if err != nil {
		return err
	}
	return d.finish(env.Stdout, c.JSON, result, situations, lost)
}

// result returns the result so far.
func (d *drillSession) result(ctx context.Context) (*drillResult, error) {
	e := d.exercise
	r := &drillResult{Situations: e.Situations, Seed: e.Seed, Began: e.Began, Hints: e.Hints}
	if e.Began.IsZero() {
		return r, nil // the start was interrupted
	}
	noticed, err := d.site.Noticed(ctx, e.Began)
	if err == nil && !noticed.IsZero() {
		after := max(0, noticed.Sub(e.Began).Seconds())
		r.NoticedAfter = &after
	}
	return r, err
}

// finish prints and records the result, and ends the exercise. lost describes the keys that the repair did not bring back, or is "".
func (d *drillSession) finish(out io.Writer, file string, r *drillResult, situations []*Situation, lost string) error {
	lines := "Everything works again.\n"
	if lost != "" {
		lines = "The key store works again, but " + lost + ".\n"
	}
	if r.NoticedAfter != nil {
		lines += "noticed:     after " + seconds(*r.NoticedAfter) + "\n"
	}
	if r.RepairedAfter != nil {
		lines += "repaired:    after " + seconds(*r.RepairedAfter) + "\n"
	}
	lines += fmt.Sprintf("hints:       %d\n", r.Hints)
	for _, s := range situations {
		lines += fmt.Sprintf("scenario:    %s, %s\n", s.Name, s.Page)
	}
	if _, err := io.WriteString(out, lines); err != nil {
		return err
	}
	if file != "" {
		if err := r.appendTo(file); err != nil {
			return err
		}
	}
	return Forget(d.Dir)
}

func seconds(n float64) string {
	return (time.Duration(n * float64(time.Second))).Round(time.Second).String()
}

// appendTo adds the result to a training record.
func (r *drillResult) appendTo(file string) (err error) {
	line, err := json.Marshal(r)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("writing the drill result: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	_, err = f.Write(append(line, '\n'))
	return errors.Join(err, f.Sync())
}
