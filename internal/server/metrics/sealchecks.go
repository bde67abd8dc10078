package metrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"keyward/internal/diagnosis"
)

var (
	startUnlocks = describe("keyward_next_start_unlocks", "1 if this process's seal unlocked the stored root key in "+
		"its last check, 0 if not. Absent if the seal cannot be tested.")
	backupOpens = describe("keyward_last_backup_opens", "1 if the last backup has a seal that worked in its last "+
		"check, 0 if it has none. Absent if unknown.")
	foundDamage = describe("keyward_backup_found_damage", "1 if a backup found a corrupted key or record. "+
		"Reset by the next complete backup.")
	lostKeys = describe("keyward_lost_keys", "KMS keys whose cluster is gone or lacks their key material, as of "+
		"the last complete backup. Absent for accounts without any.", "account")
)

// AddSealChecks registers the metrics of seals and backups. own returns this process's last check, and all the facts of the whole installation.
// A scrape tests no seal.
func (m *Metrics) AddSealChecks(own func() diagnosis.SealCheck, all func(context.Context) (diagnosis.InstallationFacts, error)) {
	described := []*prometheus.Desc{startUnlocks, backupOpens, foundDamage, lostKeys}
	described = append(described, exposureMetrics...)
	m.addCollector(described, func(ctx context.Context, to chan<- prometheus.Metric) {
		if check := own(); check.Untried == "" {
			to <- gauge(startUnlocks, oneIf(!check.Failed()))
		}
		facts, err := all(ctx)
		if err != nil {
			return // warnings.collect logs that the database cannot be read
		}
		to <- gauge(foundDamage, oneIf(facts.Damage != nil))
		lost := make(map[string]int) // a repeated label would fail the whole scrape
		for _, loss := range facts.Losses {
			lost[loss.Account] += loss.Count
		}
		for account, count := range lost {
			to <- gauge(lostKeys, float64(count), account)
		}
		collectExposure(facts, to)
		for _, c := range diagnosis.ExamineInstallation(facts) {
			if c.Name == diagnosis.CheckBackup && c.State != diagnosis.StateUnknown {
				to <- gauge(backupOpens, oneIf(c.State == diagnosis.StateWell))
			}
		}
	})
}

// AddBadRecords registers the metric of records without a valid proof.
func (m *Metrics) AddBadRecords(count func() int) {
	m.addGauge("keyward_bad_records", "Records that failed an integrity check in this process and have not been "+
		"repaired; at most 100.",
		func() float64 { return float64(count()) })
}
