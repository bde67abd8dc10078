package fleet

import (
	"context"
	"errors"
	"strings"

	"keyward/internal/services/cloudhsm"
)

// failedStarts is a series of attempts to create or start an HSM that have all failed.
type failedStarts struct {
	count int
	last  string // the error
}

// lastingAfter is the number of failed attempts from which Health reports the error. A single one may be a process that was killed.
const lastingAfter = 2

// noteStart records the result of an attempt to create or start an HSM.
func (f *Fleet) noteStart(ctx context.Context, hsmID string, err error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil || aboutData(err) {
		delete(f.failed, hsmID)
		return
	}
	f.failed[hsmID] = failedStarts{f.failed[hsmID].count + 1, strings.TrimPrefix(err.Error(), "starting HSM "+hsmID+": ")}
}

// aboutData reports whether an HSM does not start because its data is missing. The keeper of its cluster handles that.
func aboutData(err error) bool {
	return errors.Is(err, errFolderGone) || errors.Is(err, errDataLost) || errors.Is(err, errReplaced) || errors.As(err, new(*cloudhsm.BadBackup))
}

// startError returns why an HSM keeps failing to start, or "".
func (f *Fleet) startError(hsmID string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if failed := f.failed[hsmID]; failed.count >= lastingAfter {
		return failed.last
	}
	return ""
}
