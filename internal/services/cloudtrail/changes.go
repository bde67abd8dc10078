package cloudtrail

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// Change is the record of a call that has changed something.
type Change struct {
	Time    time.Time
	Name    string
	Subject string // the ARN of a resource, or else the request or the details as JSON
}

// Changes is the result of ReadChanges.
type Changes struct {
	List       []Change  // the oldest first
	Newest     time.Time // of any event that was read; zero if there is none since the given time
	Unreadable []error   // one for each log file
}

// changeRecord has the members of a record that ReadChanges needs.
type changeRecord struct {
	Time      time.Time      `json:"eventTime"`
	Name      string         `json:"eventName"`
	ReadOnly  bool           `json:"readOnly"`
	ErrorCode string         `json:"errorCode"`
	Resources []resource     `json:"resources"`
	Request   jsontext.Value `json:"requestParameters"`
	Details   jsontext.Value `json:"serviceEventDetails"`
}

// ReadChanges returns the changes since a time from the log files of a trail. It needs no database, and verifies nothing.
func ReadChanges(ctx context.Context, dir string, since time.Time) (found Changes, err error) {
	files := verifier{Source: Source{Dir: dir}}
	err = fs.WalkDir(os.DirFS(dir), LogsDir, func(path string, _ fs.DirEntry, err error) error {
		// A file's name has the minute of its delivery.
		if kind, _, at, ok := readPath(path); err != nil || !ok || kind != Log || at.Add(time.Minute).Before(since) {
			return cmp.Or(err, ctx.Err())
		}
		_, err = files.readLog(path, func(record []byte) error {
			var r changeRecord
			err := json.Unmarshal(record, &r, jsontext.AllowDuplicateNames(true))
			if err == nil && !r.Time.Before(since) {
				found.add(r)
			}
			return err
		})
		if err != nil {
			found.Unreadable = append(found.Unreadable, fmt.Errorf("%s: %w", files.file(path), err))
		}
		return nil
	})
	slices.SortStableFunc(found.List, func(a, b Change) int { return a.Time.Compare(b.Time) })
	return found, err
}

func (c *Changes) add(r changeRecord) {
	if r.Time.After(c.Newest) {
		c.Newest = r.Time
	}
	if r.ReadOnly || r.ErrorCode != "" {
		return
	}
	change := Change{Time: r.Time, Name: r.Name}
	switch {
	case len(r.Resources) > 0:
		change.Subject = r.Resources[0].ARN
	case r.Request.Kind() == '{':
		change.Subject = string(r.Request)
	default:
		change.Subject = string(r.Details)
	}
	c.List = append(c.List, change)
}
