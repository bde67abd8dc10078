package repair

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"keyward/internal/diagnosis"
)

func TestSuccessRequiresATestRequest(t *testing.T) {
	type use = diagnosis.Fact[*diagnosis.Failure]
	worked := use{Source: "kms:GenerateRandom"}
	broken := use{Source: "kms:GenerateRandom", Value: &diagnosis.Failure{Code: "KMSInternalException"}}

	const (
		passed = `{}`
		failed = `{"Failure": {"Code": "KMSInternalException", "Message": "no HSM responds"}}`
		denied = `{"__type": "AccessDeniedException"}`
	)

	for _, test := range []struct {
		name         string
		disconnected bool
		use          use    // the result of the operator's own request
		response     string // to TestKeyStore
		succeeds     bool
	}{
		{name: "both requests succeed", use: worked, response: passed, succeeds: true},
		{name: "only the server can test", response: passed, succeeds: true},
		{name: "only the operator can test", use: worked, response: denied, succeeds: true},
		{name: "nobody can test", response: denied},
		{name: "the server's request fails", response: failed},
		{name: "the operator's request fails", use: broken, response: passed},
		{name: "disconnected", disconnected: true, use: worked, response: passed},
	} {
		t.Run(test.name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if test.response == denied {
					w.WriteHeader(http.StatusBadRequest)
				}
				_, _ = io.WriteString(w, test.response) // the client reports a failure
			}))
			defer server.Close()

			var s store
			s.Entry = entry{CloudHsmClusterId: new("cluster-1"), ConnectionState: connected}
			s.Use = test.use
			if test.disconnected {
				s.Entry.ConnectionState = disconnected
			}

			var result strings.Builder
			r := Runner{Progress: io.Discard, Result: &result}
			r.AWS.BaseEndpoint = &server.URL

			err := r.conclude(t.Context(), s)
			if (err == nil) != test.succeeds || (result.Len() > 0) != test.succeeds {
				t.Errorf("got %q, %v; want success=%t", &result, err, test.succeeds)
			}
		})
	}
}
