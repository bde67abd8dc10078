package diagnosis

import (
	"slices"
	"time"
)

// MaxExposureAge is how far continuous backups may fall behind. docs/alerts.yml has the same limit.
const MaxExposureAge = 15 * time.Minute

// Exposure describes what would be lost if the installation had to be restored from its backups.
// Its times are by the installation's clock.
type Exposure struct {
	// Material is an opaque token that changes with key material, the root key and its seals.
	// It is empty until a server has examined the database.
	Material string
	// State is an opaque token that changes with all other data that is worth a backup.
	State string

	// Keys is the number of KMS keys and HSM keys with material that is in no complete backup.
	Keys int
	// Since is when the oldest of that material appeared.
	Since time.Time `json:",omitzero"`

	// Continuous is set if continuous backups are expected. Error is that job's last error.
	Continuous bool   `json:",omitempty"`
	Error      string `json:",omitempty"`

	// Paused is set if the doctor has not asked the job, because the installation is closed.
	Paused bool `json:"-"`

	// BackupStatus is stored separately, because a node of 0.8.0 would drop it.
	BackupStatus `json:"-"`
}

// BackupStatus says whether the newest backup has every change, and whether it still exists.
type BackupStatus struct {
	// ChangedSince is when the installation began to differ from the backup, or zero.
	ChangedSince time.Time `json:",omitzero"`
	// Seen is when the continuous backup job last wrote or found the file. It is zero if the job has
	// just failed to answer the doctor.
	Seen time.Time `json:",omitzero"`
	// MissingSince is when the job noticed that its destination lacks the file, or zero.
	MissingSince time.Time `json:",omitzero"`
	// MissingFull is the path of a full backup that the destination has lost.
	MissingFull string `json:",omitempty"`
	// Delay is how long the job takes to save changes other than key material, if its CPU limit
	// makes that longer than two minutes.
	Delay time.Duration `json:",omitempty"`
}

// StoredFile says where a backup was written.
type StoredFile struct {
	Path    string // an s3:// URL, or an absolute path on Machine
	Size    int64
	Machine string `json:",omitempty"`
}

// Tracked reports whether the figures are meaningful. Backups by other tools are invisible.
func (e Exposure) Tracked(backedUpElsewhere bool) bool {
	return e.Material != "" && (e.Continuous || !backedUpElsewhere)
}

// FileMissing reports whether the continuous backup job's destination lacks the newest backup.
func (e Exposure) FileMissing() bool { return e.Continuous && !e.MissingSince.IsZero() }

// FileConfirmed reports whether the job has recently seen the newest backup at its destination.
func (e Exposure) FileConfirmed(now time.Time) bool {
	return !e.FileMissing() && now.Sub(e.Seen).Abs() < MaxExposureAge
}

// UnsavedSince returns since when anything has been waiting for a backup, or zero.
func (e Exposure) UnsavedSince() time.Time {
	times := []time.Time{e.ChangedSince, e.Since}
	if e.FileMissing() {
		times = append(times, e.MissingSince)
	}

	times = slices.DeleteFunc(times, time.Time.IsZero)
	if len(times) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// Age returns how long keys have been waiting for a backup.
func (e Exposure) Age(now time.Time) time.Duration { return age(e.Since, now) }

// ChangesAge returns how long anything has been waiting for a backup.
func (e Exposure) ChangesAge(now time.Time) time.Duration { return age(e.UnsavedSince(), now) }

func age(since, now time.Time) time.Duration {
	if since.IsZero() {
		return 0
	}
	return max(0, now.Sub(since))
}

// Behind reports whether continuous backups are expected, but have not saved something in time.
// A job that only observes its CPU limit is not behind.
func (e Exposure) Behind(now time.Time) bool {
	late := e.Age(now) >= MaxExposureAge || e.ChangesAge(now) >= max(MaxExposureAge, 2*e.Delay)
	return e.Continuous && late
}

// Saved reports whether a restore from the continuous backup job's destination would lose nothing
// but sessions and audit events.
func (e Exposure) Saved(now time.Time) bool {
	return e.Continuous && !e.Paused && e.Error == "" && e.UnsavedSince().IsZero() && e.FileConfirmed(now)
}
