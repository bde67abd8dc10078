package doctor_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"keyward/internal/command"
	"keyward/internal/command/cli"
	"keyward/internal/command/commandtest"
)

var keyward = commandtest.Runner(command.Run)

const overloadResponse = `{"Overloads": [{"Node": "node-b", "Calls": 900, "Throttled": 400,
	"BusiestAccount": {"Account": "111122223333", "Calls": 895, "Throttled": 400}, "Callers": [
	{"PrincipalArn": "arn:aws:iam::111122223333:role/batch", "Calls": 890, "Throttled": 400}]}]}`

// useOverloadedEndpoint simulates a server whose audit log searches hang, and which throttles the
// first requests for key stores. It returns the number of searches.
func useOverloadedEndpoint(t *testing.T, throttled int64) *atomic.Int64 {
	t.Helper()
	var searches, listings atomic.Int64

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)

		switch path.Ext(r.Header.Get("X-Amz-Target")) {
		case ".GetOverload":
			_, _ = io.WriteString(w, overloadResponse)
		case ".LookupEvents", ".GetActivity", ".GetHistory", ".FindEvents":
			searches.Add(1)
			<-r.Context().Done()
		case ".DescribeCustomKeyStores":
			if listings.Add(1) <= throttled {
				http.Error(w, `{"__type": "ThrottlingException"}`, http.StatusBadRequest)
				return
			}
			fallthrough
		default:
			_, _ = io.WriteString(w, "{}")
		}
	}))
	t.Cleanup(server.Close)

	commandtest.UseStoppedEndpoint(t)
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	t.Setenv("AWS_MAX_ATTEMPTS", "")
	return &searches
}

func wantPhrases(t *testing.T, output string, phrases ...string) {
	t.Helper()
	unwrapped := strings.Join(strings.Fields(output), " ")
	for _, phrase := range phrases {
		if !strings.Contains(unwrapped, phrase) {
			t.Errorf("%q is missing from:\n%s", phrase, output)
		}
	}
}

func TestDoctorReportsOverloadWithoutTheAuditLog(t *testing.T) {
	searches := useOverloadedEndpoint(t, 4)

	stdout, _, status := keyward(t, "doctor")

	if status != cli.StatusAtRisk || searches.Load() > 1 {
		t.Errorf("exit status %d after %d audit log searches", status, searches.Load())
	}
	wantPhrases(t, stdout, "node-b", "role/batch (890 requests, 400 throttled)", "sizing.md",
		"account is 111122223333 (895 requests", "audit log searches are taking too long")
}

func TestThrottledDoctorStillReportsOverload(t *testing.T) {
	useOverloadedEndpoint(t, 1000)

	stdout, stderr, status := keyward(t, "doctor --json")

	if status != cli.StatusUnexamined {
		t.Errorf("exit status %d", status)
	}
	wantPhrases(t, stdout, `"name": "overload"`, `"busiestAccount": "111122223333"`)
	wantPhrases(t, stderr, "ThrottlingException", "role/batch")
}
