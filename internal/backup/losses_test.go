package backup

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"keyward/internal/storage/bucket"
)

// The simulation covers what keyward itself removes. These histories would take days.
func TestFindLost(t *testing.T) {
	const day = 24 * 60
	at := func(minute int) time.Time { return time.Unix(int64(minute)*60, 0).UTC() }

	// A file is deleted at the minute ended, unless that is 0.
	file := func(name string, written, ended int) storedVersion {
		v := bucket.Version{Name: name, ETag: name, Written: at(written), Ended: at(ended), Current: ended == 0}
		return storedVersion{v, "s3://b/" + name}
	}
	full := func(series string, written, ended int) storedVersion {
		return file(seriesPrefix(series)+at(written).Format(nameLayout), written, ended)
	}
	continuous := func(written, ended int) storedVersion {
		return file(fmt.Sprintf("keyward-a-%s-RUN-%d.kwb", at(written).Format(timeLayout), written), written, ended)
	}
	overwrite := func(v storedVersion, etag string) []storedVersion {
		next := file(v.Name, int(v.Ended.Unix()/60), 0)
		next.ETag += etag
		v.Next = &next.Version
		return []storedVersion{v, next}
	}

	for name, c := range map[string]struct {
		versions []storedVersion
		want     []int // when the lost files were written
	}{
		"--keep 1":            {[]storedVersion{full("a", 1, 2), full("a", 2, 0)}, nil},
		"newest deleted":      {[]storedVersion{full("a", 1, 0), full("a", 2, 3)}, []int{2}},
		"deleted then forged": {[]storedVersion{full("a", 1, 9*day), full("a", 9*day+1, 0)}, []int{1}},
		"forged then deleted": {[]storedVersion{continuous(1, 9*day), full("a", 9*day-1, 0)}, []int{1}},
		"another series":      {[]storedVersion{full("a", 1, 200), full("b", 2, 0)}, []int{1}},
		"old series expired":  {[]storedVersion{full("a", 1, 30*day), full("b", 2, 0)}, nil},
		"quiet month":         {[]storedVersion{continuous(1, 30*day), full("a", day, 0)}, nil},
		"all deleted": {
			[]storedVersion{continuous(1, 9), continuous(2, 9), continuous(3, 9), continuous(4, 9)},
			[]int{4, 3, 2},
		},
		"wiped": {
			[]storedVersion{full("a", 1, 5), full("a", 2, 5), full("a", 3, 5), full("a", 4, 0)},
			[]int{3},
		},
		"--keep 1 after manual backups": {
			[]storedVersion{full("a", 1, 2), full("a", 2, 5), full("a", 3, 5), full("a", 4, 5), full("a", 5, 0)},
			nil,
		},
		"overwritten":         {append(overwrite(full("a", 1, 5), "other"), full("a", 6, 0)), []int{1}},
		"copied in place":     {overwrite(full("a", 1, day), ""), nil},
		"retried with KMS":    {overwrite(full("a", 1, 1), "other"), nil},
		"fixed name":          {overwrite(file("nightly.kwb", 1, day), "other"), nil},
		"fixed name, deleted": {[]storedVersion{file("nightly.kwb", 1, 2)}, []int{1}},
		"put back":            {[]storedVersion{full("a", 1, 2), file(full("a", 1, 2).Name, 3, 0)}, nil},
	} {
		var got []int
		for _, lost := range findLost(c.versions) {
			got = append(got, int(lost.Written.Unix()/60))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: lost %v, want %v", name, got, c.want)
		}
	}
}
