package installation

import (
	"slices"
	"testing"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/operator"
	"keyward/internal/storage/sqlstore"
)

func minute(n int64) time.Time { return time.Unix(60*n, 0) }

// materials has a key for each character.
func materials(names string) (all []sqlstore.KeyMaterial) {
	for _, name := range names {
		all = append(all, sqlstore.KeyMaterial{ID: sqlstore.Fingerprint(name), Key: sqlstore.Fingerprint(name)})
	}
	return all
}

func snapshotOf(names string, at int64) snapshot {
	return snapshot{Material: newMaterialSet(materials(names), nil), Time: minute(at)}
}

func TestWhatABackupSaves(t *testing.T) {
	for name, c := range map[string]struct {
		saved, backup, want      snapshot
		current                  string
		inHSMs, inClusterBackups string
	}{
		"a new key": {
			saved: snapshotOf("a", 1), backup: snapshotOf("b", 2), current: "ab", want: snapshotOf("ab", 2),
		},
		"a key from after its beginning": {
			saved: snapshotOf("a", 1), backup: snapshotOf("", 2), current: "ab", want: snapshotOf("a", 2),
		},
		"a deleted key is forgotten": {
			saved: snapshotOf("a", 1), backup: snapshotOf("b", 2), current: "b", want: snapshotOf("b", 2),
		},
		"a key in HSMs": {
			saved: snapshotOf("", 1), backup: snapshotOf("h", 2), current: "h", want: snapshotOf("h", 2),
			inHSMs: "h", inClusterBackups: "h",
		},
		"its cluster was down": {
			saved: snapshotOf("", 1), backup: snapshotOf("ah", 2), current: "ah", want: snapshotOf("a", 1),
			inHSMs: "h",
		},
		"another backup has overtaken it": {
			saved: snapshotOf("a", 3), backup: snapshotOf("a", 2), current: "a", want: snapshotOf("a", 3),
		},
		"the clock was ahead": {
			saved: snapshotOf("a", 99), backup: snapshotOf("", 2), current: "a", want: snapshotOf("a", 2),
		},
	} {
		missed := c.backup.missed(materials(c.inHSMs), materials(c.inClusterBackups))
		c.saved.add(c.backup, materials(c.current), missed, minute(10))

		if !slices.Equal(c.saved.Material, c.want.Material) || !c.saved.Time.Equal(c.want.Time) {
			t.Errorf("%s: saved is %+v, want %+v", name, c.saved, c.want)
		}
	}
}

func TestUnsavedKeys(t *testing.T) {
	saved := snapshotOf("a", 3)
	added := func(at int64, exact bool) []sqlstore.KeyMaterial {
		return []sqlstore.KeyMaterial{{ID: 1, Key: 'a', Added: minute(at), Exact: exact}}
	}

	for name, c := range map[string]struct {
		current     []sqlstore.KeyMaterial
		seen, since time.Time
		keys        int
	}{
		"all are saved":          {current: materials("a"), seen: minute(5)},
		"two new keys":           {current: materials("abc"), keys: 2, since: minute(10)},
		"two rotations of a key": {current: append(added(6, true), added(5, true)...), keys: 1, since: minute(5)},
		"no exact date":          {current: added(5, false), seen: minute(7), keys: 1, since: minute(7)},
		"the clock was ahead":    {current: added(5, false), seen: minute(99), keys: 1, since: minute(10)},
		"an old key returns":     {current: added(1, true), keys: 1, since: minute(10)},
		"seen before the backup": {current: added(1, true), seen: minute(2), keys: 1, since: minute(3)},
	} {
		if keys, since := saved.unsaved(c.current, c.seen, minute(10)); keys != c.keys || !since.Equal(c.since) {
			t.Errorf("%s: %d keys since %v", name, keys, since)
		}
	}
}

func TestWhichBackupIsTheNewest(t *testing.T) {
	const old, recent, other = 1, 2, 3

	// The recorded backup "first" has the version old, and began at minute 5.
	for name, c := range map[string]struct {
		saved, current sqlstore.Fingerprint
		begun, now     int64
		files          []string
		unsaved        bool
	}{
		"a change is saved":         {saved: recent, current: recent, begun: 6, now: 7, files: []string{"second"}},
		"another node, same state":  {saved: old, current: old, begun: 6, now: 7, files: []string{"first", "second"}},
		"a change during it":        {saved: recent, current: other, begun: 6, now: 7, files: []string{"second"}, unsaved: true},
		"it was overtaken":          {saved: recent, current: other, begun: 4, now: 7, files: []string{"first"}, unsaved: true},
		"its change was undone":     {saved: recent, current: old, begun: 6, now: 7, files: []string{"first"}},
		"the clock was ahead":       {saved: recent, current: other, begun: 1, now: 2, files: []string{"second"}, unsaved: true},
		"begun first, copied later": {saved: recent, current: recent, begun: 4, now: 7, files: []string{"second"}},
	} {
		n := NewestBackup{Version: version{Records: old}, Begun: minute(5), Files: []diagnosis.StoredFile{{Path: "first"}}}
		current := version{Records: c.current}
		n.compare(current, minute(c.now))

		backup := snapshot{Time: minute(c.begun), Version: version{Records: c.saved}}
		n.add(backup, diagnosis.StoredFile{Path: "second"}, current, minute(c.now))

		var files []string
		for _, file := range n.Files {
			files = append(files, file.Path)
		}
		if !slices.Equal(files, c.files) || n.ChangedSince.IsZero() == c.unsaved {
			t.Errorf("%s: the files are %v, with changes since %v", name, files, n.ChangedSince)
		}
	}
}

func TestOnlyTheJobsDestinationCounts(t *testing.T) {
	for name, c := range map[string]struct {
		job, file, machine string
		onNodes, want      bool
	}{
		"the same directory":    {job: "/backups", file: "/backups/a.kwb", machine: "renamed", want: true},
		"another directory":     {job: "/backups", file: "/other/a.kwb", machine: "node-1"},
		"a former destination":  {job: "/backups", file: "/former/a.kwb", machine: "node-1"},
		"the same node":         {job: "/backups", file: "/backups/a.kwb", machine: "node-1", onNodes: true, want: true},
		"another node's disk":   {job: "/backups", file: "/backups/a.kwb", machine: "node-2", onNodes: true},
		"another node's upload": {job: "s3://b", file: "s3://b/a.kwb", machine: "node-2", onNodes: true, want: true},
	} {
		runs := continuousRuns{Places: []operator.BackupFile{
			{Place: "/former/continuous", Machine: "node-1"},
			{Place: c.job + "/continuous", Machine: "node-1"},
		}}

		if got := runs.hasDestination(diagnosis.StoredFile{Path: c.file, Machine: c.machine}, c.onNodes); got != c.want {
			t.Errorf("%s: the backup counts: %t", name, got)
		}
	}
}
