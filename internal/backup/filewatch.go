package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/operator"
	"keyward/internal/storage/bucket"
)

// fileCheckInterval is how often the job looks at its destination, unless the server asks earlier.
const fileCheckInterval = 30 * time.Second

// fileWatch notices that a destination has lost a backup. It compares only sizes, because reading
// a large file that often would cost more than the backups do.
type fileWatch struct {
	own      diagnosis.StoredFile // the last complete file of this job, or zero
	doubtful bool                 // the last check did not find the newest backup
	next     time.Time

	request int64         // the last NewestBackup.Asked that a check has followed
	delay   time.Duration // as last reported
}

func (w *fileWatch) wrote(file diagnosis.StoredFile) {
	w.own = file
	w.doubtful = false
	w.next = time.Time{} // the delay may have changed
}

// findings are the result of a look at the destination.
type findings struct {
	newest      string  // the path of the newest backup, or "" if it is missing
	missingFull *string // see operator.ReportContinuousBackupsInput
}

// checkFiles looks at the destination if that is due, and reports anything that the server does
// not know yet.
func (j *Job) checkFiles(ctx context.Context, o observation) error {
	w := &j.files
	asked := o.newest.Asked != w.request
	if !asked && time.Now().Before(w.next) {
		return nil
	}
	w.request = o.newest.Asked
	w.next = time.Now().Add(fileCheckInterval)

	found, err := j.findFiles(ctx, o)
	w.doubtful = err != nil || found.newest == ""
	if err != nil { // if the cause lasts, the next backup fails and reports it
		return fmt.Errorf("looking for the newest backup: %w", err)
	}
	if w.doubtful && w.own.Path != "" {
		j.warn(fmt.Errorf("%s is missing or truncated, so another backup will be written", w.own.Path))
	}

	delay := j.schedule.delay()
	if !o.needsReport(found, delay != w.delay) {
		return nil
	}

	err = j.reportFiles(ctx, &operator.ReportContinuousBackupsInput{
		Request:         &o.newest.Asked,
		FoundFile:       operation.Optional(found.newest),
		MissingFullFile: found.missingFull,
		DelaySeconds:    new(int64(delay.Seconds())),
	})
	if err == nil {
		w.delay = delay
	}
	return err
}

// needsReport reports whether the server has asked for the findings, or does not know them yet.
func (o observation) needsReport(found findings, delayChanged bool) bool {
	lost := found.newest == ""
	if !lost && o.newest.Index(found.newest) < 0 {
		return false // the job of another node has written a newer file, which this one cannot see
	}

	unanswered := o.newest.Asked != o.newest.Answered
	fullChanged := found.missingFull != nil && *found.missingFull != o.MissingFull
	return o.Continuous && (unanswered || lost != o.FileMissing() || fullChanged || delayChanged)
}

func (j *Job) reportFiles(ctx context.Context, in *operator.ReportContinuousBackupsInput) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	request, err := j.connect(ctx)
	if err != nil {
		return err
	}
	return request.Call(ctx, "ReportContinuousBackups", in, nil)
}

func (j *Job) findFiles(ctx context.Context, o observation) (found findings, err error) {
	to, storage := j.Destination()
	if to, err = Abs(to); err != nil {
		return found, err
	}

	// Connect is not safe for concurrent use, so the job must wait for a report that has begun.
	reported := make(chan struct{})
	slow := time.AfterFunc(slowAttempt, func() {
		defer close(reported)
		if request, err := j.connect(ctx); err == nil {
			j.reportSlow(ctx, request)
		}
	})
	defer func() {
		if !slow.Stop() {
			<-reported
			j.schedule.repeat() // only a new backup clears the error
		}
	}()

	limited, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	if found.newest, err = j.files.findNewest(limited, storage, to, o.newest); err != nil {
		return found, err
	}

	if j.lender.inUse && j.lender.hasChanged(limited, storage) {
		j.lender.inUse = false
		j.schedule.repeat() // with the cluster backups that the newest file has omitted
	}

	if o.full != nil && j.canSee(to, o.full.File) {
		full, err := storage.stat(limited, o.full.File.Path)
		switch {
		case err == nil && full.size == o.full.File.Size:
			found.missingFull = new("")
		case err == nil || errors.Is(err, fs.ErrNotExist):
			found.missingFull = &o.full.File.Path
		}
	}
	return found, nil
}

// findNewest returns the file that a restore would use, or "" if that is missing or truncated. The
// job of another node may have replaced this job's file with a newer one.
func (w *fileWatch) findNewest(
	ctx context.Context, storage *Storage, to string, newest installation.NewestBackup,
) (string, error) {
	candidates := newest.Files
	if n := newest.Index(w.own.Path); n >= 0 {
		candidates = candidates[n:]
	} else if w.own.Path != "" {
		candidates = slices.Concat([]diagnosis.StoredFile{w.own}, candidates)
	}

	for _, file := range slices.Backward(candidates) {
		if DestinationOf(file.Path) != to {
			continue
		}

		found, err := storage.stat(ctx, file.Path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil || found.size != file.Size:
			return "", err
		default:
			return file.Path, nil
		}
	}
	return "", nil
}

// canSee reports whether a full backup was written to this job's destination. On nodes, the same
// path may be a different directory on each host.
func (j *Job) canSee(to string, file diagnosis.StoredFile) bool {
	machine, _ := os.Hostname()
	sameHost := j.Installation.Database == "" || file.Machine == machine

	return file.Path != "" && parent(file.Path) == to && (sameHost || bucket.IsURL(to))
}
