//go:build long

package postgres

import (
	"strings"
	"testing"

	"keyward/internal/storage/postgrestest"
)

func TestRejectedParameterIsNamed(t *testing.T) {
	url := postgrestest.Database(t, "")
	_, query, _ := strings.Cut(url, "?")
	settings := strings.ReplaceAll(query, "&", " ")

	for _, test := range []struct {
		url, parameter string
		named          bool
	}{
		{url + "&colour=red", "colour", true},
		{strings.Replace(url, "//", "//postgres:hunter2@", 1) + "&colour=red", "colour", true},
		{url + "&colour=red&password=hunter2", "colour", true},
		{url + "&password=hunter2&colour=red", "colour", false},
		{settings + " password='hunter2' colour=red", "colour", true},
		{settings + " password=hunter2 keepalives_idle=5", "keepalives_idle", true},
		{settings + " password=hunter2 colour=red", "colour", false},
	} {
		_, err := Inspect(t.Context(), test.url)
		if err == nil {
			t.Fatalf("%s was accepted", test.url)
		}

		message := err.Error()
		if strings.Contains(message, test.parameter) != test.named || strings.Contains(message, "hunter2") {
			t.Errorf("%s: %s", test.url, message)
		}
	}
}
