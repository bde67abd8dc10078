package wire_test

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/keywardtest/must"
)

func TestSessionRateOfUserWithAllowStatement(t *testing.T) {
	w := newWorld(t)
	alice := w.alice(t)
	w.allowAlice(t, "kms:*")
	client := sts.NewFromConfig(alice)
	first := must.Get(client.GetSessionToken(t.Context(), nil)).Credentials

	// untilThrottled advances the clock, and returns how many requests are then admitted.
	untilThrottled := func(after time.Duration, seconds *int32) int {
		t.Helper()
		w.setNow(w.now.Load().Add(after))

		r := &repeater{handler: w.handler}
		in := &sts.GetSessionTokenInput{DurationSeconds: seconds}
		_, err := client.GetSessionToken(t.Context(), in, func(o *sts.Options) { o.HTTPClient = r })
		if errorCode(err) != "Throttling" {
			t.Fatalf("after %d requests: got %v, want Throttling", r.recorded, err)
		}
		return r.recorded
	}

	untilThrottled(0, new(int32(1))) // invalid requests exhaust the bursts without disk writes

	for range 3 {
		if n := untilThrottled(time.Second, new(int32(900))); n != 15 {
			t.Errorf("got %d sessions of 15 minutes in a second, want 15", n)
		}
	}
	if n := untilThrottled(4*time.Second, nil); n != 1 {
		t.Errorf("got %d sessions of 12 hours in four seconds, want 1", n)
	}

	alice.Credentials = credentials.NewStaticCredentialsProvider(
		*first.AccessKeyId, *first.SecretAccessKey, *first.SessionToken)
	if _, err := sts.NewFromConfig(alice).GetCallerIdentity(t.Context(), nil); err != nil {
		t.Errorf("using the oldest session: %v", err)
	}
}
