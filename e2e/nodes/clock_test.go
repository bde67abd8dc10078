//go:build long

package nodes

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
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
	if said := ahead.Shell(t.TempDir(), "fails keyward clock confirm 2>&1", ""); !strings.Contains(said, "Correct the wrong clock first") {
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
	out, err := behind.KMSAhead(-8*day).ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: made.KeyMetadata.Arn, PendingWindowInDays: aws.Int32(7)})
	if err != nil {
		t.Fatal(err)
	}
	if wait := out.DeletionDate.Sub(began); wait.Round(day) != 7*day {
		t.Errorf("the key is deleted in %v", wait)
	}
}

// TestDumpOnAServerThatIsAhead restores a dump on a server whose clock is eight days ahead. For nodes with the right time, the database's
// clock is wrong. For a node with the server's time, the dump is eight days old. A key is due by that time, and both keep it.
func TestDumpOnAServerThatIsAhead(t *testing.T) {
	t.Parallel()
	const ahead = 8 * 24 * time.Hour
	database := postgrestest.StartAhead(t, ahead).Database(t, "")
	first := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{})[0]
	made, err := first.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
	must.Do(t, err)
	key := made.KeyMetadata.Arn
	must.Value(first.KMS().ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: key, PendingWindowInDays: aws.Int32(7)}))(t)
	first.Stop()
	first.Shell(t.TempDir(), `PATH=/usr/lib/postgresql/15/bin:$PATH; pg_dump "$DATABASE" | psql --quiet --set ON_ERROR_STOP=1 '`+database+`'`, "")

	right := []*keywardtest.Installation{first.Join(database, keywardtest.Options{}), first.Join(database, keywardtest.Options{})}
	for n, node := range right {
		if said := node.Shell(t.TempDir(), "keyward admin ready; keyward clock show 2>&1", ""); !strings.Contains(said, "differ by 192h") {
			t.Errorf("clock show: %s", said)
		}
		made, err := node.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
		must.Do(t, err)
		must.Value(right[1-n].KMS().GenerateDataKey(t.Context(), &kms.GenerateDataKeyInput{KeyId: made.KeyMetadata.Arn, NumberOfBytes: aws.Int32(32)}))(t)
	}
	for _, node := range right {
		node.Stop()
	}

	later := first.Join(database, keywardtest.Options{Binary: keywardtest.WithWrongClock(t, first.Binary, ahead)})
	later.Await("the log to name the key", func() bool { return strings.Contains(later.Log(), *key) })
	must.Value(later.KMSAhead(ahead).CancelKeyDeletion(t.Context(), &kms.CancelKeyDeletionInput{KeyId: key}))(t)
}
