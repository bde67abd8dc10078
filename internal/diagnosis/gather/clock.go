package gather

import (
	"context"
	"time"

	"keyward/internal/api/operatorclient"
)

// readClock returns the time of the services, with which the diagnosis compares their dates. The clock of this machine may be wrong, and
// that of an installation for rehearsals may be ahead. It must run after the key stores and the events were read.
func (g *gatherer) readClock(ctx context.Context) time.Time {
	if !g.Now.IsZero() {
		return g.Now
	}
	if g.AWS.BaseEndpoint != nil {
		clock := read(ctx, "keyward:GetClock", func(ctx context.Context) (out struct{ Time time.Time }, err error) {
			err = operatorclient.New(g.AWS).Call(ctx, "GetClock", &struct{}{}, &out)
			return out, err
		})
		if clock.Known() {
			return clock.Value.Time
		}
	}
	now := time.Now().Add(g.skew)
	if events := g.events.Value; len(events) > 0 && events[0].Time.After(now) {
		return events[0].Time
	}
	return now
}
