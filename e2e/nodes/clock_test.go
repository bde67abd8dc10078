//go:build long

package nodes

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestWrongClock runs a node that is eight days ahead, first alone and then beside a right one. Alone, it cannot know whether its own clock
// or the database's is wrong.
func TestWrongClock(t *testing.T) {
	t.Parallel()
	database := postgrestest.Database(t, "")
	right := keywardtest.Nodes(t, database, 1, keywardtest.Options{})[0]
	made, err := right.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	key := made.KeyMetadata.Arn
	if _, err := right.KMS().ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: key, PendingWindowInDays: aws.Int32(7)}); err != nil {
		t.Fatal(err)
	}
	right.Stop()

	ahead := right.Join(database, keywardtest.Options{Binary: keywardtest.WithWrongClock(t, right.Binary, 8*24*time.Hour)})
	ready := func(node *keywardtest.Installation) bool {
		answer, err := http.Get(node.Endpoint + "/readyz")
		return err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK
	}
	ahead.Await("the only node to serve, and to hold the key back", func() bool { return ready(ahead) && strings.Contains(ahead.Log(), *key) })
	if text := metrics(t, ahead); !strings.Contains(text, "keyward_clock_difference_seconds 6912") {
		t.Errorf("the metrics lack the difference:\n%s", text)
	}
	if said := ahead.Shell(t.TempDir(), "! keyward clock confirm 2>&1", ""); !strings.Contains(said, "Correct the wrong one first") {
		t.Errorf("clock confirm: %s", said)
	}

	right.Up()
	right.Await("the right node to take over", func() bool { return ready(right) && holds(t, right) && !ready(ahead) && !holds(t, ahead) })
	if _, err := right.KMS().CancelKeyDeletion(t.Context(), &kms.CancelKeyDeletionInput{KeyId: key}); err != nil {
		t.Error(err)
	}
}

// TestClockBehind schedules a deletion on a node that is eight days behind. By its own clock, the waiting period would have ended yesterday.
func TestClockBehind(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	database := postgrestest.Database(t, "")
	right := keywardtest.Nodes(t, database, 1, keywardtest.Options{})[0]
	made, err := right.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	right.Stop()
	behind := right.Join(database, keywardtest.Options{Binary: keywardtest.WithWrongClock(t, right.Binary, -8*day)})
	began := time.Now()
	client := kms.New(behind.KMS().Options(), func(o *kms.Options) { o.HTTPSignerV4, o.AuthSchemes = signerBehind(8*day), nil })
	out, err := client.ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: made.KeyMetadata.Arn, PendingWindowInDays: aws.Int32(7)})
	if err != nil {
		t.Fatal(err)
	}
	if wait := out.DeletionDate.Sub(began); wait.Round(day) != 7*day {
		t.Errorf("the key is deleted in %v", wait)
	}
}

// signerBehind signs like a client whose clock is behind by this time.
type signerBehind time.Duration

func (s signerBehind) SignHTTP(
	ctx context.Context, c aws.Credentials, r *http.Request, hash, service, region string, _ time.Time, options ...func(*v4.SignerOptions),
) error {
	return v4.NewSigner().SignHTTP(ctx, c, r, hash, service, region, time.Now().Add(-time.Duration(s)), options...)
}
