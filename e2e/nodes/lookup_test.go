//go:build long

package nodes

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestLookupsFindCallsOfOtherNodes encrypts at one node. The other must find the event and the last use of the key at once.
func TestLookupsFindCallsOfOtherNodes(t *testing.T) {
	t.Parallel()
	nodes := keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, keywardtest.Options{})
	key, err := nodes[0].KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	for round := range 100 {
		a, b := nodes[round%2], nodes[1-round%2]
		used, err := a.KMS().Encrypt(t.Context(), &kms.EncryptInput{KeyId: key.KeyMetadata.KeyId, Plaintext: []byte("x")})
		if err != nil {
			t.Fatal(err)
		}
		last, err := b.KMS().GetKeyLastUsage(t.Context(), &kms.GetKeyLastUsageInput{KeyId: key.KeyMetadata.KeyId})
		if err != nil {
			t.Fatal(err)
		}
		if id, _ := middleware.GetRequestIDMetadata(used.ResultMetadata); aws.ToString(last.KeyLastUsage.KmsRequestId) != id {
			t.Errorf("round %d: the last use is request %s, want %s", round, aws.ToString(last.KeyLastUsage.KmsRequestId), id)
		}
		region := fmt.Sprint("us-test-", round) // lookups are limited in each Region
		listed, err := a.KMS().ListKeys(t.Context(), &kms.ListKeysInput{}, func(o *kms.Options) { o.Region = region })
		if err != nil {
			t.Fatal(err)
		}
		found, err := cloudtrail.NewFromConfig(b.Config()).LookupEvents(t.Context(), &cloudtrail.LookupEventsInput{},
			func(o *cloudtrail.Options) { o.Region = region })
		if err != nil {
			t.Fatal(err)
		}
		id, _ := middleware.GetRequestIDMetadata(listed.ResultMetadata)
		if len(found.Events) != 1 || !strings.Contains(aws.ToString(found.Events[0].CloudTrailEvent), id) {
			t.Errorf("round %d: %d events, want that of request %s", round, len(found.Events), id)
		}
	}
}
