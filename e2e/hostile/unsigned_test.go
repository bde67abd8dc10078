//go:build long

package hostile

import (
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/operator"
)

// TestUnsignedCallsReplaceNoClient opens more connections than allowed, each with a successful call that needs no credentials.
func TestUnsignedCallsReplaceNoClient(t *testing.T) {
	i := keywardtest.Start(t, keywardtest.Options{Binary: keywardtest.ReleasedBinary(t), Args: []string{"--empty", "--max-connections", "8"}})
	config := i.Config()
	config.HTTPClient = &http.Client{Transport: &http.Transport{MaxConnsPerHost: 1}}
	client, connections := kms.NewFromConfig(config), 0
	counting := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
		if !c.Reused {
			connections++
		}
	}})
	for _, length := range []int64{2, -1} { // -1 is a body in chunks
		listKeys(counting, t, client)
		for range 20 {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, i.Endpoint, io.NopCloser(strings.NewReader("{}")))
			if err != nil {
				t.Fatal(err)
			}
			r.ContentLength = length
			r.Header = http.Header{"Content-Type": {"application/x-amz-json-1.1"}, "X-Amz-Target": {operator.Target + ".ListSignInProviders"}}
			stranger := new(http.Transport)
			defer stranger.CloseIdleConnections()
			answer, err := stranger.RoundTrip(r)
			if err != nil {
				t.Fatal(err)
			}
			if body, err := io.ReadAll(answer.Body); err != nil || answer.StatusCode != http.StatusOK {
				t.Fatalf("%s, %v", body, err)
			}
		}
	}
	if listKeys(counting, t, client); connections != 1 {
		t.Errorf("the client needed %d connections", connections)
	}
}

func listKeys(ctx context.Context, t *testing.T, client *kms.Client) {
	t.Helper()
	if _, err := client.ListKeys(ctx, &kms.ListKeysInput{}); err != nil {
		t.Fatal(err)
	}
}
