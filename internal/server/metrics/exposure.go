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
	continuousExpected = describe("keyward_continuous_backups_expected",
		"1 if the installation uses continuous backups, even while the job is not running.")
)

func collectExposure(f diagnosis.InstallationFacts, to chan<- prometheus.Metric) {
	to <- gauge(continuousExpected, oneIf(f.Exposure.Continuous))

	if f.Exposure.Tracked(f.BackedUpElsewhere) {
		to <- gauge(unsavedKeys, float64(f.Exposure.Keys))
		to <- gauge(unsavedAge, f.Exposure.Age(f.Now.Add(f.ClockOffset)).Seconds())
	}
}
