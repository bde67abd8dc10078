package operator

import (
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/diagnosis"
)

// MaxBackupError is the maximum length of ReportContinuousBackupsInput.Error, in bytes.
const MaxBackupError = 1000

// ExposureTracker tracks the keys that are in no backup.
type ExposureTracker interface {
	Exposure(ctx context.Context) (diagnosis.Exposure, error)
	// Begin records the key material that a backup will contain, and End marks it as saved.
	// Both only log their errors, which must not fail a backup.
	Begin(ctx context.Context, b BackupRef)
	End(ctx context.Context, b BackupRef)
	// Report stores the continuous backup job's error and, unless nil, whether the job is expected.
	Report(ctx context.Context, expected *bool, failure string) error
}

// BackupRef identifies a backup in progress.
type BackupRef struct {
	ID         string // empty for the one that began last
	Continuous bool
}

// BeginContinuousBackupInput registers a continuous backup before its file is written.
type BeginContinuousBackupInput struct {
	Run    *string // identifies a run of the job
	Number *int64  // of the file within the run
	// Place is an s3:// URL, or the absolute path of a directory on the host Machine.
	Place, Machine *string
}

// EndContinuousBackupInput identifies a continuous backup that is complete and verified.
type EndContinuousBackupInput struct {
	Run    *string
	Number *int64
}

// ReportContinuousBackupsInput is the status of the continuous backup job.
type ReportContinuousBackupsInput struct {
	Expected *bool   // nil keeps the current value
	Error    *string // nil or empty clears the error
}

// BackupExposure describes the keys that are in no backup (see diagnosis.Exposure).
type BackupExposure struct {
	Keys       *int64
	SinceTime  *time.Time
	Continuous *bool
	Behind     *bool
}

func (s *InstallationService) describeExposure(ctx context.Context, elsewhere bool) (*BackupExposure, error) {
	e, err := s.Exposure.Exposure(ctx)
	if err != nil || !e.Tracked(elsewhere) {
		return nil, err
	}

	return &BackupExposure{
		Keys:       new(int64(e.Keys)),
		SinceTime:  optionalTime(e.Since),
		Continuous: &e.Continuous,
		Behind:     new(e.Behind(s.Clock.Now())),
	}, nil
}

func continuousRef(run string, number int64) BackupRef {
	return BackupRef{ID: fmt.Sprintf("%s-%d", run, number), Continuous: true}
}

func (s *InstallationService) beginContinuousBackup(
	ctx context.Context, _ *operation.Call, in *BeginContinuousBackupInput,
) (*BeginBackupOutput, error) {
	s.Exposure.Begin(ctx, continuousRef(*in.Run, *in.Number))

	err := s.Backups.AddContinuousFile(ctx, *in.Run, *in.Number,
		aws.ToString(in.Place), aws.ToString(in.Machine))
	return &BeginBackupOutput{Settings: s.Settings}, err
}

func (s *InstallationService) endContinuousBackup(
	ctx context.Context, _ *operation.Call, in *EndContinuousBackupInput,
) (*operation.Void, error) {
	s.Exposure.End(ctx, continuousRef(*in.Run, *in.Number))

	if err := s.Exposure.Report(ctx, nil, ""); err != nil {
		s.Log.Warn("clearing the last continuous backup error failed", "error", err)
	}
	return nil, nil
}

func (s *InstallationService) reportContinuousBackups(
	ctx context.Context, _ *operation.Call, in *ReportContinuousBackupsInput,
) (*operation.Void, error) {
	return nil, s.Exposure.Report(ctx, in.Expected, aws.ToString(in.Error))
}
