package setup

import (
	"slices"
	"testing"

	"keyward/internal/base/settings"
)

func TestChangedSettings(t *testing.T) {
	before, after := make(settings.Set), make(settings.Set)
	add := func(name string, from, to []string, properties ...settings.Property) {
		flag := settings.Flag{Name: name, Properties: properties}
		before[name] = settings.Setting{Flag: flag, Values: from}
		after[name] = settings.Setting{Flag: flag, Values: to}
	}
	add("database", []string{"old password"}, []string{"new password"},
		settings.Permanent, settings.Storage)
	add("listen", []string{":4766"}, []string{":4766"})
	add("region", nil, []string{"eu-west-1"}, settings.Permanent)
	add("tls-name", []string{"a"}, []string{"a", "b"})
	add("trail-days", []string{"30"}, nil)

	got := changedSettings(before, after, func(s settings.Setting) []string {
		if s.Name == "database" {
			return []string{"(hidden)"}
		}
		return s.Values
	})

	want := []settingChange{
		{"database", "(changed)"},
		{"tls-name", "a → a b"},
		{"trail-days", "30 → (empty)"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
