package diagnosis

import (
	"strings"
	"testing"
	"time"

	"keyward/internal/services/cloudtrail"
)

func TestExportLag(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2027, 1, 4, 3, 0, 0, 0, time.UTC)

	for name, c := range map[string]struct {
		facts RetentionFacts
		lag   time.Duration
		want  string // "" without a finding
	}{
		"daily export":      {RetentionFacts{Days: 2}, 25 * time.Hour, ""},
		"default retention": {RetentionFacts{}, 30 * time.Hour, "keeps its unread events for 90 days"},
		"about to expire":   {RetentionFacts{Days: 2}, 46 * time.Hour, "keeps its unread events for 2 days"},
		"only in log files": {RetentionFacts{Days: 2}, 3 * day, "have left the database"},
		"waiting":           {RetentionFacts{Days: 2, WaitsForExporters: true}, 3 * day, "unread events for 90 days"},
		"waited in vain":    {RetentionFacts{Days: 2, WaitsForExporters: true}, 91 * day, "have left the database"},
	} {
		t.Run(name, func(t *testing.T) {
			c.facts.Now = now
			c.facts.Exporters = []cloudtrail.Exporter{
				{Name: "current", Progress: cloudtrail.Progress{Time: now}},
				{Name: "kms1:/position", Progress: cloudtrail.Progress{Time: now.Add(-c.lag)}},
			}

			checks := ExamineRetention(c.facts, nil)
			if (len(checks) == 0) != (c.want == "") {
				t.Fatalf("got %+v", checks)
			}

			for _, check := range checks {
				if !strings.Contains(check.Text, c.want) || strings.Contains(check.Warning(), "kms1") {
					t.Errorf("all accounts see %q", check.Warning())
				}
				if len(check.Repair) != 2 || !strings.Contains(check.Repair[1].Command, "kms1:/position") {
					t.Errorf("the repair is %+v", check.Repair)
				}
			}
		})
	}
}
