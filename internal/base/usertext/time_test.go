package usertext_test

import (
	"testing"
	"time"

	"keyward/internal/base/usertext"
)

func TestTime(t *testing.T) {
	want := time.Date(2026, 1, 2, 15, 4, 0, 0, time.UTC)
	for _, text := range []string{
		"2026-01-02T15:04:00Z", "2026-01-02 15:04 UTC", " 2026-01-02t15:04z", "2026-01-02T15:04:00.000Z",
		"2026-01-02T16:04:00,000000000+01:00", "2026-01-02 10:04:00 -0500", "2026-01-02 16:04:00+01",
		"20260102T150400Z", "Fri 2026-01-02 15:04:00 GMT",
	} {
		if got, err := usertext.Time(text); err != nil || !got.Equal(want) {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}

	for _, text := range []string{
		"", "yesterday", "2026-01-02", "2026-01-02 15:04", "2026-01-02 15:04 CET", "2026-02-30T15:04Z",
		"0001-01-01T00:00:00Z",
	} {
		if got, err := usertext.Time(text); err == nil {
			t.Errorf("%q: got %v", text, got)
		}
	}
}
