package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/pkcs11/device"
	"keyward/internal/storage/salvage"
)

const (
	pollInterval = 2 * time.Second
	pollTimeout  = time.Minute // also for reports
	// A call to a hanging file server cannot be cancelled, so a slow attempt is reported meanwhile.
	slowAttempt    = 5 * time.Minute
	attemptTimeout = time.Hour
)

// Job writes a verified backup without events whenever an installation has changed.
type Job struct {
	Installation installation.Config
	// Connect returns the request for the next backup. Request.To must be a directory, and
	// Request.Call safe for concurrent use.
	Connect func(context.Context) (Request, error)
	// Wrote is called with the path of each new file, and Warn with each new problem.
	Wrote func(path string)
	Warn  func(error)

	schedule  schedule
	sequence  sequence // of the last attempt
	retention retention
	mount     mountWatch
	warned    map[string]time.Time // by message
}

// observation is what the job reads from the database. An API call would fill the audit log.
type observation struct {
	diagnosis.Exposure
	runs   map[string]int64
	closed bool
}

// Run retries after every failure until ctx ends. Only a rejected PIN stops it, because further
// attempts would lock the device.
func (j *Job) Run(ctx context.Context) error {
	j.warned = make(map[string]time.Time)

	for {
		err := j.poll(ctx)
		if device.CauseOf(err) == device.LoginRefused {
			return err
		}
		if err != nil && ctx.Err() == nil {
			j.warn(fmt.Errorf("the continuous backup will be retried: %w", err))
		}

		if !delay.Sleep(ctx, pollInterval) {
			return nil
		}
	}
}

func (j *Job) poll(ctx context.Context) error {
	o, err := j.observe(ctx)
	if err != nil || o.closed { // the final backup of a move must remain the newest
		return err
	}

	began := time.Now()
	v := version{material: o.Material, state: o.State, exposed: o.Keys > 0}
	if !j.schedule.due(began, v) {
		return nil
	}

	attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()

	request, err := j.Connect(attempt)
	if err == nil && !o.Continuous {
		err = report(ctx, request, nil)
	}
	if err != nil {
		j.schedule.finish(time.Now(), 0, v, notWritten)
		return err
	}

	slow := time.AfterFunc(slowAttempt, func() {
		err := fmt.Errorf("the backup has not finished after %v: check whether %s responds", slowAttempt, request.To)
		j.Warn(err)
		_ = report(attempt, request, err)
	})
	defer slow.Stop()

	written, result, err := j.write(attempt, request, o)
	j.schedule.finish(time.Now(), time.Since(began)-written.idle, v, result)

	switch {
	case errors.Is(err, errBusy): // another node is saving the same keys
		return nil
	case err != nil:
		_ = report(ctx, request, err) // the installation may be what has failed
		return err
	}

	if err := j.retention.prune(attempt, request, written); err != nil && ctx.Err() == nil {
		j.warn(notPruned(err))
	}
	return nil
}

func (j *Job) observe(ctx context.Context) (o observation, err error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	err = inspect(ctx, j.Installation, func(i *installation.Installation) error {
		closed, err := i.ClosedSince(ctx)
		if err != nil {
			return err
		}
		o.closed = closed != ""

		o.runs, _ = i.ContinuousRuns(ctx) // without them, a new run begins
		o.Exposure, err = i.Exposure(ctx)
		return err
	})
	return o, err
}

// write makes one attempt. It returns an error unless the outcome is complete.
func (j *Job) write(ctx context.Context, r Request, o observation) (Written, outcome, error) {
	if err := j.mount.check(r.To); err != nil {
		return Written{}, notWritten, err
	}

	// A database that was rolled back must not claim the files of its lost state as ancestors.
	if j.sequence.run == "" || o.runs[j.sequence.run] != j.sequence.number {
		j.sequence = sequence{run: rand.Text()[:runLength]}
	}
	j.sequence.number++

	r.sequence = j.sequence
	r.Check = true
	r.EventsSince = salvage.NoEvents

	written, err := Write(ctx, r)
	for _, warning := range written.Warnings {
		j.warn(warning)
	}
	if _, failed := errors.AsType[*FailedCheck](err); failed {
		return written, incomplete, err
	}
	if written.Path == "" {
		return written, notWritten, err
	}

	j.Wrote(written.Path)
	if found := describeProblems(written.Gaps, written.Faults, written.Omitted); len(found) > 0 {
		err = errors.Join(err, fmt.Errorf("the backup is incomplete, so run keyward doctor; problem 1 of %d: %s", len(found), found[0]))
	}
	if err != nil {
		return written, incomplete, err
	}
	return written, complete, nil
}

// report tells the doctor that continuous backups are expected, and why the last one has failed.
func report(ctx context.Context, r Request, failure error) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	in := operator.ReportContinuousBackupsInput{Expected: new(true)}
	if failure != nil {
		text := failure.Error()
		in.Error = new(strings.ToValidUTF8(text[:min(len(text), operator.MaxBackupError)], ""))
	}
	return r.Call(ctx, "ReportContinuousBackups", &in, nil)
}

// warn repeats a message only after a while.
func (j *Job) warn(problem error) {
	const repeatAfter = 15 * time.Minute

	maps.DeleteFunc(j.warned, func(_ string, at time.Time) bool { return time.Since(at) > repeatAfter })
	if _, recent := j.warned[problem.Error()]; !recent {
		j.warned[problem.Error()] = time.Now()
		j.Warn(problem)
	}
}
