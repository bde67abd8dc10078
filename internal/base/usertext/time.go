package usertext

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// timestamp matches a date, a time with optional seconds, and what follows them. systemd prints the
// weekday first.
var timestamp = regexp.MustCompile(`^(?:[A-Z]{3} )?(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(?:[.,]\d+)?)? ?(.*)$`)

// Time reads RFC 3339 and its usual variants, such as 2026-01-02 15:04 UTC. It requires a time zone,
// because a wrong guess would be off by hours without any sign of it.
func Time(text string) (time.Time, error) {
	value, err := Value(text)
	if err != nil {
		return time.Time{}, err
	}

	if t, err := time.Parse("20060102T150405Z", value); err == nil && !t.IsZero() {
		return t, nil
	}

	if m := timestamp.FindStringSubmatch(strings.ToUpper(value)); m != nil {
		if m[4] == "" {
			return time.Time{}, fmt.Errorf("%q has no time zone: add Z for UTC, or an offset such as +01:00", value)
		}
		if m[3] == "" {
			m[3] = ":00"
		}

		for _, zone := range []string{"Z07:00", "Z0700", "Z07", "UTC", "GMT"} {
			t, err := time.Parse(time.DateTime+zone, m[1]+" "+m[2]+m[3]+m[4])
			if err == nil && !t.IsZero() {
				return t, nil
			}
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time like 2026-01-02T15:04:05Z", value)
}
