//go:build long

package postgres

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/delay"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/storagetest"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// alter executes a statement over a node's connection.
func alter(t *testing.T, n *Node, statement string, args ...any) {
	t.Helper()
	_, err := n.engine.control.Exec(statement, args...)
	noError(t, err)
}

func recordEach(t *testing.T, n *Node, ids string) {
	t.Helper()
	for id := range strings.SplitSeq(ids, "") {
		noError(t, n.Record(t.Context(), &audit.Event{ID: id, Name: "Test"}))
	}
}

// leftBehind returns the directory of a node that has stored the event a, and has stopped with b, c and d in its journal.
func leftBehind(t *testing.T, url string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	n, err := Join(t.Context(), url, NodeOptions{Log: slog.New(slog.DiscardHandler)})
	noError(t, err)
	recordEach(t, n, "a")
	noError(t, n.OpenOutageDir(t.Context(), dir, "ours"))
	n.SendJournal()
	alter(t, n, `DELETE FROM node WHERE id = ?`, n.ID)
	recordEach(t, n, "bcd")
	if err := n.Close(); err == nil || !strings.Contains(err.Error(), "still has 12 KiB of audit events") {
		t.Fatalf("a stop with events in the journal: %v", err)
	}
	return dir
}

// sendFrom starts a node with a directory, and waits until its journal is empty.
func sendFrom(t *testing.T, url, dir string) *Node {
	t.Helper()
	n := join(t, url)
	noError(t, n.OpenOutageDir(t.Context(), dir, "ours"))
	n.SendJournal()
	awaitJournal(t, n)
	return n
}

func awaitJournal(t *testing.T, n *Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	noError(t, n.AwaitJournal(ctx))
}

// expectTrail compares the events of the database, and the causes of the faults that a node has reported.
func expectTrail(t *testing.T, n *Node, ids string, causes ...string) {
	t.Helper()
	var reported []string
	for len(n.TrailFaults()) > 0 {
		reported = append(reported, (<-n.TrailFaults()).Cause)
	}
	if got := strings.Join(storagetest.EventIDs(t, n.DB), ""); got != ids || !slices.Equal(reported, causes) {
		t.Errorf("events %q and faults %v, want %q and %v", got, reported, ids, causes)
	}
}

func TestJournalOfAnEarlierNode(t *testing.T) {
	damage := func(record int64) func(*testing.T, string, string) string {
		return func(t *testing.T, url, dir string) string {
			f, err := os.OpenFile(filepath.Join(dir, spoolJournal, "0000000000000001.journal"), os.O_WRONLY, 0)
			noError(t, err)
			_, err = f.WriteAt([]byte("damage"), record*4096+20)
			noError(t, err)
			noError(t, f.Close())
			return url
		}
	}
	change := func(statement string) func(*testing.T, string, string) string {
		return func(t *testing.T, url, _ string) string {
			n := join(t, url)
			alter(t, n, statement)
			noError(t, n.Tidy(t.Context()))
			return url
		}
	}
	const firstArrived = `UPDATE node_batch SET number = (SELECT max(number) + 1 FROM node_batch) WHERE removed IS NOT NULL`
	// The second batch finds a server that lacks the first, as after a failover to a standby that was away.
	const loseIt = `; CREATE SEQUENCE tries;
		CREATE FUNCTION lose() RETURNS trigger LANGUAGE plpgsql AS
			'BEGIN UPDATE node_batch SET number = number - 1 WHERE node = OLD.node; RETURN NULL; END';
		CREATE TRIGGER lose BEFORE UPDATE OF number ON node_batch FOR EACH ROW WHEN (nextval('tries') = 1) EXECUTE FUNCTION lose()`
	for name, c := range map[string]struct {
		before func(t *testing.T, url, dir string) (newURL string)
		ids    string
		causes []string
	}{
		"a copy was sent": {func(t *testing.T, url, dir string) string {
			other := t.TempDir()
			noError(t, os.CopyFS(other, os.DirFS(dir)))
			expectTrail(t, sendFrom(t, url, other), "abcd")
			return url
		}, "abcd", nil},
		"the first batch had arrived": {change(firstArrived), "acd", nil},
		"it is lost while sending":    {change(firstArrived + loseIt), "abcd", nil},
		"after 29 days":               {change(`UPDATE node_batch SET removed = removed - interval '29 days'`), "abcd", nil},
		"after 31 days":               {change(`UPDATE node_batch SET removed = removed - interval '31 days'`), "abcd", []string{UnknownNode}},
		"the database went back":      {change(`UPDATE node_batch SET number = 0; DELETE FROM audit_batch`), "bcd", []string{EventsMissing}},
		"the database was restored":   {func(t *testing.T, _, _ string) string { return postgrestest.Database(t, "") }, "bcd", []string{UnknownNode}},
		"a record is damaged":         {damage(2), "abd", []string{JournalDamaged, EventsMissing}},
		"the last record is damaged":  {damage(3), "abc", []string{JournalDamaged}},
	} {
		t.Run(name, func(t *testing.T) {
			url := postgrestest.Database(t, "")
			dir := leftBehind(t, url)
			expectTrail(t, sendFrom(t, c.before(t, url, dir), dir), c.ids, c.causes...)
		})
	}
}

