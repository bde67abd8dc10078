//go:build long

package doctor

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// likeAWS starts an endpoint that only has operations of AWS. It returns the variable that selects it, and a count of the other calls.
func likeAWS(t *testing.T, i *keywardtest.Installation) (variable string, refused *atomic.Int64) {
	t.Helper()
	target, err := url.Parse(*i.Config().BaseEndpoint)
	if err != nil {
		t.Fatal(err)
	}
	refused = new(atomic.Int64)
	forward := httputil.NewSingleHostReverseProxy(target)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.Header.Get("X-Amz-Target"), "Keyward.") {
			refused.Add(1)
			http.Error(w, `{"__type":"UnknownOperationException"}`, http.StatusBadRequest)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return "AWS_ENDPOINT_URL=" + proxy.URL, refused
}

// withoutOwn examines an endpoint that only has operations of AWS. The result must be the same.
func withoutOwn(t *testing.T, i *keywardtest.Installation) {
	endpoint, refused := likeAWS(t, i)
	all, _ := examine(t, i)
	k, status := examine(t, i, endpoint)
	if refused.Load() == 0 || status != 0 {
		t.Errorf("%d refused calls, status %d, %v", refused.Load(), status, ids(k))
	}
	withoutAge := func(text string) string { return strings.Split(text, ", the newest ")[0] } // a minute may end in between
	for n, l := range k.Links {
		if l.State != all.Links[n].State || withoutAge(l.Text) != withoutAge(all.Links[n].Text) {
			t.Errorf("%s is %s (%s) instead of %s (%s)", l.Name, l.State, l.Text, all.Links[n].State, all.Links[n].Text)
		}
	}
}

// TestEndingsBehindAFailingProxy checks that the doctor is not green without the list of end dates.
func TestEndingsBehindAFailingProxy(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	forward := httputil.NewSingleHostReverseProxy(must.Get(url.Parse(*i.Config().BaseEndpoint)))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Target") == "Keyward.ListEndings" {
			http.Error(w, "Bad Gateway", http.StatusBadGateway)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	if out, status := run(t, i, []string{"AWS_ENDPOINT_URL=" + proxy.URL}, "doctor"); status != 4 || !strings.Contains(out, "502") {
		t.Errorf("status %d:\n%s", status, out)
	}
}
