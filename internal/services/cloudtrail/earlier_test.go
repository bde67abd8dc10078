package cloudtrail_test

import (
	"bytes"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/google/go-cmp/cmp"

	"keyward/internal/base/arn"
	"keyward/internal/storage/journal"
)

// TestEventsOfEarlierBuilds opens an installation in which events wait in the form of earlier builds: one in the database, and the others
// in the journal. The records must equal the records that earlier builds wrote.
func TestEventsOfEarlierBuilds(t *testing.T) {
	w := newWorld(t)
	waiting, err := os.ReadFile("testdata/earlier-events.txt")
	if err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile("testdata/earlier-records.txt")
	if err != nil {
		t.Fatal(err)
	}
	change, calls, _ := bytes.Cut(waiting, []byte{'\n'})
	w.insert(string(change))
	files, err := journal.Open(filepath.Join(w.dir, "events"), 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(files.Append([]byte("[]\n"), calls), files.Close()); err != nil {
		t.Fatal(err)
	}
	w.open()
	later := w.keep("Encrypt", nil)
	var got []string
	for _, account := range []string{home.Account, "444455556666"} {
		found, err := w.callIn(arn.Scope{Account: account, Region: home.Region}, "LookupEvents", &cloudtrail.LookupEventsInput{})
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range found.(*cloudtrail.LookupEventsOutput).Events {
			if *e.EventId != later.ID {
				got = append(got, *e.CloudTrailEvent)
			}
		}
	}
	all := strings.Split(strings.TrimSpace(string(want)), "\n")
	slices.Sort(all)
	slices.Sort(got)
	if diff := cmp.Diff(all, got); diff != "" {
		t.Error(diff)
	}
}

// TestUnknownEventsStay stores events as a later release might, whose nodes use the same database. They must not be removed.
func TestUnknownEventsStay(t *testing.T) {
	for _, line := range []string{`{"eventID":"e","eventTime":"2026-03-04T05:06:06Z","later":1}`, "later {}", "1 later"} {
		w := newWorld(t)
		w.insert(line)
		if err := w.CatchUp(t.Context()); err == nil || w.count(`SELECT count(*) FROM audit_batch`) != 1 {
			t.Errorf("%s is gone, or no error was returned: %v", line, err)
		}
	}
}

// insert stores the event of a change as another version would.
func (w *world) insert(line string) {
	w.Helper()
	db, err := sql.Open("sqlite", "file:"+filepath.Join(w.dir, "keyward.db"))
	if err != nil {
		w.Fatal(err)
	}
	_, err = db.Exec(`INSERT INTO audit_batch (events, after) VALUES (?, 0)`, []byte(line+"\n"))
	if err := errors.Join(err, db.Close()); err != nil {
		w.Fatal(err)
	}
}
