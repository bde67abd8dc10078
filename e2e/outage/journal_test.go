//go:build long

package outage

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	trailtypes "github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/jackc/pgx/v5"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/delay"
	"keyward/internal/base/durable/disktest"
	"keyward/internal/keywardtest"
	"keyward/internal/operator"
)

const journalBytes = "keyward_outage_journal_bytes"

// rowsOf executes a statement in the world's database, and returns the number of its rows.
func (w *world) rowsOf(statement string) int64 {
	w.t.Helper()
	conn, err := pgx.Connect(w.t.Context(), w.database)
	if err != nil {
		w.t.Fatal(err)
	}
	done, err := conn.Exec(w.t.Context(), statement)
	if err := errors.Join(err, conn.Close(w.t.Context())); err != nil {
		w.t.Fatal(err)
	}
	return done.RowsAffected()
}

// refuseUses makes the database refuse the events of calls that use a key. Polls and changes go on.
func (w *world) refuseUses() (accept func()) {
	w.rowsOf(`ALTER TABLE audit_batch ADD CONSTRAINT no_uses CHECK (used = '[]') NOT VALID`)
	return func() { w.rowsOf(`ALTER TABLE audit_batch DROP CONSTRAINT no_uses`) }
}

// answeredCalls lets four clients encrypt until the node has answered 40 calls. It then calls last while they go on, and returns the
// request IDs of all answers.
func (n *node) answeredCalls(key string, last func()) (ids []string) {
	ctx, stop := context.WithCancel(n.T.Context())
	var mu sync.Mutex
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	client := n.KMS()
	for range 4 {
		clients.Go(func() {
			for delay.Sleep(ctx, 50*time.Millisecond) { // more events would only prolong the lookups
				if out, err := client.Encrypt(ctx, &kms.EncryptInput{KeyId: &key, Plaintext: []byte("message")}); err == nil {
					id, _ := middleware.GetRequestIDMetadata(out.ResultMetadata)
					mu.Lock()
					ids = append(ids, id)
					mu.Unlock()
				}
			}
		})
	}
	n.Await("40 answers", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(ids) >= 40
	})
	last()
	stop()
	clients.Wait()
	return ids
}

func (n *node) awaitEmptyJournal() {
	n.T.Helper()
	n.Await("the journal to empty", func() bool { return n.metric(journalBytes) == 0 })
}

// lookUpNamed returns the records of the events with a name until a time.
func (n *node) lookUpNamed(name string, until time.Time) (records string) {
	n.T.Helper()
	pages := cloudtrail.NewLookupEventsPaginator(cloudtrail.NewFromConfig(n.Config()), &cloudtrail.LookupEventsInput{
		EndTime:          &until,
		LookupAttributes: []trailtypes.LookupAttribute{{AttributeKey: trailtypes.LookupAttributeKeyEventName, AttributeValue: &name}},
	})
	for pages.HasMorePages() {
		var page *cloudtrail.LookupEventsOutput
		n.Await("a lookup within the rate limit", func() bool {
			var err error
			page, err = pages.NextPage(n.T.Context())
			return err == nil
		})
		for _, e := range page.Events {
			records += *e.CloudTrailEvent
		}
	}
	return records
}

func expectEachOnce(t *testing.T, place, records string, ids []string) {
	t.Helper()
	for _, id := range ids {
		if n := strings.Count(records, `"requestID":"`+id+`"`); n != 1 {
			t.Fatalf("%s: %d events of the request %s, one of %d", place, n, id, len(ids))
		}
	}
}

