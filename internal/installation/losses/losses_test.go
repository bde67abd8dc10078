package losses

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/nodes/follow"
	"keyward/internal/storage/postgres"
)

// lossOf returns a node's report for a period in seconds. Each change has the form "OPERATION KIND REF".
func lossOf(from, to int64, changes ...string) diagnosis.Loss {
	l := postgres.Loss{From: time.Unix(from, 0), To: time.Unix(to, 0)}
	for i, text := range changes {
		parts := strings.SplitN(text, " ", 3)
		l.Changes = append(l.Changes, postgres.SeenChange{Seq: int64(i), Operation: parts[0], Change: follow.Change{Kind: parts[1], Ref: parts[2]}})
	}
	return describeLoss(l)
}

// TestReportsOfOneLoss merges the reports of several nodes. A late one does not undo a confirmation, unless it names another change.
func TestReportsOfOneLoss(t *testing.T) {
	const a, b, c = "DisableKey key 1/r/a", "DisableKey key 1/r/b", "DisableKey key 1/r/c"
	var r lossRecord
	if !r.add(lossOf(10, 20, a)) || r.add(lossOf(11, 21, a)) {
		t.Error("only the first report has news")
	}
	id := r.Open.ID()
	if !r.add(lossOf(11, 21, a, b)) || len(r.Open) != 1 || len(r.Open[0].Changes) != 2 || r.Open.ID() == id {
		t.Errorf("after a longer report: %v", r.Open)
	}
	r = lossRecord{Confirmed: r.Open}
	if r.add(lossOf(10, 15)) || !r.add(lossOf(10, 22, a, b, c)) || len(r.Open[0].Changes) != 1 || !r.add(lossOf(100, 110)) || len(r.Open) != 2 {
		t.Errorf("after a confirmation: %v", r.Open)
	}
	var many []string
	for i := range maxLostChanges + 5 {
		many = append(many, fmt.Sprint("CreateKey key 1/r/", i))
	}
	if !r.add(lossOf(200, 210, many...)) || r.add(lossOf(200, 210, many...)) || r.Open[2].Omitted != 5 {
		t.Errorf("%d changes are omitted", r.Open[2].Omitted)
	}
}

// TestRepairOfLoss prints a command only for a revocation that is still wanted, and before all other changes.
func TestRepairOfLoss(t *testing.T) {
	loss := lossOf(10, 20, "CreateKey key 1/r/new", "CreateKey labels 1/r/new", "DisableKey key 1/r/new", "DisableKey key 1/r/back", "EnableKey key 1/r/back",
		" hsm state", " uncached key stores", "RevokeGrant grants 1/r/shared/5/grantee", "DisableKey key 1/r/off")
	var text strings.Builder
	for _, step := range (diagnosis.Losses{loss}).Check(2).Repair {
		_, _ = fmt.Fprintln(&text, step.Purpose, step.Command)
	}
	for part, want := range map[string]int{
		"aws kms disable-key --region": 1, "--key-id arn:aws:kms:r:1:key/off": 1, "CreateKey of": 1, "List the 5 other changes": 1, "kmsuser": 1,
	} {
		if strings.Count(text.String(), part) != want {
			t.Errorf("%q is not %d times in:\n%s", part, want, &text)
		}
	}
}
