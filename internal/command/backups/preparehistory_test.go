package backups

import (
	"slices"
	"testing"
)

func TestHistoryDirectories(t *testing.T) {
	for name, test := range map[string]struct {
		destination, source string
		isNewest            bool
		want                []string
	}{
		"newest backup":        {"own", "own", true, []string{"own"}},
		"earlier backup":       {"own", "own", false, []string{"own"}},
		"newest of another":    {"own", "other", true, []string{"own"}},
		"replaced destination": {"new", "old", false, []string{"new", "old"}},
		"no destination":       {"", "other", false, []string{"other"}},
		"rehearsal":            {"", "other", true, nil},
	} {
		got := historyDirectories(test.destination, test.source, test.isNewest)
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
