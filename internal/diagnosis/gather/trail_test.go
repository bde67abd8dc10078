package gather

import (
	"testing"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/diagnosis"
)

// If the update appeared to precede the failed connection, the doctor would take a finished
// password reset for an interrupted one, and repeat it.
func TestEventsWithinOneSecondAreOrdered(t *testing.T) {
	second := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	event := func(name string, offset time.Duration) record {
		return record{
			Event: diagnosis.Event{Name: name, Time: second},
			id:    audit.NewID(second.Add(offset), "00000000-0000-4000-8000-000000000000"),
		}
	}
	events := []record{
		event("ConnectCustomKeyStore", 100*time.Millisecond),
		event("UpdateCustomKeyStore", 900*time.Millisecond),
	}

	sortEvents(events)

	if events[0].Name != "UpdateCustomKeyStore" {
		t.Errorf("the newest event is %s, want UpdateCustomKeyStore", events[0].Name)
	}
}
