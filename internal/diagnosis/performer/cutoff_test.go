package performer_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/diagnosis/performer"
)

// TestWaitSurvivesCutOffResponses sends one more byte with each response, starting with none.
func TestWaitSurvivesCutOffResponses(t *testing.T) {
	body := store("CONNECTED")
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		_, _ = io.WriteString(w, body[:requests.Add(1)-1])
	}))
	defer server.Close()

	p := performer.Performer{
		AWS:      aws.Config{Region: "us-east-1", BaseEndpoint: &server.URL, RetryMaxAttempts: 1},
		Interval: time.Millisecond,
		Limit:    time.Minute,
	}
	if _, err := p.AwaitStore(t.Context(), "Example", "CONNECTED"); err != nil {
		t.Errorf("request %d: %v", requests.Load(), err)
	}
}
