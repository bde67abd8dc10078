package cloudtrail_test

import (
	"slices"
	"testing"
)

func TestEditedRowsDoNotShortenRetention(t *testing.T) {
	for name, edit := range map[string]string{
		"dates": `UPDATE trail_file SET end_ms = end_ms - seq * 86400000`,
		"invented days": `INSERT INTO trail_file
			SELECT seq + 1000, account, region, kind, replace(path, '_2026', '_' || (1990 + seq)), start_ms,
				end_ms - seq * 864000000, 999, written, hash, file_hash, oldest_ms, newest_ms, signature
			FROM trail_file WHERE kind = 'log'`,
		"order": `UPDATE trail_file SET seq = 1000 - seq WHERE kind = 'log'`,
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorldOf(t, 1)
			w.busyDays(2)
			expired := w.files()
			w.busyDays(2)
			recent := slices.DeleteFunc(w.files(), func(path string) bool { return slices.Contains(expired, path) })

			w.count(edit + ` RETURNING 1`)
			w.removeOld()

			left := w.files()
			for _, path := range recent {
				if !slices.Contains(left, path) {
					t.Errorf("%s was removed within its retention period", path)
				}
			}
		})
	}
}
