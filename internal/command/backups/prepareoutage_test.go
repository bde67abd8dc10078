package backups

import (
	"errors"
	"fmt"
	"testing"

	"keyward/internal/storage/bucket"
	"keyward/internal/storage/postgres"
)

func TestDatabaseError(t *testing.T) {
	outage := fmt.Errorf("%w: connection refused", postgres.ErrUnavailable)
	mistake := errors.New("incorrect password")

	for name, test := range map[string]struct {
		empty                   bool
		readErr, probeErr, want error
	}{
		"empty":                   {empty: true},
		"in use":                  {},
		"starting":                {readErr: errors.New("EOF"), probeErr: outage, want: outage},
		"empty, cannot commit":    {empty: true, probeErr: outage, want: outage},
		"in use, cannot commit":   {probeErr: outage},
		"incorrect password":      {readErr: mistake, probeErr: mistake, want: mistake},
		"only the probe rejected": {empty: true, probeErr: mistake},
	} {
		got := databaseError(test.empty, test.readErr, test.probeErr)
		if !errors.Is(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestIsOutage(t *testing.T) {
	for err, want := range map[error]bool{
		nil:                     false,
		postgres.ErrNotEmpty:    false,
		bucket.ErrNoConfig:      false,
		postgres.ErrUnavailable: true,
		bucket.ErrOutage:        true,
	} {
		if got := isOutage(err); got != want {
			t.Errorf("%v: got %t, want %t", err, got, want)
		}
	}
}
