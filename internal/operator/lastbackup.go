package operator

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
)

// LastBackup says up to when the whole installation could be restored.
type LastBackup struct {
	// Time is when the last backup was completed. A restored installation has the time of the restore until its first backup, because the file
	// that it was made from has everything older. A new one has the time of its creation.
	Time time.Time
	// New is true if the installation was neither backed up nor restored yet.
	New bool
	// Elsewhere is true if the installation needs no `keyward admin backup`. Time is then zero.
	Elsewhere bool
	// These are as in diagnosis.LastFile. Only Backups.Note uses them.
	Seals                  []string
	OwnPassphrase, Checked bool
	BesideData, Versioned  *bool
	File                   diagnosis.StoredFile
	// These are as in EndBackupInput. Only Backups.Note uses them.
	FileID        string
	EventsSince   time.Time
	EventsLimited bool
}

// Backups remembers the backups of the whole installation.
type Backups interface {
	Last(ctx context.Context) (LastBackup, error)
	// Note stores a backup, and the event in the same transaction.
	Note(ctx context.Context, event *audit.Event, b LastBackup) error
	// NoteDamage stores the damage that a backup has found, with the event. nil removes it.
	NoteDamage(ctx context.Context, event *audit.Event, d *diagnosis.Damage) error
	// NoteLosses replaces the lost keys that backups have found.
	NoteLosses(ctx context.Context, losses []diagnosis.AccountLoss) error
	// AddFile appends a file to the list of the installation's backup files, unless it is there.
	AddFile(ctx context.Context, f BackupFile) error
	// AddContinuousFile records the number and the destination of a continuous backup.
	AddContinuousFile(ctx context.Context, run string, number int64, place, machine string) error
	// NoteRemoved records that files no longer exist.
	NoteRemoved(ctx context.Context, ids []string) error
	// Files returns the files that a backup has begun, and those removed ones that have a Place. Files of earlier releases have only their IDs.
	Files(ctx context.Context) ([]BackupFile, error)
}

// BackupFile is a file of `keyward admin backup`. Its JSON is the stored form.
type BackupFile struct {
	ID      string
	Place   string    `json:",omitempty"` // the file, or its directory
	Machine string    `json:",omitempty"`
	Begun   time.Time `json:",omitzero"`
	// Keep and S3Config are as in BeginBackupInput.
	Keep     *int64 `json:",omitempty"`
	S3Config string `json:",omitempty"`
	// Removed files keep their Place only if no other file has it, so that the place is still searched.
	Removed bool `json:",omitempty"`
}

// DescribeFiles returns the files as the doctor receives them.
func DescribeFiles(files []BackupFile) []diagnosis.BackupFile {
	all := make([]diagnosis.BackupFile, len(files))
	for n, f := range files {
		all[n] = diagnosis.BackupFile{Place: f.Place, Begun: f.Begun, Removed: f.Removed, Keep: f.Keep, S3Config: f.S3Config}
	}
	return all
}

// ForgetBackupFilesInput names files that an operator has removed.
type ForgetBackupFilesInput struct {
	FileIds *string // separated by spaces, at most MaxRemovedFiles
}

// MaxRemovedFiles is the number of removed files that one call can name.
const MaxRemovedFiles = 1000

func (s *InstallationService) forgetBackupFiles(ctx context.Context, _ *operation.Call, in *ForgetBackupFilesInput) (*operation.Void, error) {
	return nil, s.Backups.NoteRemoved(ctx, strings.Fields(*in.FileIds))
}

// endBackup notes that the file of a backup is complete.
func (s *InstallationService) endBackup(ctx context.Context, c *operation.Call, in *EndBackupInput) (*operation.Void, error) {
	b := LastBackup{Time: s.Clock.Now(), OwnPassphrase: aws.ToBool(in.OwnPassphrase), Checked: aws.ToBool(in.Checked)}
	b.BesideData = in.BesideData
	b.Versioned = in.Versioned
	b.File = storedFile(in.File, in.Size, in.Machine)
	b.FileID = aws.ToString(in.FileId)
	b.EventsSince = aws.ToTime(in.EventsSince)
	b.EventsLimited = aws.ToBool(in.EventsLimited)
	if in.Seals != nil {
		b.Seals = strings.Fields(*in.Seals)
	}
	if aws.ToBool(in.Elsewhere) {
		b = LastBackup{Elsewhere: true}
	} else {
		s.Exposure.End(ctx, BackupRef{ID: aws.ToString(in.FileId)}, b.File, aws.ToString(in.Records))
		s.noteLosses(ctx, in.LostKeys)
	}
	if in.RemovedFiles != nil {
		if err := s.Backups.NoteRemoved(ctx, strings.Fields(*in.RemovedFiles)); fault.UnlessNoProof(err) != nil {
			return nil, err
		}
	}
	if aws.ToBool(in.Proved) {
		if err := s.Backups.NoteDamage(ctx, nil, nil); err != nil {
			return nil, err
		}
	}
	return nil, s.Backups.Note(ctx, c.Event, b)
}

// firstBackupGrace is the time before a missing first backup is worth a warning. It needs a decision where to keep it.
const firstBackupGrace = 7 * 24 * time.Hour

// backupWarning returns a warning if keys could be lost because there is no recent backup, or "". Installations for rehearsals have no keys that
// matter.
func (s *InstallationService) backupWarning(ctx context.Context) (string, error) {
	if s.Clock.Movable() {
		return "", nil
	}
	last, err := s.Backups.Last(ctx)
	if err != nil {
		return "", err
	}
	limit := diagnosis.MaxBackupAge
	if last.New {
		limit = firstBackupGrace
	}
	if last.Elsewhere || s.Clock.Now().Sub(last.Time) < limit {
		return "", nil
	}
	keys, err := s.Keys.Catalog.Condition(ctx)
	if err != nil || keys.Keys == 0 {
		return "", err
	}
	since := "has never been backed up"
	if !last.New {
		since = "has not been backed up since " + last.Time.UTC().Format(time.DateOnly)
	}
	return fmt.Sprintf("This installation %s. Run keyward admin backup every day. If you do not need backups, "+
		"or use another method such as PostgreSQL backups, silence this warning with: keyward admin mute-backup-warnings", since), nil
}
