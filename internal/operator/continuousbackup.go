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

// ExposureTracker tracks the keys and other changes that are in no backup.
type ExposureTracker interface {
	// Current includes the changes of a moment ago. Verify also has the continuous backup job
	// confirm that its file still exists, which can take some seconds.
	Current(ctx context.Context) (diagnosis.Exposure, error)
	Verify(ctx context.Context) (diagnosis.Exposure, error)
	// Begin records what a backup will contain, and End marks it as saved. For records, see
	// EndContinuousBackupInput. Both only log their errors, which must not fail a backup.
	Begin(ctx context.Context, b BackupRef)
	End(ctx context.Context, b BackupRef, file diagnosis.StoredFile, records string)
	// Report stores the continuous backup job's error and, unless nil, whether the job is expected.
	Report(ctx context.Context, expected *bool, failure string) error
	// ReportFiles stores what the job has found at its destination.
	ReportFiles(ctx context.Context, r FileReport) error
}

// FileReport has the fields of ReportContinuousBackupsInput that describe the destination.
type FileReport struct {
	Request     int64
	Found       string
	MissingFull *string
	Delay       time.Duration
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
	// File is an s3:// URL, or an absolute path on the host Machine. Records is the fingerprint of
	// the file's database.
	File, Machine, Records *string
	Size                   *int64
	// LostKeys are the KMS keys without key material, which the file has copied faithfully.
	LostKeys []AccountLoss
}

// ReportContinuousBackupsInput is the status of the continuous backup job.
type ReportContinuousBackupsInput struct {
	Expected *bool   // nil keeps the current value
	Error    *string // nil or empty clears the error

	// Request makes the call a report about the destination, which ignores Expected and Error.
	// It is the number of the last request for such a report that the job had seen.
	Request *int64
	// FoundFile is the newest backup at the destination, or nil if that is missing.
	FoundFile *string
	// MissingFullFile is the last full backup if that is missing, empty if it is there, and nil if
	// the job cannot tell.
	MissingFullFile *string
	DelaySeconds    *int64 // see diagnosis.BackupStatus.Delay
}

// BackupExposure describes what is in no backup (see diagnosis.Exposure).
type BackupExposure struct {
	Keys             *int64
	SinceTime        *time.Time // missing without such keys
	ChangesSinceTime *time.Time // missing if the backup has all changes
	Continuous       *bool
	Behind           *bool
	FileMissing      *bool
	FileConfirmed    *bool
	DelaySeconds     *int64
}

func (s *InstallationService) describeExposure(ctx context.Context, elsewhere bool) (*BackupExposure, error) {
	e, err := s.Exposure.Current(ctx)
	if err != nil || !e.Tracked(elsewhere) {
		return nil, err
	}

	now := s.Clock.Now()
	return &BackupExposure{
		Keys:             new(int64(e.Keys)),
		SinceTime:        optionalTime(e.Since),
		ChangesSinceTime: optionalTime(e.UnsavedSince()),
		Continuous:       &e.Continuous,
		Behind:           new(e.Behind(now)),
		FileMissing:      new(e.FileMissing()),
		FileConfirmed:    new(e.FileConfirmed(now)),
		DelaySeconds:     new(int64(e.Delay.Seconds())),
	}, nil
}

func storedFile(path *string, size *int64, machine *string) diagnosis.StoredFile {
	return diagnosis.StoredFile{
		Path:    aws.ToString(path),
		Size:    aws.ToInt64(size),
		Machine: aws.ToString(machine),
	}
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
	file := storedFile(in.File, in.Size, in.Machine)
	s.Exposure.End(ctx, continuousRef(*in.Run, *in.Number), file, aws.ToString(in.Records))
	s.noteLosses(ctx, in.LostKeys)

	if err := s.Exposure.Report(ctx, nil, ""); err != nil {
		s.Log.Warn("clearing the last continuous backup error failed", "error", err)
	}
	return nil, nil
}

func (s *InstallationService) reportContinuousBackups(
	ctx context.Context, _ *operation.Call, in *ReportContinuousBackupsInput,
) (*operation.Void, error) {
	if in.Request == nil {
		return nil, s.Exposure.Report(ctx, in.Expected, aws.ToString(in.Error))
	}

	return nil, s.Exposure.ReportFiles(ctx, FileReport{
		Request:     *in.Request,
		Found:       aws.ToString(in.FoundFile),
		MissingFull: in.MissingFullFile,
		Delay:       time.Duration(aws.ToInt64(in.DelaySeconds)) * time.Second,
	})
}
