package server

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"keyward/internal/api/operatorclient"
	"keyward/internal/installation"
	"keyward/internal/operator"
)

// TestPartsThatFailDoNotWait checks that only the first of several failures is reported, and that the others do not block close.
func TestPartsThatFailDoNotWait(t *testing.T) {
	first := errors.New("first")
	i := &core{failed: make(chan error, 1)}
	i.fail(first)
	i.background(func(context.Context) { i.fail(errors.New("second")) })
	if err := i.close(); err != nil {
		t.Error(err)
	}
	if err := <-i.failed; err != first {
		t.Errorf("reported %v", err)
	}
}

// TestClockStaysWhereItWasMoved advances the clock concurrently. After a restart it must be ahead by the sum.
func TestClockStaysWhereItWasMoved(t *testing.T) {
	config := testConfig(t)
	config.Dev = true
	started := func() *standalone {
		t.Helper()
		i, err := open(t.Context(), config)
		if err == nil {
			err = i.listen(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		return i
	}
	i := started()
	client := operatorclient.New(aws.Config{
		BaseEndpoint: &i.endpoint.URL, Region: installation.DefaultRegion,
		Credentials: credentials.NewStaticCredentialsProvider(i.accessKeyID, string(i.secretKey.Expose()), ""),
	})
	const moves = 8
	var all sync.WaitGroup
	for range moves {
		all.Go(func() {
			in := operator.AdvanceClockInput{Seconds: aws.Int64(3600)}
			if err := client.Call(t.Context(), "AdvanceClock", &in, nil); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	err := i.close()
	i = started()
	if got := i.clock.Offset(); got != moves*time.Hour {
		t.Errorf("after %d hours it is %v ahead", moves, got)
	}
	if err := errors.Join(err, i.close()); err != nil {
		t.Error(err)
	}
}
