package diagnosis

import (
	"strings"
	"testing"
	"time"
)

func TestSlowRestores(t *testing.T) {
	const gb = 1_000_000_000
	made := time.Date(2027, 1, 4, 3, 0, 0, 0, time.UTC)
	before, after := made.Add(-time.Hour), made.Add(time.Hour)

	for name, c := range map[string]struct {
		facts          RetentionFacts
		size           int64
		state, command string
	}{
		"quick":                {size: 3 * gb},
		"slow":                 {size: 100 * gb, state: StateAtRisk, command: "retention --in-backups 2GB"},
		"slow on a host":       {size: 10 * gb, state: StateAtRisk, command: "retention --in-backups 2GB"},
		"quicker on nodes":     {facts: RetentionFacts{HasNodes: true}, size: 10 * gb},
		"only --days is set":   {RetentionFacts{Days: 30, Changed: after}, 100 * gb, StateAtRisk, "--in-backups 2GB"},
		"limited just now":     {facts: RetentionFacts{BackupLimit: 2 * gb, Changed: after}, size: 100 * gb},
		"the limit is ignored": {RetentionFacts{BackupLimit: 2 * gb, Changed: before}, 100 * gb, StateUnknown, ""},
		"accepted":             {RetentionFacts{BackupLimit: 500 * gb, Changed: after}, 100 * gb, StateUnknown, ""},
		"forged":               {RetentionFacts{Ignored: "bad signature"}, gb, StateAtRisk, "trail retention"},
	} {
		t.Run(name, func(t *testing.T) {
			var state, command string
			for _, check := range ExamineRetention(c.facts, &LastFile{Time: made, File: StoredFile{Size: c.size}}) {
				state += check.State
				for _, step := range check.Repair {
					command += step.Command
				}
			}

			if state != c.state || !strings.HasSuffix(command, c.command) {
				t.Errorf("got %q with %q, want %q with %q", state, command, c.state, c.command)
			}
		})
	}
}

func TestStopGrowth(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2027, 1, 4, 3, 0, 0, 0, time.UTC)

	for name, c := range map[string]struct {
		facts RetentionFacts
		age   time.Duration
		flags string
	}{
		"growing":           {RetentionFacts{}, 12*day + time.Hour, "--days 12 --in-backups 2GB"},
		"young":             {RetentionFacts{BackupLimit: 1}, day / 2, "--days 2"},
		"limit not reached": {RetentionFacts{Days: 30, BackupLimit: 1}, 12 * day, "--days 12"},
		"limit reached":     {RetentionFacts{Days: 12}, 12*day + time.Hour, ""},
		"full grown":        {RetentionFacts{}, 90 * day, ""},
	} {
		c.facts.Now, c.facts.Oldest = now, now.Add(-c.age)

		_, flags, _ := strings.Cut(c.facts.StopGrowth(), "retention ")
		if flags != c.flags {
			t.Errorf("%s: got %q, want %q", name, flags, c.flags)
		}
	}
}
