package gather

import (
	"context"
	"path"
	"slices"
	"strings"

	"keyward/internal/diagnosis"
	"keyward/internal/services/kms/use"
)

// readReturn returns the value for FailingKey.Return.
func (s *search) readReturn(ctx context.Context, key string, changes []diagnosis.Event) *diagnosis.KeyReturn {
	returned := diagnosis.ReturnIn(changes, s.now)
	if returned == nil {
		return nil
	}

	failed, _, err := s.findEvents(ctx, eventFilter{OnlyRefused: true, OnlyCryptographic: true, EndTime: &returned.Time})
	if err != nil {
		s.skipped.add(diagnosis.LinkCalls, "which clients needed "+key+" while it was missing",
			missing("cloudtrail:LookupEvents", err).Why)
	}

	for _, r := range failed {
		hadNoKey := r.ErrorCode == "NotFoundException" && strings.Contains(r.ErrorMessage, key) ||
			r.Key == "" && r.keyIDHash == use.KeyIDHash(path.Base(key))
		if hadNoKey {
			returned.Waiting = append(returned.Waiting, r.Principal)
		}
	}
	return returned
}

// readUnusedReturns returns the value for Facts.UnusedReturns. newest are the Region's last changes.
func (s *search) readUnusedReturns(ctx context.Context, newest []record) (unused []string) {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()

	var keys []string
	for _, r := range newest {
		isReturn := r.Name == "RestoreKey" && s.now.Sub(r.Time) < diagnosis.RestoreWindow
		if isReturn && !slices.Contains(keys, r.Key) && len(keys) < failingKeys {
			keys = append(keys, r.Key)
		}
	}

	retirements := []string{"DisableKey", "ScheduleKeyDeletion"}
	for _, key := range keys {
		changes := s.readKeyChanges(ctx, key, slices.Concat(diagnosis.ReturnChanges, retirements)).Value
		returned := diagnosis.ReturnIn(changes, s.now)
		if returned == nil || slices.Contains(retirements, changes[0].Name) {
			continue
		}

		counts := s.countSince(ctx, key, returned.Time)
		if counts.Known() && !slices.ContainsFunc(counts.Value, func(n diagnosis.Count) bool { return n.Count > 0 }) {
			unused = append(unused, key)
		}
	}
	return unused
}

// isStillDenied reports whether a caller's last attempt to assume a role has failed.
func (g *gatherer) isStillDenied(ctx context.Context, denial diagnosis.Event) bool {
	events, _, _ := g.findEvents(ctx, similarCalls(denial, nil)) // without them, the denial is the last attempt

	at := slices.IndexFunc(events, func(r record) bool { return r.Principal == denial.Principal })
	return at < 0 || events[at].ErrorCode != ""
}
