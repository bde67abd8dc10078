package storagetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"keyward/internal/api/audit"
	"keyward/internal/storage/sqlstore"
)

// recorderTests test an audit.Recorder whose Record returns when the event is durable.
var recorderTests = []test[*sqlstore.DB]{
	{"events keep their order", recordedOrder},
	{"concurrent events are kept once", recordedConcurrently},
	{"events that cannot be encoded", unencodableEvents},
	{"callers that are gone", recordedWithoutCaller},
}

func plainEvent(id string) *audit.Event { return &audit.Event{ID: id, Name: "Test", Time: instant} }

func recordedOrder(t *testing.T, db *sqlstore.DB) {
	want := []string{"b", "a", "c"}
	for _, id := range want {
		event := plainEvent(id)
		if err := db.Record(t.Context(), event); err != nil || !event.Kept {
			t.Fatal(err, event.Kept)
		}
	}
	wantEqual(t, want, EventIDs(t, db))
}

func recordedConcurrently(t *testing.T, db *sqlstore.DB) {
	var want []string
	var running sync.WaitGroup
	for i := range 200 {
		id := fmt.Sprintf("%03d", i)
		want = append(want, id)
		running.Go(func() {
			wantError(t, "recording", db.Record(t.Context(), plainEvent(id)), nil)
		})
	}
	running.Wait()
	got := EventIDs(t, db)
	slices.Sort(got)
	wantEqual(t, want, got)
}

// unencodableEvents checks that an event that cannot be encoded does not affect others.
func unencodableEvents(t *testing.T, db *sqlstore.DB) {
	secret := plainEvent("secret")
	secret.Request.Add("plaintext", []byte("x"))
	if err := db.Record(t.Context(), secret); err == nil || secret.Kept {
		t.Errorf("an event with bytes: %v, kept %v", err, secret.Kept)
	}
	wantError(t, "recording", db.Record(t.Context(), plainEvent("next")), nil)
	wantEqual(t, []string{"next"}, EventIDs(t, db))
}

// recordedWithoutCaller records an event with an ended context. The event may be lost, but later ones must be stored.
func recordedWithoutCaller(t *testing.T, db *sqlstore.DB) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := db.Record(ended, plainEvent("gone")); err != nil && !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	wantError(t, "recording", db.Record(t.Context(), plainEvent("next")), nil)
	if got := EventIDs(t, db); len(got) == 0 || got[len(got)-1] != "next" {
		t.Errorf("kept %q", got)
	}
}