// TestEachAnswerHasOneEvent isolates a node until it is removed, and kills it in a second outage. Both times, its events arrive after
// newer ones were read, and delivered with a digest.
func TestEachAnswerHasOneEvent(t *testing.T) {
	trails, shell := t.TempDir(), t.TempDir()
	w := newWorld(t, setup{nodes: 2, grace: longGrace, shared: true, options: keywardtest.Options{Trails: trails}})
	other, n := w.nodes[0], w.nodes[1]
	// The commands fail until the server has ended a transaction that the node began before it was cut off.
	const passOn = `until keyward admin trail follow --once --start oldest --position position >>stream && keyward admin trail deliver; do sleep 1; done`
	key, known := n.createKey(), n.newSecrets(administer(t, n))
	ids := n.answeredCalls(key, n.cutOff)

	ids = append(ids, n.answeredCalls(key, func() {})...)
	n.expectNoSecretsInDirectory(known)
	other.Shell(shell, passOn, "")
	other.Await("the silent node's removal", func() bool { // the statement of Tidy in all releases, after the end of the grace
		return w.rowsOf(`UPDATE node SET seen = seen - interval '11 minutes' WHERE seen = (SELECT min(seen) FROM node WHERE seal > 0);
			DELETE FROM node WHERE seen < clock_timestamp() - interval '1 minute'`) > 0
	})
	n.reconnect()
	n.awaitEmptyJournal()
	n.Await("the node to make changes again", func() bool {
		_, err := n.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
		return err == nil
	})

	ids = append(ids, n.answeredCalls(key, n.cutOff)...)
	ids = append(ids, n.answeredCalls(key, func() {
		if n.metric(journalBytes) == 0 {
			t.Error("the metric shows no events in the journal")
		}
		n.Kill()
	})...)
	end := time.Now().Add(time.Second)
	n.link.Mend() // the batch that waited in the network may now arrive, too
	other.Shell(shell, passOn, "")
	withoutGrace := &node{Installation: other.Join(w.database, keywardtest.Options{Args: []string{"--outage-dir", n.dir}})}
	withoutGrace.awaitEmptyJournal()

	expectEachOnce(t, "lookups", other.lookUpNamed("Encrypt", end), ids)
	other.Shell(shell, passOn, "")
	expectEachOnce(t, "the stream", other.Shell(shell, `cat stream`, ""), ids)
	expectEachOnce(t, "log files", other.Shell(trails, `find 0 -path '*/CloudTrail/*.gz' | xargs zcat`, ""), ids)
	other.Shell(trails, `keyward admin trail verify --database "$DATABASE" --seal-key "$SEAL_KEY" --trail 0`, "")
	if faults := other.lookUpNamed("ReportTrailFault", time.Now().Add(time.Hour)); faults != "" {
		t.Error(faults)
	}
}

// expectNoEvents checks that a call fails, and that the node is then not ready, because it cannot store events.
func (n *node) expectNoEvents(key string) {
	n.T.Helper()
	if err := n.encrypt(key); !retryable(err) {
		n.T.Errorf("a call whose event cannot be stored: %v", err)
	}
	n.Await("/readyz to name the events", func() bool {
		status, why := n.get("/readyz")
		return status == http.StatusServiceUnavailable && strings.Contains(why, "audit events cannot be stored")
	})
}

// TestFullJournal fills the disk of a node in grace. It is ready again without a call, when either the disk or the database takes events.
func TestFullJournal(t *testing.T) {
	disk := t.TempDir()
	disktest.Mount(t, disk, 32<<20)
	w := newWorld(t, setup{shared: true, options: keywardtest.Options{Outages: disk, Args: []string{"--outage-grace", longGrace.String()}}})
	n := w.nodes[0]
	key := n.createKey()
	ids := n.answeredCalls(key, n.cutOff)

	release := disktest.Fill(t, disk)
	n.expectNoEvents(key)
	release()
	n.Await("the node to be ready in grace", func() bool { return n.status("/readyz") == http.StatusOK })
	ids = append(ids, n.answeredCalls(key, func() {})...)

	disktest.Fill(t, disk)
	n.expectNoEvents(key)
	n.reconnect()
	n.awaitEmptyJournal()
	expectEachOnce(t, "lookups", n.lookUpNamed("Encrypt", time.Now().Add(time.Hour)), ids)
}

