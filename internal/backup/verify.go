package backup

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"time"
)

const failedSuffix = ".failed"

var failureMark = regexp.MustCompile(`\.\d{8}T\d{6}Z\.failed$`)

// nameBeforeFailure returns the name that a file would have had if it had passed its verification.
func nameBeforeFailure(path string) (name string, failed bool) {
	name = filepath.Base(path)
	return failureMark.ReplaceAllString(name, ""), failureMark.MatchString(name)
}

// FailedCheck is the error for a file that fails its test restore. The file is kept, and replaces no other one.
type FailedCheck struct {
	Path string
	// Cause is why the file could not be read back. If it is nil, the file can be restored, but
	// has the corrupted records in Findings.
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

	w.Obstacles = report.Obstacles
	if report.passes() {
		return nil
	}
	return &FailedCheck{Cause: report.Damaged, Findings: report.Faults}
}

func (r *Report) passes() bool { return r.Damaged == nil && len(r.Faults) == 0 }

// passesNow repeats the verification of a failed file. Releases up to 0.11.0 failed a file for its
// Inherited problems, and a failure may also have had a temporary cause, such as a full disk.
func (s *scanner) passesNow(ctx context.Context, path string) bool {
	file, err := s.storage.open(ctx, path)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // it was only read

	from, err := openArchive(file, path, s.opener)
	if err != nil {
		return false
	}

	report, err := from.check(ctx, Restoration{
		File:          path,
		Storage:       s.storage,
		WithoutEvents: s.withoutEvents,
		Progress:      func(string, time.Duration) {},
		standalone:    true,
	})
	return err == nil && report.passes()
}