func TestAbandonedJournals(t *testing.T) {
	url := postgrestest.Database(t, "")
	dir, other := leftBehind(t, url), join(t, url)
	if places, err := other.AbandonedJournals(t.Context()); err != nil || len(places) != 1 || !strings.HasPrefix(places[0], dir+" on ") {
		t.Errorf("after a stop with events in %s: %q, %v", dir, places, err)
	}
	sendFrom(t, url, dir)
	if places, err := other.AbandonedJournals(t.Context()); err != nil || len(places) > 0 {
		t.Errorf("after another node has sent them: %q, %v", places, err)
	}
}

func TestUsesInTheJournalAreAwaited(t *testing.T) {
	n := join(t, postgrestest.Database(t, ""))
	noError(t, n.OpenOutageDir(t.Context(), t.TempDir(), "ours"))
	key := audit.Use{KeyID: "key"}
	alter(t, n, `ALTER TABLE audit_batch ADD CONSTRAINT refuse CHECK (false) NOT VALID`)
	noError(t, n.Record(t.Context(), &audit.Event{ID: "a", Name: "Encrypt", Time: time.Now(), Used: []audit.Use{key}}))
	if err := n.log.AwaitDelivery(t.Context()); err == nil {
		t.Error("the wait ended while the use is in the journal")
	}
	if _, err := n.log.LastUse(t.Context(), key); err != nil {
		t.Errorf("reading without a wait: %v", err)
	}
	alter(t, n, `ALTER TABLE audit_batch DROP CONSTRAINT refuse`)
	n.SendJournal()
	awaitJournal(t, n)
	noError(t, n.log.AwaitDelivery(t.Context()))
	if last, err := n.log.LastUse(t.Context(), key); err != nil || last.Operation != "Encrypt" {
		t.Errorf("after the journal was sent: %+v, %v", last, err)
	}
}

// TestStopSendsAgain breaks the connection with which a node that stops sends its journal.
func TestStopSendsAgain(t *testing.T) {
	var losses atomic.Int64
	link := postgrestest.NewProxy(t, postgrestest.Database(t, ""), func(sent []byte) ([]byte, postgrestest.Fate) {
		if bytes.Contains(sent, []byte("INSERT INTO audit_batch")) && losses.Add(-1) >= 0 {
			return sent, postgrestest.Lose
		}
		return sent, postgrestest.Deliver
	})
	n := sendFrom(t, link.URL, t.TempDir()) // its cleanup fails if events stay in the journal
	n.log.spool.Load().stop()
	losses.Store(100)
	recordEach(t, n, "a")
	if n.JournalSize() == 0 {
		t.Error("the journal is empty")
	}
	losses.Store(1)
}

func TestOutageDirIsRefused(t *testing.T) {
	url := postgrestest.Database(t, "")
	dir, other := leftBehind(t, url), join(t, url)
	refused := func(dir, installation, why string) {
		t.Helper()
		if err := other.OpenOutageDir(t.Context(), dir, installation); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%v, want %q", err, why)
		}
	}
	refused(dir, "theirs", "belongs to another installation")
	expectTrail(t, sendFrom(t, url, dir), "abcd")
	refused(dir, "ours", "another process uses it")

	data := t.TempDir() // of keyward up
	noError(t, os.Mkdir(filepath.Join(data, spoolJournal), 0o700))
	refused(data, "ours", "choose an empty directory")
}

// TestJournalEmptiesUnderLoad cuts a node off while callers never pause. The batch that waited in the network arrives, too.
func TestJournalEmptiesUnderLoad(t *testing.T) {
	link := postgrestest.NewProxy(t, postgrestest.Database(t, ""), nil)
	n := sendFrom(t, link.URL, t.TempDir())
	defer link.Mend()
	// With a database that is slower than the disk, the journal gets new batches during each statement.
	alter(t, n, `CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.05); RETURN NEW; END';
		CREATE TRIGGER slow BEFORE INSERT ON audit_batch FOR EACH ROW EXECUTE FUNCTION slow()`)
	var begun atomic.Int64
	var callers sync.WaitGroup
	load, stop := context.WithTimeout(t.Context(), time.Minute)
	defer callers.Wait()
	defer stop()
	for range 8 {
		callers.Go(func() {
			for load.Err() == nil {
				if err := n.Record(t.Context(), &audit.Event{ID: fmt.Sprint(begun.Add(1)), Name: "Test"}); err != nil {
					t.Error(err)
					stop()
				}
			}
		})
	}
	await := func(what string, reached func() bool) {
		for !reached() {
			if !delay.Sleep(load, time.Millisecond) {
				wait.Timeout(t, "waited in vain for %s", what)
			}
		}
	}
	link.Cut()
	await("the journal to grow", func() bool { return n.JournalSize() > 1<<20 })
	link.Mend()
	journal := n.log.spool.Load().journal
	end, calls := journal.End(), begun.Load()
	await("100 calls that need no journal", func() bool {
		if now := journal.End(); now != end {
			end, calls = now, begun.Load()
		}
		return begun.Load() > calls+100
	})
	stop()
	callers.Wait()
	awaitJournal(t, n)
	ids := storagetest.EventIDs(t, n.DB)
	slices.Sort(ids)
	if all, different := len(ids), len(slices.Compact(ids)); all != different || int64(all) != begun.Load() || len(n.TrailFaults()) > 0 {
		t.Errorf("%d calls have %d events, %d of them different, and %d faults", begun.Load(), all, different, len(n.TrailFaults()))
	}
}
