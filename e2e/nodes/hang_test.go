//go:build long

package nodes

import (
	"context"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// endTime is twice the limit for a call that begins while the database hangs.
const endTime = 2 * 3 * time.Second

// TestHangingDatabase stops all processes of the database. No call may hang, and all succeed when it goes on.
func TestHangingDatabase(t *testing.T) {
	node := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{})[0]
	client := node.KMS()
	made, err := client.CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	key := made.KeyMetadata.KeyId
	calls := map[string]func(context.Context) error{
		"Encrypt": func(ctx context.Context) error {
			_, err := client.Encrypt(ctx, &kms.EncryptInput{KeyId: key, Plaintext: []byte("x")})
			return err
		},
		"DescribeKey": func(ctx context.Context) error {
			_, err := client.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: key})
			return err
		},
		"DisableKeyRotation": func(ctx context.Context) error {
			_, err := client.DisableKeyRotation(ctx, &kms.DisableKeyRotationInput{KeyId: key})
			return err
		},
		"GetKeyLastUsage": func(ctx context.Context) error {
			_, err := client.GetKeyLastUsage(ctx, &kms.GetKeyLastUsageInput{KeyId: key})
			return err
		},
		"LookupEvents": func(ctx context.Context) error {
			_, err := cloudtrail.NewFromConfig(node.Config()).LookupEvents(ctx, &cloudtrail.LookupEventsInput{})
			return err
		},
		"ListUsers": func(ctx context.Context) error {
			_, err := iam.NewFromConfig(node.Config()).ListUsers(ctx, &iam.ListUsersInput{})
			return err
		},
	}
	type result struct {
		name string
		err  error
		took time.Duration
	}
	const each = 8 // more than the node has connections
	results := make(chan result, each*len(calls))
	resume := postgrestest.Shared(t).Pause(t)
	for name, call := range calls {
		for range each {
			go func() {
				began := time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				err := call(ctx)
				results <- result{name, err, time.Since(began)}
			}()
		}
	}
	longest := time.Duration(0)
	for range cap(results) {
		r := <-results
		if r.err == nil || r.took > endTime {
			t.Errorf("%s: %v after %v", r.name, r.err, r.took)
		}
		longest = max(longest, r.took)
	}
	t.Logf("the longest call took %v", longest)
	resume()
	for name, call := range calls {
		node.Await(name+" to succeed", func() bool { return call(t.Context()) == nil })
	}
}
