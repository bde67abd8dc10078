package storagetest

import (
	"testing"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/services/iamtoolbox"
)

func refusals(t *testing.T, s iamtoolbox.Store) {
	first := iamtoolbox.Refusal{ID: "1", Account: tenant, Time: instant, Explanation: []byte("{}")}
	second := first
	second.ID, second.Time = "2", instant.Add(time.Millisecond)
	for _, all := range [][]iamtoolbox.Refusal{{first}, {first, second}} { // as if the answer to the first commit was lost
		wantError(t, "adding refusals", s.AddRefusals(t.Context(), all), nil)
	}
	wantError(t, "deleting old refusals", s.PurgeRefusals(t.Context(), second.Time), nil)
	_, err := s.Refusal(t.Context(), first.ID)
	wantError(t, "an old refusal", err, fault.ErrNotFound)
	got, err := s.Refusal(t.Context(), second.ID)
	wantError(t, "a new refusal", err, nil)
	wantEqual(t, second, got)
}
