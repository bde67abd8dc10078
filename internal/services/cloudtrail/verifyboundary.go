package cloudtrail

import (
	"context"
	"errors"
	"slices"
	"time"

	"keyward/internal/base/fault"
)

// eventSpan has the times of a log file's events.
type eventSpan struct {
	oldest, newest time.Time
	digest         string // the path of the digest that signs them, or ""
}

func (v *verifier) noteSpan(l logFile, digest string) {
	oldest, oldestErr := time.Parse(time.RFC3339, l.OldestEventTime)
	newest, newestErr := time.Parse(time.RFC3339, l.NewestEventTime)

	if v.spans != nil && oldestErr == nil && newestErr == nil {
		v.spans[l.Object] = eventSpan{oldest, newest, digest}
	}
}

// spanOf prefers the signed times. An attacker who deletes events would backdate their file's row.
func (v *verifier) spanOf(f *File) eventSpan {
	if span, ok := v.spans[f.Path]; ok {
		return span
	}
	return eventSpan{oldest: f.Oldest, newest: f.Newest}
}

func (v *verifier) readBoundary(ctx context.Context) (err error) {
	v.expired, err = readExpiries(ctx, v.Store, v.Keys)
	if errors.Is(err, errBadSignature) {
		v.addFinding("", "forged or corrupted: the setting %q has no valid signature; "+
			"keyward admin records check prints the repair", boundarySetting)
		return nil
	}
	return fault.UnlessNoProof(err)
}

// forgiveExpired drops the findings about events that have left the database. Their files must
// still be intact.
func (v *verifier) forgiveExpired() {
	v.report.ExpiredBefore = v.expired.boundary()

	digests := map[int64]*File{}
	for _, f := range v.known {
		if f.Kind == Digest {
			digests[f.Seq] = f
		}
	}

	v.report.Findings = slices.DeleteFunc(v.report.Findings, func(f Finding) bool {
		return f.What == otherEvents && v.hasExpired(v.known[f.Path], digests)
	})
}

// hasExpired prefers the signed facts about a log file to those in the database.
func (v *verifier) hasExpired(f *File, digests map[int64]*File) bool {
	span := v.spanOf(f)

	digest := digests[f.Digest]
	if _, scope, end, signed := readPath(span.digest); signed {
		digest = &File{Scope: scope, End: end}
	}
	return v.expired.cover(&File{Kind: Log, Path: f.Path, Newest: span.newest}, digest)
}
