//go:build long

package outage

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

const (
	wentBack     = "the database went back in time"
	lossesMetric = "keyward_database_losses"
)

// TestLaggingFailover promotes a standby that lacks two revocations and a new key. Two nodes report one loss.
func TestLaggingFailover(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{nodes: 2, standby: true})
	n, ctx := w.nodes[0], t.Context()
	users, leaked := iam.NewFromConfig(n.patient()), aws.String("leaked")
	disabled, safe := n.createKey(), n.createKey()
	_, err := users.CreateUser(ctx, &iam.CreateUserInput{UserName: leaked})
	n.must(err)
	made, err := users.CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: leaked})
	n.must(err)
	accessKey := *made.AccessKey.AccessKeyId
	w.awaitCommits()

	w.primary.Abandon(t, w.standby)
	w.awaitCommits()
	_, err = kms.NewFromConfig(n.patient()).DisableKey(ctx, &kms.DisableKeyInput{KeyId: &disabled})
	n.must(err)
	_, err = users.DeleteAccessKey(ctx, &iam.DeleteAccessKeyInput{UserName: leaked, AccessKeyId: &accessKey})
	n.must(err)
	gone := n.createKey()
	w.awaitCommits()
	w.failOverToLagging()

	lost := []string{"DisableKey of " + disabled, "DeleteAccessKey of " + accessKey, "CreateKey of " + gone}
	names := func(place, text string) {
		t.Helper()
		text = strings.Join(strings.Fields(text), " ")
		if slices.ContainsFunc(lost, func(c string) bool { return !strings.Contains(text, c) }) || strings.Contains(text, safe) {
			t.Fatalf("%s does not name exactly the lost changes:\n%s", place, text)
		}
	}
	w.awaitCommits()
	for _, n := range w.nodes {
		n.Await("the log", func() bool { return strings.Contains(n.Log(), lost[2]) })
		names("the log", n.Log())
		n.awaitLosses(1)
	}
	names("the doctor", n.typed("fails keyward doctor"))
	names("the event", n.awaitEvent("DatabaseLostChanges"))
	list := n.typed("keyward admin lost-changes")
	for _, command := range []string{
		"aws kms disable-key --region us-east-1 --key-id " + disabled, "aws iam delete-access-key --user-name leaked --access-key-id " + accessKey,
	} {
		if !strings.Contains(list, command) {
			t.Errorf("the list lacks %s:\n%s", command, list)
		}
	}
	n.typed("fails keyward admin lost-changes --confirm 00000000 2>&1 | grep 'No unconfirmed loss has the ID'")
	w.nodes[1].typed(regexp.MustCompile(`keyward admin lost-changes --confirm \w+`).FindString(list))
	n.awaitLosses(0)
	if event := n.awaitEvent("ConfirmLostChanges"); !strings.Contains(event, `"accessKeyId":"AKIA`) {
		t.Errorf("the confirmation has no caller: %s", event)
	}
	n.typed("keyward admin lost-changes | grep 'no unacknowledged reports'")
}

// TestLossWhileStopped kills the node together with the primary. The next node finds the last beat in the directory.
func TestLossWhileStopped(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{standby: true, grace: longGrace})
	n := w.nodes[0]
	w.primary.Abandon(t, w.standby)
	n.awaitCommit()
	n.Kill()
	w.failOverToLagging()
	n.Up()
	n.awaitLosses(1)
	if list := n.typed("keyward admin lost-changes"); !regexp.MustCompile(`changes from \d.* UTC until at least \d.* UTC`).MatchString(list) {
		t.Errorf("the list lacks the period: %s", list)
	}
}

// TestNoFalseLosses goes through failures that lose nothing.
func TestNoFalseLosses(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{standby: true, grace: longGrace})
	n := w.nodes[0]
	for _, c := range []struct {
		name  string
		cause func()
	}{
		{"a restart of the node", func() { n.Stop(); n.Up() }},
		{"kill -9 of the node", func() { n.Kill(); n.Up() }},
		{"a crash of the server", func() { w.primary.Kill(t); w.primary.Restart(t) }},
		{"a synchronous failover", func() { w.primary.Kill(t); w.failOver() }},
	} {
		n.Await("a change", func() bool {
			_, err := n.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
			return err == nil
		})
		c.cause()
		n.awaitCommit()
		if strings.Contains(n.Log(), wentBack) {
			t.Fatalf("%s has raised an alarm", c.name)
		}
	}
	n.awaitLosses(0)
}

// TestLostAnswerToPoll breaks the connection after the server has received a poll, which it commits.
func TestLostAnswerToPoll(t *testing.T) {
	t.Parallel()
	url := postgrestest.Database(t, "")
	var lose atomic.Int64
	link := postgrestest.NewProxy(t, url, func(sent []byte) ([]byte, postgrestest.Fate) {
		if pollWithBeat.Match(sent) && lose.Add(-1) >= 0 {
			return sent, postgrestest.LoseAnswer
		}
		return sent, postgrestest.Deliver
	})
	n := &node{Installation: keywardtest.Nodes(t, link.URL, 1, keywardtest.Options{})[0]}
	for range 3 {
		lose.Store(1)
		n.Await("a poll to lose its answer", func() bool { return lose.Load() <= 0 })
		n.awaitCommit()
	}
	if log := n.Log(); strings.Contains(log, wentBack) || !strings.Contains(log, "polling for changes of other nodes failed") {
		t.Error("no poll has failed, or a lost answer has raised an alarm")
	}
}

// pollWithBeat matches the parameters of a poll that commits: a snapshot, and the length of a bigint.
var pollWithBeat = regexp.MustCompile(`\d+:\d+:[\d,]*\x00\x00\x00\x08`)

// failOverToLagging follows Server.Abandon.
func (w *world) failOverToLagging() {
	w.t.Helper()
	w.primary.Kill(w.t)
	w.standby.Restart(w.t)
	w.failOver()
}

func (w *world) awaitCommits() {
	w.t.Helper()
	for _, n := range w.nodes {
		n.awaitCommit()
	}
}

func (n *node) awaitLosses(want int) {
	n.T.Helper()
	n.Await("the metric of losses", func() bool {
		_, all := n.get("/metrics")
		return strings.Contains(all, fmt.Sprintf("\n%s %d\n", lossesMetric, want))
	})
}

// patient returns the configuration of clients that retry.
func (n *node) patient() aws.Config {
	config := n.Config()
	config.Retryer = func() aws.Retryer { return retry.AddWithMaxAttempts(retry.NewStandard(), 6) }
	return config
}

func (n *node) must(err error) {
	n.T.Helper()
	if err != nil {
		n.T.Fatal(err)
	}
}

// typed runs a script, which must succeed, and returns its output.
func (n *node) typed(script string) string {
	n.T.Helper()
	return n.Shell(n.T.TempDir(), script, "")
}

// awaitEvent returns a record with this name that has no error.
func (n *node) awaitEvent(name string) (record string) {
	n.T.Helper()
	n.Await("the event "+name, func() bool {
		found, err := cloudtrail.NewFromConfig(n.Config()).LookupEvents(n.T.Context(), &cloudtrail.LookupEventsInput{
			LookupAttributes: []types.LookupAttribute{{AttributeKey: types.LookupAttributeKeyEventName, AttributeValue: &name}},
		})
		return err == nil && slices.ContainsFunc(found.Events, func(e types.Event) bool {
			record = *e.CloudTrailEvent
			return !strings.Contains(record, `"errorCode"`)
		})
	})
	return record
}
