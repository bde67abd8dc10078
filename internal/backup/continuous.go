package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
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
	// Wrote is called with the path of each new file, and Warn with each new problem. They may be
	// called concurrently.
	Wrote func(path string)
	Warn  func(error)

	reader   pollReader
	schedule schedule
	sequence sequence // of the last attempt
	cleaner  *cleaner
	lender   lender
	mount    mountWatch
	files    fileWatch

	mu     sync.Mutex
	warned map[string]time.Time // by message; guarded by mu
}

// observation is what the job reads from the database. An API call would fill the audit log.
type observation struct {
	diagnosis.Exposure
	newest installation.NewestBackup
	full   *diagnosis.LastFile // may be nil
	runs   map[string]int64
	closed bool
}

// version returns the input of the schedule. lost is set if the newest backup was not found.
func (o observation) version(lost bool) version {
	return version{
		material: o.Material,
		state:    o.State,
		exposed:  o.Keys > 0 || !o.ChangedSince.IsZero() || lost,
	}
}

// Run retries after every failure until ctx ends. Only a rejected PIN stops it, because further
// attempts would lock the device.
func (j *Job) Run(ctx context.Context) error {
	j.warned = make(map[string]time.Time)
	defer func() { _ = j.reader.close() }() // it has only read

	var cleaning sync.WaitGroup
	defer cleaning.Wait()

	ctx, stop := context.WithCancel(ctx)
	defer stop()

	j.cleaner = newCleaner()
	cleaning.Go(func() { j.cleaner.run(ctx, j.warn) })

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

	v := o.version(j.files.doubtful)
	if !j.schedule.due(time.Now(), v) {
		return err
	}
	return j.backUp(ctx, o, v)
}

// backUp makes one attempt, and reports its result.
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

	j.sequence = j.sequence.next(o.runs)

	r.sequence = j.sequence
	r.NoCheck = false // the job shares the nightly flags, but its retention relies on the check
	r.EventsSince = salvage.NoEvents
	r.lender = &j.lender
	if o.full != nil {
		j.lender.last = *o.full
	}

	written, err := Write(ctx, r)
	for _, warning := range written.Warnings {
		j.warn(warning)
	}
	for _, note := range written.Notes() {
		if note.Warning {
			j.warn(errors.New(note.Text))
		}
	}

	b, err := assess(written, err)
	if b.result == notWritten {
		return written, notWritten, err
	}
	j.lender.inUse = len(written.record.Borrowed) > 0

	b.store = unlockedStorage{r.Storage, written.root}
	b.keep = r.Keep
	j.cleaner.submit(b)

	if written.Path != "" {
		j.Wrote(written.Path)
	}
	return written, b.result, err
}

// assess takes the results of Write. It returns an error unless the backup is complete.
func assess(w Written, err error) (newBackup, error) {
	b := newBackup{
		result:         incomplete,
		path:           w.Path,
		size:           w.size,
		record:         w.record,
		problems:       describeProblems(w.Gaps, w.Faults, w.Omitted),
		material:       w.material,
		storedMaterial: w.storedMaterial,
		inventory:      w.inventory,
	}

	failed, _ := errors.AsType[*FailedCheck](err)
	switch {
	case failed != nil:
		b.path = failed.Path
		b.problems = describeProblems(w.Gaps, failed.Findings, w.Omitted)
	case w.Path == "":
		b.result = notWritten
	case len(b.problems) > 0:
		const format = "the backup is incomplete, so run keyward doctor; problem 1 of %d: %s"
		err = errors.Join(err, fmt.Errorf(format, len(b.problems), b.problems[0]))
	case err == nil:
		b.result = complete
	}

	slices.Sort(b.problems)
	return b, err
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

	j.mu.Lock()
	defer j.mu.Unlock()

	maps.DeleteFunc(j.warned, func(_ string, at time.Time) bool { return time.Since(at) > repeatAfter })
	if _, recent := j.warned[problem.Error()]; !recent {
		j.warned[problem.Error()] = time.Now()
		j.Warn(problem)
	}
}