// TestRefusedEventsWithoutAJournal has a database that commits polls, but takes no events.
func TestRefusedEventsWithoutAJournal(t *testing.T) {
	w := newWorld(t, setup{shared: true})
	n := w.nodes[0]
	key := n.createKey()
	w.rowsOf(`ALTER TABLE audit_batch ADD CONSTRAINT nothing CHECK (false) NOT VALID`)
	n.expectNoEvents(key)
	w.rowsOf(`ALTER TABLE audit_batch DROP CONSTRAINT nothing`)
	n.awaitFresh()
}

// TestMoveWithJournals closes an installation while a running and a stopped node have events in their journals. The backup waits for the
// first; the directory of the second gives its events to the restored installation.
func TestMoveWithJournals(t *testing.T) {
	w := newWorld(t, setup{nodes: 3, grace: longGrace, shared: true})
	idle, running, stopped, shell := w.nodes[0], w.nodes[1], w.nodes[2], t.TempDir()
	key := idle.createKey()
	accept := w.refuseUses()
	ids := append(running.answeredCalls(key, func() {}), stopped.answeredCalls(key, func() {})...)
	stopped.Terminate()
	stopped.Await("the node to end", stopped.Starting)
	advice := "keep the directory, and start a node of this installation with --outage-dir " + stopped.dir
	if !strings.Contains(stopped.Log(), advice) {
		t.Error("the stop does not mention the journal")
	}

	closed := make(chan error, 1)
	go func() {
		closed <- operatorclient.New(idle.patient()).Call(t.Context(), "BeginBackup", &operator.BeginBackupInput{Close: aws.Bool(true)}, nil)
	}()
	idle.Await("a node to close", func() bool { return w.rowsOf(`SELECT FROM node WHERE closed <> ''`) > 0 })
	said := idle.Shell(shell, `fails keyward serve --database "$DATABASE" --seal-key "$SEAL_KEY" --listen 127.0.0.1:0 --outage-dir `+stopped.dir+` 2>&1`, "")
	if !strings.Contains(said, advice) || !strings.Contains(said, "keyward admin reopen") {
		t.Errorf("a start at the closed installation: %s", said)
	}
	if len(closed) > 0 {
		t.Fatalf("the installation was closed while a node had events in its journal: %v", <-closed)
	}
	accept()
	if err := <-closed; err != nil {
		t.Fatal(err)
	}

	restored := w.primary.Database(t, "")
	said = idle.Shell(shell, `keyward admin backup --to move.kwb --close --database "$DATABASE" --seal-key "$SEAL_KEY" 2>&1
		keyward admin restore move.kwb --database '`+restored+`' --seal-key "$SEAL_KEY"`, "")
	if strings.Count(said, "may have left audit events") != 1 || !strings.Contains(said, stopped.dir) {
		t.Errorf("the backup must name one directory, %s: %s", stopped.dir, said)
	}
	moved := &node{Installation: idle.Join(restored, keywardtest.Options{Args: []string{"--outage-dir", stopped.dir}})}
	moved.awaitEmptyJournal()
	later := time.Now().Add(time.Hour)
	expectEachOnce(t, "lookups", moved.lookUpNamed("Encrypt", later), ids)
	moved.Await("the event about the journal", func() bool {
		return strings.Contains(moved.lookUpNamed("ReportTrailFault", later), `"cause":"UnknownNode"`)
	})
}

// TestReopenWithAJournal reopens an installation whose closing waits for a journal that the database does not take.
func TestReopenWithAJournal(t *testing.T) {
	w := newWorld(t, setup{grace: longGrace, shared: true})
	n := w.nodes[0]
	defer n.Kill() // a stop would wait for the call that closes
	key := n.createKey()
	w.refuseUses()
	n.Await("an answer", func() bool { return n.encrypt(key) == nil })

	client := operatorclient.New(n.patient())
	go func() {
		_ = client.Call(t.Context(), "BeginBackup", &operator.BeginBackupInput{Close: aws.Bool(true)}, nil)
	}()
	n.Await("the node to close", func() bool { return strings.Contains(n.Log(), "closing the installation") })
	n.Shell(t.TempDir(), `keyward admin reopen --database "$DATABASE" --seal-key "$SEAL_KEY"`, "")
	n.Await("the node to serve calls again", func() bool { return n.encrypt(key) == nil })
}
