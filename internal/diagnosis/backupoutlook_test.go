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
		"nightly":         {nightly(five, 8, 12), day(1), []string{date(day(10)), "3 more backups", date(day(15))}},
		"after an outage": {append(nightly(five, 1, 1), nightly(five, 9, 12)...), day(1), []string{date(day(15))}},
		"last day":        {nightly(five, 10, 14), day(1), []string{"about " + date(day(15))}},
		"removed":         {nightly(five, 11, 15), day(1), []string{"no record"}},
		"too young":       {nightly(five, 8, 12), lost.Add(-time.Minute), []string{"no record"}},
		"continuous":      {append(nightly(five, 8, 12), continuous), lost.Add(-time.Minute), []string{"continuous", date(day(15))}},
		"continuous gone": {append(nightly(five, 11, 15), continuous), day(1), []string{"no record"}},
		"without --keep":  {nightly(new(int64(0)), 9, 12), day(1), []string{"until somebody removes"}},
		"earlier release": {nightly(nil, 9, 12), day(1), []string{"may remove"}},
		"never backed up": {nil, day(1), []string{"no record"}},
	} {
		got, _ := backupOutlook(Fact[[]BackupFile]{Value: c.files, Source: "test"}, c.created, lost)
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: %q lacks %q", name, got, want)
			}
		}
	}
}

func TestReturnStepFindsTheBackups(t *testing.T) {
	t.Parallel()
	nightly := BackupFile{Place: "/nightly", Keep: new(int64(14))}
	once := BackupFile{Place: "/usb/once.kwb"}
	bucket := BackupFile{Place: "s3://bucket/keyward", Keep: new(int64(14)), S3Config: "/etc/s3.env"}
	continuous := BackupFile{Place: "s3://bucket/keyward/continuous", Removed: true}

	for _, c := range []struct {
		files                  []BackupFile
		holder, current, flags string
	}{
		{nil, "", "", ""},
		{[]BackupFile{{}, once}, "/usb", "/usb", ""},
		{[]BackupFile{nightly, {Place: "/usb"}, once}, "/nightly", "/nightly", ""},
		{[]BackupFile{once, nightly}, "/usb", "/nightly", " --file /usb"},
		{[]BackupFile{nightly, bucket}, "", bucket.Place, " --s3-config /etc/s3.env"},
		{[]BackupFile{bucket, nightly}, bucket.Place, "/nightly", " --file s3://bucket/keyward --s3-config /etc/s3.env"},
		{[]BackupFile{once, continuous}, "", bucket.Place, " --s3-config FILE"},
	} {
		if got := CurrentDestination(c.files); got != c.current {
			t.Errorf("%v: the destination is %q, want %q", c.files, got, c.current)
		}

		report := Report{Clients: &Clients{Repair: []Step{returnStep("", "KEY", c.files, c.holder)}}}
		report.CompleteSealCommands(nil, func(command string, flags []string) string {
			return strings.Join(append([]string{command}, flags...), " ")
		})
		if got := report.Clients.Repair[0].Command; got != "keyward admin restore-keys --missing --key KEY"+c.flags {
			t.Errorf("%v: the command is %q, want the flags %q", c.files, got, c.flags)
		}
	}
}
