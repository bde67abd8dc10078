package operator

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/services/cloudtrail"
)

// GetTrailRetentionInput is empty.
type GetTrailRetentionInput struct{}

// GetTrailRetentionOutput has the limits of the audit log, and the facts for a forecast.
type GetTrailRetentionOutput struct {
	Days        int64
	BackupBytes int64      // 0 without a limit
	ChangedTime *time.Time // nil if no limit was ever set
	Ignored     *string    // why the stored limits do not apply

	Time        time.Time
	OldestEvent *time.Time // in the database
	HasNodes    bool       // of `keyward serve`

	WritesLogFiles bool
	LosesEvents    bool   // an operator has accepted that events expire without a log file
	LogFileDays    *int64 // --trail-days, or 0; nil unless the responding process writes log files
	KeptBackups    *int64 // --keep of the last backup that had one

	Exporters []TrailExporter

	Daily *DailyEvents // nil if it could not be measured
}

// DailyEvents estimates what a day at the present rate adds.
type DailyEvents struct {
	Events                                   int64
	DatabaseBytes, BackupBytes, LogFileBytes int64
}

// PutTrailRetentionInput changes the limits that it has.
type PutTrailRetentionInput struct {
	Days        *int64
	BackupBytes *int64 // 0 removes the limit
	// WithoutLogFiles is required to shorten Days while no process writes log files.
	WithoutLogFiles *bool
}

// MinBackupBytes is the smallest limit. A backup never divides a log file, which can be as large.
const MinBackupBytes = 1_000_000

func (s *InstallationService) getTrailRetention(
	ctx context.Context, _ *operation.Call, _ *GetTrailRetentionInput,
) (*GetTrailRetentionOutput, error) {
	out := &GetTrailRetentionOutput{Time: s.Clock.Now(), HasNodes: s.hsms.hasNodes()}

	// The limits must be accessible even if the database is too large or too busy for a measurement.
	if v, err := s.Trail.DailyVolume(ctx); err == nil {
		out.Daily = &DailyEvents{v.Events, v.InDatabase(), v.InBackup(), v.InLogFiles()}
	} else {
		s.Log.Warn("measuring the rate of audit events failed", "error", err)
	}

	limits, err := s.Trail.Limits(ctx)
	if errors.Is(err, cloudtrail.ErrUntrustedLimits) {
		out.Ignored = new(err.Error())
	} else if err != nil {
		return nil, err
	}
	out.Days = int64(cmp.Or(limits.Days, cloudtrail.MaxDays))
	out.BackupBytes = limits.BackupSize
	out.ChangedTime = optionalTime(limits.Changed)

	extent, writesFiles, err := s.Trail.Extent(ctx)
	if err != nil {
		return nil, err
	}
	out.OldestEvent = optionalTime(extent.Oldest)
	out.WritesLogFiles = writesFiles
	out.LosesEvents = limits.AcceptsLoss(extent)
	if days, known := s.Trail.FileDays(); known {
		out.LogFileDays = new(int64(days))
	}

	exporters, _ := s.Trail.Exporters(ctx) // the doctor reports a corrupted list
	out.Exporters = []TrailExporter{}
	for _, e := range exporters {
		out.Exporters = append(out.Exporters, TrailExporter{Name: e.Name, ExportedUntil: e.Time})
	}

	files, _ := s.Backups.Files(ctx) // the doctor reports a corrupted list
	for _, f := range files {
		if aws.ToInt64(f.Keep) > 0 {
			out.KeptBackups = f.Keep
		}
	}
	return out, nil
}

// completeSince returns nil after an error, which must not keep callers from the events themselves.
func completeSince(ctx context.Context, trail Trail) *time.Time {
	since, err := trail.CompleteSince(ctx)
	if err != nil {
		return nil
	}
	return &since
}

func (s *InstallationService) putTrailRetention(
	ctx context.Context, c *operation.Call, in *PutTrailRetentionInput,
) (*operation.Void, error) {
	if size := aws.ToInt64(in.BackupBytes); size != 0 && size < MinBackupBytes {
		return nil, fault.New("ValidationException", "BackupBytes must be 0 or at least %d.", MinBackupBytes)
	}

	_, writesFiles, err := s.Trail.Extent(ctx)
	if err != nil {
		return nil, err
	}
	losesEvents := !writesFiles && in.Days != nil && int(*in.Days) < cloudtrail.MaxDays
	if losesEvents && !aws.ToBool(in.WithoutLogFiles) {
		return nil, fault.New("ValidationException", "No process writes audit log files, so only a SIEM "+
			"would have the expired events. Start a node with --trail, or specify WithoutLogFiles.")
	}

	return nil, s.Trail.ChangeLimits(ctx, c.Event, func(limits *cloudtrail.Limits) {
		if in.BackupBytes != nil {
			limits.BackupSize = *in.BackupBytes
		}
		if in.Days != nil {
			limits.Days = int(*in.Days)
			limits.Unfiled = time.Time{}
		}
		if losesEvents {
			limits.Unfiled = s.Clock.Now().UTC()
		}
	})
}

// retentionFacts leaves out what it cannot read: the rest of the diagnosis matters more, and other
// checks report a corrupted record.
func (s *DoctorService) retentionFacts(ctx context.Context) diagnosis.RetentionFacts {
	trail := s.groups.Trail.Trail
	facts := diagnosis.RetentionFacts{Now: s.Clock.Now(), HasNodes: s.groups.HSMs.hasNodes()}

	limits, err := trail.Limits(ctx)
	if errors.Is(err, cloudtrail.ErrUntrustedLimits) {
		facts.Ignored = err.Error()
	}
	facts.Days = limits.Days
	facts.BackupLimit = limits.BackupSize
	facts.Changed = limits.Changed

	extent, writesFiles, _ := trail.Extent(ctx)
	facts.Oldest = extent.Oldest

	facts.WaitsForExporters = trail.KeepsUnread(ctx, limits.Days, writesFiles)
	facts.Exporters, _ = trail.Exporters(ctx)
	return facts
}
