package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest/must"
)

// TestFailingChecksDoNotFillTheLog repeats requests that need no credentials, and that log why they fail.
func TestFailingChecksDoNotFillTheLog(t *testing.T) {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }() // it was read before
	config := testConfig(t)
	config.Common = testCommon(log)
	i, err := open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := i.close(); err != nil {
			t.Error(err)
		}
	}()
	must.Do(t, i.data.DB.PutSetting(t.Context(), "last backup", []byte("damaged"))) // fails each scrape
	hungUp, cancel := context.WithCancel(t.Context())
	cancel() // fails each readiness check, although the database is healthy
	routes := i.routes()
	for path, line := range map[string]string{"/readyz": "readiness check failed", "/metrics": "computing metrics failed"} {
		began := time.Now()
		for range 100 {
			routes.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(hungUp, http.MethodGet, "http://localhost"+path, nil))
		}
		allowed := int(10 * (1 + time.Since(began).Seconds()))
		text, err := os.ReadFile(log.Name())
		if n := strings.Count(string(text), line); err != nil || n == 0 || n > allowed {
			t.Errorf("%s: the log has %q %d times, want 1 to %d; error: %v", path, line, n, allowed, err)
		}
	}
}
