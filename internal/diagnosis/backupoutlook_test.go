package diagnosis

import (
	"strings"
	"testing"
	"time"
)

func TestBackupOutlook(t *testing.T) {
	t.Parallel()
	day := func(n int) time.Time { return time.Date(2026, 1, n, 3, 0, 0, 0, time.UTC) }
	nightly := func(keep *int64, first, last int) (files []BackupFile) {
		for n := first; n <= last; n++ {
			files = append(files, BackupFile{Place: "/backups", Begun: day(n), Keep: keep})
		}
		return files
	}

	five := new(int64(5))
	continuous := BackupFile{Place: "/backups/continuous", Removed: true}
	lost := day(10).Add(time.Hour)

	for name, c := range map[string]struct {
		files   []BackupFile
		created time.Time
		want    []string
	}{
		"nightly":         {nightly(five, 8, 12), day(1), []string{date(day(10)), "until about " + date(day(15))}},
		"after an outage": {append(nightly(five, 1, 1), nightly(five, 9, 12)...), day(1), []string{date(day(15))}},
		"last day":        {nightly(five, 10, 14), day(1), []string{"until about " + date(day(15))}},
		"removed":         {nightly(five, 11, 15), day(1), []string{"no record"}},
		"too young":       {nightly(five, 8, 12), lost.Add(-time.Minute), []string{"no record"}},
		"continuous":      {append(nightly(five, 8, 12), continuous), lost.Add(-time.Minute), []string{"continuous", date(day(15))}},
		"continuous gone": {append(nightly(five, 11, 15), continuous), day(1), []string{"no record"}},
		"without --keep":  {nightly(new(int64(0)), 9, 12), day(1), []string{"until somebody removes"}},
		"earlier release": {nightly(nil, 9, 12), day(1), []string{"may remove"}},
		"never backed up": {nil, day(1), []string{"no record"}},
	} {
		got := backupOutlook(Fact[[]BackupFile]{Value: c.files, Source: "test"}, c.created, lost)
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: %q lacks %q", name, got, want)
			}
		}
	}
}
