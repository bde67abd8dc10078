package trail

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/delay"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/command/trail/checkpoint"
)

// followFor runs a reader for a time. Call n takes as long as slow says, and has news unless the installation is idle. It returns the seconds
// at which the calls began, and standard error.
func followFor(t *testing.T, limit time.Duration, idle bool, slow func(n int) time.Duration) (calls []int, said string) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		endpoint := smithyhttp.ClientDoFunc(func(r *http.Request) (*http.Response, error) {
			calls = append(calls, int(time.Since(began).Seconds()))
			var in struct{ WaitSeconds int }
			if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
				t.Error(err)
			}
			takes, records := slow(len(calls)), `"{}"`
			if idle {
				takes, records = time.Duration(in.WaitSeconds)*time.Second, ""
			}
			if !delay.Sleep(r.Context(), takes) {
				return nil, r.Context().Err()
			}
			page := `{"Records": [` + records + `], "Position": "next", "More": false}`
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(page))}, nil
		})
		var stderr strings.Builder
		f := follower{
			trailFollow: &trailFollow{InstallationFlags: target.InstallationFlags{Data: t.TempDir()}}, // names no other endpoint
			env:         target.InShell(cli.Env{Stderr: &stderr, Getenv: func(string) string { return "" }}),
			connection:  &target.Connection{Config: aws.Config{BaseEndpoint: aws.String("")}, Client: operatorclient.New(aws.Config{HTTPClient: endpoint})},
			patience:    mostPatience,
		}
		out, err := checkpoint.Open(io.Discard, "")
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), limit+time.Second/2)
		defer cancel()
		if err := f.follow(ctx, out, nil); err != nil {
			t.Error(err)
		}
		said = stderr.String()
	})
	return calls, said
}

func TestPaceOfTheTrailsReader(t *testing.T) {
	const hang = time.Hour
	for _, c := range []struct {
		name           string
		limit          time.Duration
		idle           bool
		takes          []time.Duration // the last one repeats
		calls          string
		reports, again int
	}{
		{"without events", 80 * time.Second, true, []time.Duration{0}, "[0 1 2 3 6 12 24 44 64]", 0, 0},
		{"a node hangs", 4 * time.Second, false, []time.Duration{0, hang, 0}, "[0 1 3 3 4]", 1, 1},
		{"all become slow", 20 * time.Second, false, []time.Duration{0, 5 * time.Second}, "[0 1 3 8 13 18]", 1, 1},
		{"all hang", 200 * time.Second, false, []time.Duration{0, hang}, "", 3, 0},
	} {
		calls, said := followFor(t, c.limit, c.idle, func(n int) time.Duration { return c.takes[min(n, len(c.takes))-1] })
		if c.calls != "" && fmt.Sprint(calls) != c.calls || strings.Count(said, errHangs.Error()) != c.reports || strings.Count(said, "resumed") != c.again {
			t.Errorf("%s: calls at %v, want %s; standard error:\n%s", c.name, calls, c.calls, said)
		}
	}
}
