package bucket

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"keyward/internal/keywardtest/must"
)

// redirected sends the requests for all hosts to one server.
type redirected struct{ *httptest.Server }

func (r redirected) Do(request *http.Request) (*http.Response, error) {
	request.Host = request.URL.Host
	request.URL.Scheme, request.URL.Host = "http", r.Listener.Addr().String()
	return r.Client().Do(request)
}

// connect returns a client that sends all requests to handler.
func connect(t *testing.T, endpoint, owner string, handler http.HandlerFunc) (*TrailClient, error) {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	parsed, err := ParseEndpoint(endpoint, "")
	if err != nil {
		return nil, err
	}
	return NewTrailClient(t.Context(), parsed, owner, aws.Config{
		Region: "eu-west-1", Credentials: credentials.NewStaticCredentialsProvider("a", "hunter2-secret", ""), HTTPClient: redirected{server},
		BaseEndpoint: aws.String("https://keyward.example.com"),
	}), nil
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

// TestTrailRetries checks which failures are repeated, and that each attempt has the body and its checksum.
func TestTrailRetries(t *testing.T) {
	for _, c := range []struct {
		code, want              string
		status, failures, calls int
	}{
		{code: "SlowDown", status: 503, failures: 4, calls: 5},
		{code: "RequestTimeout", status: 400, failures: 1, calls: 2},
		{code: "no answer", failures: 1, calls: 2},
		{code: "InternalError", status: 500, failures: 9, calls: 5, want: ErrOutage.Error() + ": bucket logs: 500 Internal Server Error InternalError (attempt 5)"},
		{code: "AccessDenied", status: 403, failures: 9, calls: 1, want: "bucket logs: 403 Forbidden AccessDenied"},
	} {
		var calls atomic.Int32
		client, err := connect(t, "https://s3.example.com", "", func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if sum := r.Header.Get("Content-MD5"); err != nil || string(body) != "abc" || sum != "kAFQmDzST7DWlj99KOF/cg==" { // RFC 1321, A.5
				t.Errorf("%s: the body %q has the checksum %q: %v", c.code, body, sum, err)
			}
			switch {
			case int(calls.Add(1)) > c.failures:
			case c.status == 0:
				panic(http.ErrAbortHandler)
			default:
				refuse(w, c.status, c.code)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		var got string
		if err := client.Put(t.Context(), "logs", "file", []byte("abc"), nil); err != nil {
			got = err.Error()
		}
		if got != c.want || int(calls.Load()) != c.calls {
			t.Errorf("%s: %q after %d calls, want %q after %d", c.code, got, calls.Load(), c.want, c.calls)
		}
	}
}

// TestTrailOwner uses a bucket of the account 444455556666 with credentials of 111122223333.
func TestTrailOwner(t *testing.T) {
	server := func(w http.ResponseWriter, r *http.Request) {
		switch owner := r.Header.Get("X-Amz-Expected-Bucket-Owner"); {
		case r.Host == "sts.eu-west-1.amazonaws.com":
			_, _ = io.WriteString(w, `<GetCallerIdentityResponse><GetCallerIdentityResult><Account>111122223333</Account>
				</GetCallerIdentityResult></GetCallerIdentityResponse>`)
		case owner != "" && owner != "444455556666":
			refuse(w, http.StatusForbidden, "AccessDenied")
		}
	}
	for _, c := range []struct{ endpoint, bucket, owner, refusal string }{
		{"https://s3.eu-west-1.amazonaws.com", "trail", "", "does not belong to 111122223333"},
		{"https://S3.AMAZONAWS.COM:443/", "trail", "", "does not belong to 111122223333"},
		{"https://s3.eu-west-1.amazonaws.com", "trail", "444455556666", ""},
		{"https://s3.eu-west-1.amazonaws.com", "chosen", "", ""},
		{"https://s3.eu-west-1.amazonaws.com", "chosen", "111122223333", "does not belong to 111122223333"},
		{"https://s3.example.com", "trail", "", ""},
		{"https://s3.example.com", "trail", "logs", "does not belong to logs"},
	} {
		client, err := connect(t, c.endpoint, c.owner, server)
		if err != nil {
			t.Fatal(err)
		}
		_, err = client.Has(t.Context(), c.bucket, "file")
		for _, err := range []error{err, client.Put(t.Context(), c.bucket, "file", nil, nil)} {
			if (err != nil) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("%+v: %v", c, err)
			}
		}
	}
	client, err := connect(t, "https://s3.amazonaws.com", "", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Has(t.Context(), "trail", "file"); !errors.Is(err, ErrUnknownOwner) {
		t.Errorf("without an answer of STS: %v", err)
	}
}

func TestUntrustedCertificateIsNoOutage(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	client := NewTrailClient(t.Context(), must.Get(ParseEndpoint(server.URL, "")), "", aws.Config{
		Region: "eu-west-1", Credentials: credentials.NewStaticCredentialsProvider("a", "hunter2-secret", ""),
	})
	if err := client.Put(t.Context(), "logs", "file", nil, nil); err == nil || errors.Is(err, ErrOutage) {
		t.Errorf("got %v", err)
	}
}

func TestTrailObjects(t *testing.T) {
	client := must.Get(connect(t, "https://s3.example.com", "", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/logs/a/b" || r.Header.Get("X-Amz-Meta-Signature") != "abc" {
			w.WriteHeader(http.StatusNotFound)
		}
	}))

	if must.Value(client.Has(t.Context(), "logs", "missing"))(t) {
		t.Error("found a missing object")
	}
	must.Do(t, client.Put(t.Context(), "logs", "a/b", nil, map[string]string{"x-amz-meta-signature": "abc"}))
}
