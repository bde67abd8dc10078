package backup

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
)

func TestFindNewest(t *testing.T) {
	to := t.TempDir()
	file := func(dir, name, content string) diagnosis.StoredFile {
		path := filepath.Join(dir, name)
		if content != "" {
			must.Do(t, os.WriteFile(path, []byte(content), 0o600))
		}
		return diagnosis.StoredFile{Path: path, Size: int64(len("whole"))}
	}
	first, second := file(to, "first", "whole"), file(to, "second", "whole")
	missing, truncated := file(to, "missing", ""), file(to, "truncated", "who")
	elsewhere := file(t.TempDir(), "elsewhere", "whole")

	type files = []diagnosis.StoredFile
	for name, c := range map[string]struct {
		own, want diagnosis.StoredFile
		recorded  files // oldest first
	}{
		"the job's file":               {own: first, recorded: files{first}, want: first},
		"it is missing":                {own: missing, recorded: files{missing}},
		"it is truncated":              {own: truncated, recorded: files{truncated}},
		"another node has replaced it": {own: missing, recorded: files{missing, second}, want: second},
		"an older file does not count": {own: missing, recorded: files{first, missing}},
		"a newer file is truncated":    {own: first, recorded: files{first, truncated}},
		"a newer file is out of sight": {own: first, recorded: files{missing}, want: first},
		"another destination":          {own: missing, recorded: files{missing, elsewhere}},
	} {
		w := fileWatch{own: c.own}
		got, err := w.findNewest(t.Context(), nil, to, installation.NewestBackup{Files: c.recorded})
		if err != nil || got != c.want.Path {
			t.Errorf("%s: found %q, %v", name, got, err)
		}
	}
}

func TestNeedsReport(t *testing.T) {
	for name, c := range map[string]struct {
		found        findings
		knownMissing bool
		knownFull    string
		asked        int64
		delayChanged bool
		muted        bool
		want         bool
	}{
		"nothing new":          {found: findings{newest: "a"}},
		"the server has asked": {found: findings{newest: "a"}, asked: 1, want: true},
		"the delay is new":     {found: findings{newest: "a"}, delayChanged: true, want: true},

		"the file is lost":  {want: true},
		"it is still lost":  {knownMissing: true},
		"it has returned":   {found: findings{newest: "a"}, knownMissing: true, want: true},
		"it is superseded":  {found: findings{newest: "older"}, asked: 1},
		"nobody expects it": {muted: true},

		"the full backup is lost":    {found: findings{"a", new("full")}, want: true},
		"it is reported already":     {found: findings{"a", new("full")}, knownFull: "full"},
		"it is back":                 {found: findings{"a", new("")}, knownFull: "full", want: true},
		"this job cannot look there": {found: findings{"a", nil}, knownFull: "full"},
	} {
		var o observation
		o.Continuous = !c.muted
		o.MissingFull = c.knownFull
		o.newest = installation.NewestBackup{Files: []diagnosis.StoredFile{{Path: "a"}}, Asked: c.asked}
		if c.knownMissing {
			o.MissingSince = time.Unix(1, 0)
		}

		if got := o.needsReport(c.found, c.delayChanged); got != c.want {
			t.Errorf("%s: reports: %t", name, got)
		}
	}
}

func TestWhichFullBackupsAJobCanSee(t *testing.T) {
	here := must.Get(os.Hostname())

	for name, c := range map[string]struct {
		database, to, path, machine string
		want                        bool
	}{
		"one host":            {path: "/backups/a", machine: "renamed", want: true},
		"another directory":   {path: "/other/a"},
		"the same node":       {database: "postgres://", path: "/backups/a", machine: here, want: true},
		"another node's disk": {database: "postgres://", path: "/backups/a", machine: "other"},
		"another node's upload": {
			database: "postgres://", to: "s3://b", path: "s3://b/a", machine: "other", want: true,
		},
	} {
		job := Job{Installation: installation.Config{Database: c.database}}
		file := diagnosis.StoredFile{Path: c.path, Machine: c.machine}

		if got := job.canSee(cmp.Or(c.to, "/backups"), file); got != c.want {
			t.Errorf("%s: the job can see it: %t", name, got)
		}
	}
}
