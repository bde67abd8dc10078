package gather

import (
	"context"
	"time"
)

// readClock returns the time of the services, with which the diagnosis compares their dates. The clock of this machine may be wrong, and
// that of an installation for rehearsals may be ahead. It must run after the key stores and the events were read.
func (g *gatherer) readClock(ctx context.Context) time.Time {
	if !g.Now.IsZero() {
		return g.Now
	}
	clock := callKeyward[struct{ Time time.Time }](ctx, g, "GetClock", &struct{}{})
	if clock.Known() {
		return clock.Value.Time
	}
	now := time.Now().Add(g.skew)
	if events := g.events.Value; len(events) > 0 && events[0].Time.After(now) {
		return events[0].Time
	}
	return now
}
