package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"keyward/internal/diagnosis"
)

var (
	unsavedKeys = describe("keyward_backup_unsaved_keys", "KMS keys and HSM keys with key material "+
		"that is in no backup. Absent if backups are managed outside keyward.")
	unsavedAge = describe("keyward_backup_unsaved_age_seconds", "Age of the oldest key material "+
		"that is in no backup, by the installation's clock; 0 if there is none.")
	unsavedChanges = describe("keyward_backup_unsaved_changes", "1 if a change other than a "+
		"session or an audit event is in no backup, 0 if not.")
	unsavedChangesAge = describe("keyward_backup_unsaved_changes_age_seconds", "Age of the oldest "+
		"change that is in no backup, by the installation's clock; 0 if there is none.")
	continuousExpected = describe("keyward_continuous_backups_expected",
		"1 if the installation uses continuous backups, even while the job is not running.")
	continuousConfirmed = describe("keyward_continuous_backups_file_confirmed",
		"1 if the job has found its newest backup at the destination within 15 minutes, 0 if not.")
	continuousDelay = describe("keyward_continuous_backups_delay_seconds", "How long a very large "+
		"installation takes to save changes other than key material; 0 if at most two minutes.")

	exposureMetrics = []*prometheus.Desc{
		unsavedKeys, unsavedAge, unsavedChanges, unsavedChangesAge,
		continuousExpected, continuousConfirmed, continuousDelay,
	}
)

func collectExposure(f diagnosis.InstallationFacts, to chan<- prometheus.Metric) {
	e := f.Exposure
	now := f.Now.Add(f.ClockOffset)

	to <- gauge(continuousExpected, oneIf(e.Continuous))
	if e.Continuous {
		to <- gauge(continuousConfirmed, oneIf(e.FileConfirmed(now)))
		to <- gauge(continuousDelay, e.Delay.Seconds())
	}

	if e.Tracked(f.BackedUpElsewhere) {
		to <- gauge(unsavedKeys, float64(e.Keys))
		to <- gauge(unsavedAge, e.Age(now).Seconds())
		to <- gauge(unsavedChanges, oneIf(!e.UnsavedSince().IsZero()))
		to <- gauge(unsavedChangesAge, e.ChangesAge(now).Seconds())
	}
}
