package trail

import (
	"strings"
	"testing"
	"time"

	"keyward/internal/operator"
)

func TestBackupLimitAsPeopleTypeIt(t *testing.T) {
	const rejected = -1

	for text, want := range map[string]backupLimit{
		"2GB": 2e9, "2 gb": 2e9, "2G": 2e9, "1.5GB": 1.5e9, "2Gi": 2 << 30, "500MiB": 500 << 20, "2GB\r": 2e9, "All": 0,
		"2": rejected, "0": rejected, "1,5GB": rejected, "-2GB": rejected, "": rejected, "10EB": rejected,
	} {
		var got backupLimit
		if got.UnmarshalText([]byte(text)) != nil {
			got = rejected
		}
		if got != want {
			t.Errorf("%q is %d, want %d", text, got, want)
		}
	}
}

func TestLossesOfAChange(t *testing.T) {
	now := time.Date(2027, 1, 4, 3, 0, 0, 0, time.UTC)
	days := func(n retentionDays) trailRetention { return trailRetention{Days: &n} }
	size := func(n backupLimit) trailRetention { return trailRetention{InBackups: &n} }

	for name, c := range map[string]struct {
		change       trailRetention
		withoutFiles bool
		want         string // "" if no confirmation is needed
	}{
		"fewer days":              {change: days(7), want: "2026-12-15 03:00 UTC to 2026-12-28 03:00 UTC"},
		"fewer days, none so old": {change: days(25), want: "only 25 days. Older events stay in the log files"},
		"the same days":           {change: days(30)},
		"more days":               {change: days(60)},
		"no log files":            {days(60), true, "ONLY YOUR SIEM"},
		"no log files, 90 days":   {days(90), true, ""},
		"smaller backups":         {change: size(1e9), want: "newest 1 GB"},
		"larger backups":          {change: size(5e9)},
		"a forgotten exporter":    {change: trailRetention{ForgetExporter: "siem"}, want: "siem has not read"},
		"unlimited backups":       {change: size(0)},
	} {
		current := retention{operator.GetTrailRetentionOutput{
			Days: 30, BackupBytes: 2e9, WritesLogFiles: !c.withoutFiles, Time: now, OldestEvent: new(now.AddDate(0, 0, -20)),
			Exporters: []operator.TrailExporter{{Name: "siem", ExportedUntil: now}},
		}}

		got := strings.Join(c.change.applyTo(current).losses(current), " ")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q lacks %q", name, got, c.want)
		}
	}
}

func TestForecast(t *testing.T) {
	daily := operator.DailyEvents{Events: 8_640_000, DatabaseBytes: 15e8, BackupBytes: 1e9, LogFileBytes: 7e8}
	r := retention{operator.GetTrailRetentionOutput{Days: 7, BackupBytes: 2e9, WritesLogFiles: true, LogFileDays: new(int64(9))}}

	f := r.forecast(daily)
	if f.RequestsPerSecond != 100 || f.DatabaseBytes != 105e8 || f.BackupBytes != 2e9 || *f.LogFileBytes != 7e9 {
		t.Errorf("with all limits: %+v", f)
	}

	r.WritesLogFiles = false
	if f := r.forecast(daily); f.DatabaseBytes != 135e9 {
		t.Errorf("while events wait for their log files: %+v", f)
	}
}
