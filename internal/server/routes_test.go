package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"keyward/internal/keywardtest/must"
)

// TestOnlyOurOwnPathsAreRedirected checks that unknown paths get AWS's errors, not redirects to a cleaned path.
func TestOnlyOurOwnPathsAreRedirected(t *testing.T) {
	i, err := open(t.Context(), testConfig(t))
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := i.close(); err != nil {
			t.Error(err)
		}
	}()
	routes := i.routes()
	for _, c := range []struct {
		request, location, says string
		status                  int
	}{
		{"POST /", "", "MissingAuthenticationTokenException", 400},
		{"POST //", "", "UnknownOperationException", 400},
		{"POST /./", "", "UnknownOperationException", 400},
		{"POST /a/../", "", "UnknownOperationException", 400},
		{"POST /healthz", "", "UnknownOperationException", 400},
		{"POST //healthz", "", "UnknownOperationException", 400},
		{"GET /healthz", "", "ok", 200},
		{"GET /readyz", "", "ok", 200},
		{"GET /readyz/hsms", "", "ok", 200},
		{"GET /metrics", "", "# HELP", 200},
		{"GET /console", "/console/", "", 307},
		{"GET /console/", "", "<html", 200},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		r := httptest.NewRequest(method, "http://localhost"+path, strings.NewReader("{}"))
		r.Header = http.Header{"X-Amz-Target": {"TrentService.ListKeys"}, "Content-Type": {"application/x-amz-json-1.1"}}
		w := httptest.NewRecorder()
		routes.ServeHTTP(w, r)
		if got := w.Header().Get("Location"); w.Code != c.status || got != c.location || !strings.Contains(w.Body.String(), c.says) {
			t.Errorf("%s: %d %q\n%.200s", c.request, w.Code, got, w.Body)
		}
	}
}

func TestChecksTakeTurns(t *testing.T) {
	gaveUp, cancel := context.WithCancel(t.Context())
	cancel()
	var check func(context.Context) string
	check = inTurn(func(ctx context.Context) string {
		if ctx == gaveUp {
			return "two checks run at once"
		}
		return check(gaveUp)
	})
	for range 2 {
		if got := check(t.Context()); got != "other checks are in progress" {
			t.Error(got)
		}
	}
}

// TestForeignHostNames checks that a website cannot read the console or the metrics by pointing its own name to this machine.
func TestForeignHostNames(t *testing.T) {
	config := testConfig(t)
	config.ConsoleHost = "https://keys.example.com:8443/console/"
	i, err := open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := i.close(); err != nil {
			t.Error(err)
		}
	}()
	routes := i.routes()
	status := func(host, path string) int {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		r.Host = host
		w := httptest.NewRecorder()
		routes.ServeHTTP(w, r)
		return w.Code
	}
	for host, want := range map[string]int{
		"localhost": 200, "LOCALHOST:4766": 200, "127.0.0.1:4766": 200, "127.1.2.3": 200, "[::1]:4766": 200, "keys.example.com": 200,
		"Keys.Example.com:443": 200, "evil.example": 421, "evil.example:4766": 421, "localhost.evil.example": 421, "127.0.0.1.evil.example": 421,
		"192.0.2.1:4766": 421, "": 421, ":4766": 421, "[::1": 421,
	} {
		for _, path := range []string{"/metrics", "/console/"} {
			if got := status(host, path); got != want {
				t.Errorf("%s of host %q: status %d, want %d", path, host, got, want)
			}
		}
	}
	for _, path := range []string{"/healthz", "/readyz"} {
		if got := status("probe.example", path); got != http.StatusOK {
			t.Errorf("%s for a probe: status %d", path, got)
		}
	}
	i.secure = true
	if got := status("keys.example.net", "/metrics"); got != http.StatusOK {
		t.Errorf("over HTTPS: status %d", got)
	}
}

// TestDamagedRecordFiresMetricsMissing damages a record that only the metrics of backups need. The alert must not overlook it.
func TestDamagedRecordFiresMetricsMissing(t *testing.T) {
	config := testConfig(t)
	i, err := open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := i.close(); err != nil {
			t.Error(err)
		}
	}()
	fires := func() bool {
		w := httptest.NewRecorder()
		i.routes().ServeHTTP(w, httptest.NewRequest("GET", "http://localhost/metrics", nil))
		return strings.Contains(w.Body.String(), "\nkeyward_closed ") && !strings.Contains(w.Body.String(), "\nkeyward_keys ")
	}
	if fires() {
		t.Error("the alert fires for a healthy installation")
	}
	must.Do(t, i.data.DB.PutSetting(t.Context(), "last backup", []byte("damaged")))
	if !fires() {
		t.Error("the alerts about backups are silent, and MetricsMissing is too")
	}
}
