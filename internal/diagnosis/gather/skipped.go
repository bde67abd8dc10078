package gather

import (
	"slices"
	"strings"
	"sync"

	"keyward/internal/diagnosis"
)

// notSupported is the reason for skipping a check on AWS.
const notSupported = "the endpoint does not support this check"

// skipList collects the optional checks that could not be made. It is safe for concurrent use.
type skipList struct {
	mu      sync.Mutex
	entries []diagnosis.Unknown
}

func (l *skipList) add(link, what, reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.entries = append(l.entries, diagnosis.Skipped(link, what, reason))
}

// sorted returns each entry once.
func (l *skipList) sorted() []diagnosis.Unknown {
	l.mu.Lock()
	defer l.mu.Unlock()

	all := slices.Clone(l.entries)
	slices.SortFunc(all, func(a, b diagnosis.Unknown) int { return strings.Compare(a.Why, b.Why) })
	return slices.Compact(all)
}

// unsupported reports whether the endpoint lacks the operation that provides a fact.
func unsupported[T any](f diagnosis.Fact[T]) bool {
	return !f.Known() && (f.Missing == nil || f.Missing.Code == "UnknownOperationException")
}

// optional handles a fact that only some servers and callers can provide. If it is unknown, the check
// is listed as skipped. Throttling remains in the fact, because a retry can fix that. So does an
// unresponsive HSM, which is a finding.
func optional[T any](g *gatherer, link, what string, f diagnosis.Fact[T]) diagnosis.Fact[T] {
	switch {
	case f.Known():
		return f
	case unsupported(f):
		g.skipped.add(link, what, notSupported)
	default:
		g.skipped.add(link, what, f.Missing.Why)
	}

	if f.Missing != nil && !f.Missing.Throttled && !f.Missing.HsmUnresponsive() {
		f.Missing = nil
	}
	return f
}
