package backup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
)

// failure ends the name of a file that has failed its verification.
const failure = ".20270108T120000Z" + failedSuffix

func newSeals(t *testing.T) *rootkey.Seals {
	t.Helper()
	dir := installation.Dir(t.TempDir())
	sealer := rootkey.KeyFile(dir.Path(installation.SealKeyFile))
	if _, err := rootkey.Create(dir.Path(installation.RootKeyFile), sealer); err != nil {
		t.Fatal(err)
	}
	content, err := rootkey.Read(dir.Path(installation.RootKeyFile))
	if err != nil {
		t.Fatal(err)
	}
	seals, err := rootkey.OpenSeals(content, sealer)
	if err != nil {
		t.Fatal(err)
	}
	return seals
}

// writeEmpty writes a backup with an empty database.
func writeEmpty(t *testing.T, path string, seals *rootkey.Seals, r record) {
	t.Helper()
	w := writer{origin: nodes{}, work: installation.Dir(t.TempDir()), Written: Written{record: r, Gaps: r.Gaps}}
	file, err := os.Create(path)
	if err == nil {
		err = errors.Join(os.WriteFile(w.copyPath(), nil, 0o600), os.WriteFile(w.work.Path(eventsFile), nil, 0o600),
			w.writeArchive(t.Context(), file, seals), file.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestKeepRemovesOnlyOwnFiles(t *testing.T) {
	dir, seals := t.TempDir(), newSeals(t)
	own := ownFiles{root: seals.Key(), ids: []string{"ahead", "renamed", "old gap", "old failure", "kept", "gap", "failure", "made", "later", "latest"}}
	name := func(year string) string { return "keyward-" + year + "0101T000000Z.kwb" }
	gaps := []Gap{{ClusterID: "cluster-abcdefghijk"}}
	files := []struct {
		what, name string
		seals      *rootkey.Seals
		record     record
		stays      bool
	}{
		{"an earlier release's file", name("2001"), seals, record{}, false},
		{"an earlier release's file with another name", "keyward-20010101T000000Z-saved.kwb", seals, record{}, true},
		{"an earlier release's file of another installation", name("2002"), newSeals(t), record{}, true},
		{"a copy's file", name("2003"), seals, record{ID: "unlisted", Name: name("2003")}, true},
		{"a renamed file", name("2004"), seals, record{ID: "renamed", Name: name("2005")}, true},
		{"the oldest file, whose name has a wrong date", name("2099"), seals, record{ID: "ahead", Name: name("2099")}, false},
		{"an old incomplete file", name("2010"), seals, record{ID: "old gap", Name: name("2010"), Gaps: gaps}, false},
		{"an old failed file", name("2006") + failure, seals, record{ID: "old failure", Name: name("2006")}, false},
		{"a later failed file", name("2007") + failure, seals, record{ID: "failure", Name: name("2007")}, true},
		{"a copy's failed file", name("2008") + failure, seals, record{ID: "unlisted", Name: name("2008")}, true},
		{"the previous complete file", name("2011"), seals, record{ID: "kept", Name: name("2011")}, true},
		{"a later incomplete file", name("2012"), seals, record{ID: "gap", Name: name("2012"), Gaps: gaps}, true},
		{"the new file", name("2000"), seals, record{ID: "made", Name: name("2000")}, true},
		{"a file that was begun after the new one", name("2013"), seals, record{ID: "later", Name: name("2013")}, true},
		{"the file that was begun last", name("2014"), seals, record{ID: "latest", Name: name("2014")}, true},
	}
	for _, f := range files {
		writeEmpty(t, filepath.Join(dir, f.name), f.seals, f.record)
	}
	w := writer{own: own, Request: Request{Keep: 2}, Written: Written{record: record{ID: "made", Name: name("2000")}}}
	if err := w.removeOutdated(t.Context(), dir, "keyward-"); err != nil {
		t.Fatal(err)
	}
	left, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if stays := slices.Contains(left, filepath.Join(dir, f.name)); stays != f.stays {
			t.Errorf("%s stays: %t", f.what, stays)
		}
	}
}
