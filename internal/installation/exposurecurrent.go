package installation

import (
	"context"
	"slices"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/diagnosis"
	"keyward/internal/storage/sqlstore"
)

const (
	// After these times, a scan continues in the background, and the caller assumes a change.
	quickScanTimeout    = time.Second
	thoroughScanTimeout = 10 * time.Second

	answerTimeout = 10 * time.Second // the job polls every two seconds
	answerPoll    = 100 * time.Millisecond
)

type scanRequest struct {
	thorough bool
	result   chan<- contents
}

// ServeScans runs this process's scans, one at a time, until ctx ends.
func (t *ExposureTracker) ServeScans(ctx context.Context) {
	for {
		select {
		case r := <-t.requests:
			r.result <- t.scanner.scan(ctx, t, r.thorough)
		case <-ctx.Done():
			return
		}
	}
}

// scan returns the result of a scan that begins after the call.
func (t *ExposureTracker) scan(ctx context.Context, thorough bool) contents {
	result := make(chan contents, 1)
	select {
	case t.requests <- scanRequest{thorough: thorough, result: result}:
	case <-ctx.Done():
	}

	select {
	case found := <-result:
		return found
	case <-ctx.Done():
		return contents{err: ctx.Err()}
	}
}

// Current implements operator.ExposureTracker.
func (t *ExposureTracker) Current(ctx context.Context) (diagnosis.Exposure, error) {
	return t.current(ctx, false)
}

// current corrects the published exposure, which lags by seconds, or by minutes with many keys.
func (t *ExposureTracker) current(ctx context.Context, thorough bool) (diagnosis.Exposure, error) {
	found := t.scanLatest(ctx, thorough)

	e, _, err := readRebuildable[diagnosis.Exposure](ctx, t.Installation, ExposureSetting)
	if err != nil {
		return e, err
	}
	newest, err := t.NewestBackup(ctx)
	if err != nil {
		return e, err
	}

	now := t.now().UTC()
	if !found.outdated && found.err == nil {
		newest.compare(found.version(), now)
	} else if newest.ChangedSince.IsZero() {
		newest.ChangedSince = now
	}
	e.BackupStatus = newest.BackupStatus

	if !found.scanned {
		return e, nil
	}
	if material := found.materialToken(); material != e.Material {
		e.Material = material
		err = t.count(ctx, &e, slices.Concat(found.inDatabase, found.inHSMs))
	}
	if e.FileMissing() {
		countAllKeys(&e, found)
	}
	return e, err
}

// scanLatest is a scan that knows of all nodes' changes, and that returns in time.
func (t *ExposureTracker) scanLatest(ctx context.Context, thorough bool) contents {
	timeout := quickScanTimeout
	if thorough {
		timeout = thoroughScanTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	if t.catchUp != nil {
		if err := t.catchUp(ctx); err != nil {
			return contents{err: err}
		}
	}
	return t.scan(ctx, thorough)
}

// countAllKeys marks every key as unsaved. The destination may have lost its older files, too.
func countAllKeys(e *diagnosis.Exposure, found contents) {
	all := make(map[sqlstore.Fingerprint]bool)
	for _, m := range slices.Concat(found.inDatabase, found.inHSMs) {
		all[m.Key] = true
	}

	e.Keys = len(all)
	if e.Keys > 0 && (e.Since.IsZero() || e.Since.After(e.MissingSince)) {
		e.Since = e.MissingSince
	}
}

// Verify implements operator.ExposureTracker.
func (t *ExposureTracker) Verify(ctx context.Context) (diagnosis.Exposure, error) {
	e, err := t.current(ctx, true)
	if err != nil || !e.Continuous || e.Error != "" || !e.UnsavedSince().IsZero() {
		return e, err // the job's answer could not make it a success
	}

	closed, err := t.ClosedSince(ctx)
	if err != nil || closed != "" {
		e.Paused = true
		return e, err
	}

	answered := t.askJob(ctx)
	e, err = t.current(ctx, true)
	if !answered {
		e.Seen = time.Time{}
	}
	return e, err
}

// askJob waits until the continuous backup job has looked at its destination again. It does not
// wait for a job that has already left a request unanswered.
func (t *ExposureTracker) askJob(ctx context.Context) (answered bool) {
	var asked NewestBackup
	err := t.updateNewestBackup(ctx, func(n *NewestBackup) {
		n.ask(t.now().UTC())
		asked = *n
	})
	if err != nil {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, answerTimeout-t.now().Sub(asked.AskedAt))
	defer cancel()

	for delay.Sleep(ctx, answerPoll) {
		if n, err := t.NewestBackup(ctx); err == nil && n.Answered >= asked.Asked {
			return true
		}
	}
	return false
}
