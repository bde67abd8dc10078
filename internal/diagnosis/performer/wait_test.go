package performer_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/diagnosis/performer"
)

// Responses other than JSON documents.
const (
	hang        = "hang"
	unavailable = "unavailable"
	denied      = "denied"
)

// replay is an HTTP client that returns its responses in order, and repeats the last one.
type replay []string

func (r *replay) Do(request *http.Request) (*http.Response, error) {
	body := (*r)[0]
	if len(*r) > 1 {
		*r = (*r)[1:]
	}

	status := http.StatusOK
	switch body {
	case hang:
		<-request.Context().Done()
		return nil, request.Context().Err()
	case unavailable:
		status = http.StatusServiceUnavailable
		body = "{}"
	case denied:
		status = http.StatusBadRequest
		body = `{"__type": "AccessDeniedException"}`
	}
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func store(status string) string {
	state, code, _ := strings.Cut(status, " ")
	return fmt.Sprintf(`{"CustomKeyStores": [{"ConnectionState": %q, "ConnectionErrorCode": %q}]}`, state, code)
}

func cluster(state string, hsmStates ...string) string {
	var hsms []string
	for n, state := range hsmStates {
		hsms = append(hsms, fmt.Sprintf(`{"HsmId": "hsm-%d", "State": %q}`, n, state))
	}
	return fmt.Sprintf(`{"Clusters": [{"State": %q, "Hsms": [%s]}]}`, state, strings.Join(hsms, ","))
}

func backup(created int) string {
	return fmt.Sprintf(`{"Backups": [{"BackupId": "backup-%d", "CreateTimestamp": %[1]d}]}`, created)
}

func TestWaits(t *testing.T) {
	ctx := context.Background()
	connected := func(p performer.Performer) (string, error) { return p.AwaitStore(ctx, "Example", "CONNECTED") }
	active := func(p performer.Performer) (string, error) { return p.AwaitCluster(ctx, "cluster-a", "ACTIVE") }
	deleted := func(p performer.Performer) (string, error) { return p.AwaitHSM(ctx, "hsm-0", "DELETED") }
	twoHSMs := func(p performer.Performer) (string, error) { return p.AwaitHSMs(ctx, "cluster-a", 2) }
	newer := func(p performer.Performer) (string, error) { return p.AwaitBackup(ctx, "cluster-a", "backup-2") }
	connecting := store("CONNECTING")
	healthy := cluster("ACTIVE", "ACTIVE", "ACTIVE")
	shrinking := cluster("ACTIVE", "DELETE_IN_PROGRESS", "ACTIVE", "ACTIVE")

	for _, test := range []struct {
		name      string
		await     func(performer.Performer) (string, error)
		responses replay
		seconds   float64
		result    string
		failure   string
	}{
		{"stale read", connected, replay{store("DISCONNECTED"), connecting, store("CONNECTED")}, 2, "CONNECTED", ""},
		{"failed", connected, replay{connecting, store("FAILED USER_NOT_FOUND")}, 1, "", "FAILED USER_NOT_FOUND"},
		{"idle", connected, replay{store("DISCONNECTED")}, 3, "", "is DISCONNECTED"},
		{"timeout", connected, replay{connecting}, 100, "", "last state: CONNECTING"},
		{"restart", connected, replay{connecting, unavailable, hang, store("CONNECTED")}, 33, "CONNECTED", ""},
		{"hung endpoint", connected, replay{connecting, hang}, 100, "", "gave up"},
		{"wrong endpoint", connected, replay{unavailable}, 0, "", "503"},
		{"activation", active, replay{cluster("INITIALIZED"), healthy}, 1, "ACTIVE", ""},
		{"cluster being deleted", active, replay{cluster("DELETE_IN_PROGRESS")}, 3, "", "DELETE_IN_PROGRESS"},
		{"unknown cluster", active, replay{"{}"}, 3, "", "not found"},
		{"HSM deleted", deleted, replay{shrinking, cluster("ACTIVE")}, 1, "DELETED", ""},
		{"denied is not deleted", deleted, replay{shrinking, denied}, 1, "", "AccessDenied"},
		{"HSMs settle", twoHSMs, replay{shrinking, healthy}, 1, "2 ACTIVE", ""},
		{"too few HSMs", twoHSMs, replay{cluster("ACTIVE", "ACTIVE")}, 3, "", "found 1 ACTIVE"},
		{"degraded HSM", twoHSMs, replay{cluster("ACTIVE", "ACTIVE", "DEGRADED")}, 60, "", "1 DEGRADED"},
		{"older backup", newer, replay{backup(2), backup(1), healthy, backup(2), backup(3)}, 1, "backup-3", ""},
		{"unknown backup", newer, replay{"{}"}, 3, "", "backup-2: not found"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				config := aws.Config{
					Region:       "us-east-1",
					BaseEndpoint: aws.String("http://keyward.invalid"),
					HTTPClient:   &test.responses,
					Retryer:      func() aws.Retryer { return aws.NopRetryer{} },
				}

				start := time.Now()
				result, err := test.await(performer.Performer{AWS: config, Interval: time.Second, Limit: 100 * time.Second})

				if result != test.result || !strings.Contains(fmt.Sprint(err), test.failure) {
					t.Errorf("got %q, %v; want %q, %s", result, err, test.result, test.failure)
				}
				if elapsed := time.Since(start).Seconds(); elapsed != test.seconds {
					t.Errorf("took %v s, want %v s", elapsed, test.seconds)
				}
			})
		})
	}
}
