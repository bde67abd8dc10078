//go:build long

package commands

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
)

// TestMetrics checks the metrics of a running installation after a few calls.
func TestMetrics(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}, Env: []string{"KEYWARD_MAX_CONNECTIONS=500"}})
	for range 3 {
		if _, err := i.KMS().ListKeys(t.Context(), &kms.ListKeysInput{}); err != nil {
			t.Fatal(err)
		}
	}
	if code := unknownOperation(t, i); code != "UnknownOperationException" {
		t.Fatalf("an operation that does not exist answers %q", code)
	}
	i.Shell(t.TempDir(), `keyward clock advance 2h --data "$KEYWARD_DATA"`, "")
	text := apitest.Scrape(t, i)
	for _, want := range []string{
		`keyward_requests_total{code="",operation="ListKeys",service="kms"} 3`,
		`keyward_requests_total{code="UnknownOperationException",operation="other",service="kms"} 1`,
		`keyward_request_duration_seconds_count{operation="ListKeys",service="kms"} 3`,
		`keyward_request_duration_seconds_bucket{operation="ListKeys",service="kms",le="+Inf"} 3`,
		`keyward_events_write_seconds_bucket{le="+Inf"} `,
		`keyward_clock_ahead_seconds 7200`,
		`keyward_max_connections 500`,
		`keyward_replaced_connections_total 0`,
		`process_resident_memory_bytes `,
		`go_goroutines `,
	} {
		if !strings.Contains(text, "\n"+want) {
			t.Errorf("the metrics lack %s:\n%s", want, text)
		}
	}
	for _, want := range []string{
		`keyward_database_bytes [1-9]`, `keyward_connections [1-9]`, `keyward_key_store_state{key_store="cks-\w+",state="CONNECTED"} 1`,
		`keyward_cluster_hsms{cluster="cluster-\w+",state="ACTIVE"} 2`, `keyward_cluster_zones{cluster="cluster-\w+"} 2`,
	} {
		if !regexp.MustCompile(`(?m)^` + want).MatchString(text) {
			t.Errorf("the metrics lack %s:\n%s", want, text)
		}
	}
	if strings.Contains(text, "madeup") {
		t.Errorf("a request has set the value of a label:\n%s", text)
	}
}

// unknownOperation calls an operation that does not exist and returns the error code.
func unknownOperation(t *testing.T, i *keywardtest.Installation) string {
	t.Helper()
	_, err := i.KMS().ListKeys(t.Context(), nil, func(o *kms.Options) {
		o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue("X-Amz-Target", "TrentService.madeup"))
	})
	var e smithy.APIError
	if !errors.As(err, &e) {
		t.Fatal(err)
	}
	return e.ErrorCode()
}
