package apitest

import (
	"io"
	"net/http"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// Scrape returns the text of /metrics.
func Scrape(t *testing.T, i *keywardtest.Installation) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, i.Endpoint+"/metrics", nil)
	must.Do(t, err)
	response, err := http.DefaultClient.Do(request)
	must.Do(t, err)
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %v", response.Status, err)
	}
	return string(text)
}
