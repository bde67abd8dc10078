package backup

import (
	"context"
	"fmt"
	"io"
	"os"
)

const failedSuffix = ".failed"

// FailedCheck is an error for Request.Check. The file is kept, and replaces no other one.
type FailedCheck struct {
	Path string
	// Cause is why the file could not be read back. If it is nil, the file is a faithful copy of an
	// installation that has these Findings.
	Cause    error
	Findings []Fault
}

func (f *FailedCheck) Error() string {
	if f.Cause == nil {
		return fmt.Sprintf("%s can be restored, but the installation has a problem: %v", f.Path, f.Findings[0])
	}
	return fmt.Sprintf("%s failed verification and does not count as a backup: %v", f.Path, f.Cause)
}

// Unwrap returns the cause.
func (f *FailedCheck) Unwrap() error { return f.Cause }

// verify checks the new file, and returns nil if it passes. It reads through the descriptor that
// holds the lock, because on an SMB share the lock blocks all others (flock(2), "CIFS details").
func (w *writer) verify(ctx context.Context, file *os.File) *FailedCheck {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return &FailedCheck{Cause: err}
	}

	report, err := checkFile(ctx, file, Restoration{
		File:       file.Name(),
		Data:       w.Data,
		Passphrase: w.Passphrase,
		SealConfig: w.SealConfig,
		Progress:   w.Progress,
		standalone: true,
	})
	if err != nil {
		return &FailedCheck{Cause: err}
	}

	if report.Damaged == nil && len(report.Faults) == 0 {
		return nil
	}
	return &FailedCheck{Cause: report.Damaged, Findings: report.Faults}
}
