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

// Job writes a verified backup without events whenever an installation has changed, or the
// destination has lost the newest one.
type Job struct {
	Installation installation.Config
	// Destination returns Request.To and Request.Storage for the next request. Unlike Connect, it
	// does not contact the installation.
	Destination func() (string, *Storage)
	// Connect returns the request for the next backup. Request.To must be a directory, and
	// Request.Call safe for concurrent use.
	Connect func(context.Context) (Request, error)
	// Wrote is called with the path of each new file, and Warn with each new problem.
	Wrote func(path string)
	Warn  func(error)

	reader      pollReader
	schedule    schedule
	sequence    sequence // of the last attempt
	retention   retention
	repetitions repetitions
	lender      lender
	mount       mountWatch
	files       fileWatch
	warned      map[string]time.Time // by message
}

// observation is what the job reads from the database. An API call would fill the audit log.
type observation struct {
	diagnosis.Exposure
	newest installation.NewestBackup
	full   *diagnosis.LastFile // may be nil
	runs   map[string]int64
	closed bool
}

// Run retries after every failure until ctx ends. Only a rejected PIN stops it, because further
// attempts would lock the device.
func (j *Job) Run(ctx context.Context) error {
	j.warned = make(map[string]time.Time)
	defer func() { _ = j.reader.close() }() // it has only read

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

	if j.schedule.attempted() { // the first backup is due anyway
		err = j.checkFiles(ctx, o)
		if device.CauseOf(err) == device.LoginRefused {
			return err
		}
	}

	v := version{
		material: o.Material,
		state:    o.State,
		exposed:  o.Keys > 0 || !o.ChangedSince.IsZero() || j.files.doubtful,
	}
	if !j.schedule.due(time.Now(), v) {
		return err
	}
	return j.backUp(ctx, o, v)
}

// backUp makes one attempt, and then removes outdated files.
func (j *Job) backUp(ctx context.Context, o observation, v version) error {
	began := time.Now()
	meter := startMeter()

	attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()

	request, err := j.connect(attempt)
	if err == nil && !o.Continuous {
		err = report(ctx, request, nil)
	}
	if err != nil {
		j.schedule.finish(time.Now(), effort{}, v, notWritten)
		return err
	}
	request.Call = meter.timing(request.Call)

	slow := time.AfterFunc(slowAttempt, func() { j.reportSlow(attempt, request) })
	defer slow.Stop()

	written, result, err := j.write(attempt, request, o)
	took := time.Since(began) - written.idle

	switch {
	case errors.Is(err, errBusy): // another node is saving the same changes
		err = nil
	case err != nil:
		_ = report(ctx, request, err) // the installation may be what has failed
	default:
		j.files.wrote(written.stored())
		if err := j.retention.prune(attempt, request, written); err != nil && ctx.Err() == nil {
			j.warn(notPruned(err))
		}
	}

	j.schedule.finish(time.Now(), effort{took: took, cpu: meter.cpu()}, v, result)
	return err
}

// connect closes the connection of the polls before the job logs in again. DROP DATABASE blocks new
// logins while it waits for the old ones to end, so it and the job would wait for each other.
func (j *Job) connect(ctx context.Context) (Request, error) {
	_ = j.reader.close() // it has only read
	return j.Connect(ctx)
}

func (j *Job) observe(ctx context.Context) (o observation, err error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	err = j.reader.inspect(ctx, j.Installation, func(i *installation.Installation) error {
		closed, err := i.ClosedSince(ctx)
		if err != nil {
			return err
		}
		o.closed = closed != ""

		o.runs, _ = i.ContinuousRuns(ctx) // without them, a new run begins
		o.full, _ = i.LastFile(ctx)       // the doctor reports a corrupted record
		if o.newest, err = i.NewestBackup(ctx); err != nil {
			return err
		}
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
	r.lender = &j.lender
	if o.full != nil {
		j.lender.last = *o.full
	}

	written, err := Write(ctx, r)
	for _, warning := range written.Warnings {
		j.warn(warning)
	}
	failed, _ := errors.AsType[*FailedCheck](err)
	if written.Path == "" && failed == nil {
		return written, notWritten, err
	}

	j.lender.inUse = len(written.record.Borrowed) > 0
	if err := j.repetitions.add(ctx, r.Storage, written, failed); err != nil && ctx.Err() == nil {
		j.warn(notPruned(err))
	}
	if failed != nil {
		return written, incomplete, err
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

// reportSlow runs beside an attempt that has not finished.
func (j *Job) reportSlow(ctx context.Context, r Request) {
	err := fmt.Errorf("the backup has not finished after %v: check whether %s responds", slowAttempt, r.To)
	j.Warn(err)
	_ = report(ctx, r, err)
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
