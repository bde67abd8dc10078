package terminal

import (
	"time"

	"github.com/dustin/go-humanize"
)

// Thousands writes a number like 1,204.
func Thousands(n int) string { return humanize.Comma(int64(n)) }

// Minute writes a time like 2026-01-02 15:04 UTC.
func Minute(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }
