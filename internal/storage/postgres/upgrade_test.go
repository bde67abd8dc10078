//go:build long

package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"keyward/internal/keywardtest/wait"
	"keyward/internal/nodes/lease"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlstore"
)

// joinAsLastRelease is how a node of that release joins.
const joinAsLastRelease = `INSERT INTO node (id, seal, proof, trial)
	VALUES ('00000000-0000-8000-8000-000000000000', 1, '', '{"node": "kms2"}')`

var discard = slog.New(slog.DiscardHandler)

func wantFinished(t *testing.T, n *Node, want bool) {
	t.Helper()

	must(n.FinishUpgrade(t.Context()))
	if got := must(n.UpgradeFinished(t.Context())); got != want {
		t.Fatalf("finished: %v, want %v", got, want)
	}
}

func TestUpgradeWaitsForOlderNodes(t *testing.T) {
	url, db := olderSchema(t, sqlstore.LastReleaseSchema)
	must(db.Exec(joinAsLastRelease))
	n := join(t, url)

	wantFinished(t, n, false)
	want := []OlderNode{{Name: "kms2", Release: "0.11.0 or older"}}
	if got := must(n.OlderNodes(t.Context())); !slices.Equal(got, want) {
		t.Errorf("older nodes: %v", got)
	}

	// The node is partitioned, but still in its grace period.
	must(db.Exec(`UPDATE node SET seen = seen - interval '5 min', grace = '10 min' WHERE id <> $1`, n.ID))
	noError(t, n.Tidy(t.Context()))
	must(db.Exec(`UPDATE node SET overdue = overdue - interval '1 min'`))
	noError(t, n.Tidy(t.Context()))
	wantFinished(t, n, false)

	must(db.Exec(`UPDATE node SET grace = '4 min' WHERE id <> $1`, n.ID))
	noError(t, n.Tidy(t.Context()))
	wantFinished(t, n, true)

	if _, err := db.Exec(joinAsLastRelease); err == nil {
		t.Error("the last release has joined after the upgrade")
	}
	join(t, url)
}

func TestUpgradeWaitsAfterAnOutage(t *testing.T) {
	url, db := olderSchema(t, sqlstore.LastReleaseSchema)
	must(db.Exec(joinAsLastRelease))
	n := join(t, url)

	// The older node reconnects after each outage, but later than this one.
	for range 2 {
		must(db.Exec(`UPDATE node SET seen = seen - interval '5 min', overdue = overdue - interval '5 min'`))
		must(db.Exec(`UPDATE node SET seen = clock_timestamp() WHERE id = $1`, n.ID))
		noError(t, n.Tidy(t.Context()))
		wantFinished(t, n, false)

		must(db.Exec(`UPDATE node SET seen = clock_timestamp()`))
	}
}

func TestCommandsDoNotBeginAnUpgrade(t *testing.T) {
	url, db := olderSchema(t, sqlstore.LastReleaseSchema)
	useCommand := func() {
		t.Helper()
		command := must(Join(t.Context(), url, NodeOptions{Log: discard, Command: true}))
		noError(t, errors.Join(command.PutSetting(t.Context(), "a", []byte("b")), command.Close()))
	}

	useCommand()
	if version := must(schemaVersion(t.Context(), db)); version != sqlstore.LastReleaseSchema {
		t.Errorf("the schema was migrated to %d", version)
	}

	_, err := db.Exec(`SELECT release FROM node`)
	if !sqlstore.LacksColumn(err) {
		t.Errorf("the missing migration was not recognized: %v", err)
	}

	wantFinished(t, join(t, url), true)
	useCommand()
}

func TestUpgradeFindsANodeThatIsJoining(t *testing.T) {
	url, db := olderSchema(t, sqlstore.LastReleaseSchema)
	n := join(t, url)
	joining := must(db.Begin())
	must(joining.Exec(joinAsLastRelease))

	finished := make(chan error, 1)
	go func() {
		finished <- lease.Do(t.Context(), n.Leases(), discard, "tidy", func(ctx context.Context) error {
			_, err := n.FinishUpgrade(ctx)
			return err
		})
	}()
	wait.For(t, "the upgrade to wait for the node", func() (blocked bool) {
		noError(t, db.QueryRow(`SELECT EXISTS (SELECT FROM pg_stat_activity
			WHERE datname = current_database() AND wait_event_type = 'Lock')`).Scan(&blocked))
		return blocked || len(finished) > 0
	})

	noError(t, errors.Join(joining.Commit(), <-finished))
	wantFinished(t, n, false)
}

func TestNoMigrationBesideNodesThatAreTooOld(t *testing.T) {
	url, db := olderSchema(t, sqlstore.LastReleaseSchema)
	must(db.Exec(`INSERT INTO node (id) VALUES ('00000000-0000-4000-8000-000000000000')`))

	_, err := Join(t.Context(), url, NodeOptions{Log: discard})
	if !errors.Is(err, ErrNodesTooOld) {
		t.Fatal(err)
	}
	if version := must(schemaVersion(t.Context(), db)); version != sqlstore.LastReleaseSchema {
		t.Errorf("the schema was migrated to %d", version)
	}

	must(db.Exec(`UPDATE node SET seen = seen - interval '30 s'`))
	wantFinished(t, join(t, url), true)
}

func TestSingleServerFinishesTheUpgrade(t *testing.T) {
	url, _ := olderSchema(t, sqlstore.LastReleaseSchema)

	db := must(Open(t.Context(), url, Options{Journal: t.TempDir()}))
	if !must(db.UpgradeFinished(t.Context())) {
		t.Error("the last release is not shut out")
	}
	noError(t, db.Close())
}

// TestCopyBeforeTheMigration backs up a database that only the last release has used so far.
func TestCopyBeforeTheMigration(t *testing.T) {
	url, _ := olderSchema(t, sqlstore.LastReleaseSchema)
	copied := filepath.Join(t.TempDir(), "copy.db")
	must(Source{URL: url}.Copy(t.Context(), copied, time.Time{}))

	noError(t, sqlite.Read(copied, func(db *sql.DB) error {
		var versions string
		err := db.QueryRow(`SELECT max(version_id) || ' ' ||
			(SELECT value FROM setting WHERE name = 'oldest schema') FROM goose_db_version`).Scan(&versions)

		if want := fmt.Sprint(sqlstore.LastReleaseSchema, sqlstore.LastReleaseSchema); versions != want {
			t.Errorf("the copy has and requires the schemas %q, want %q", versions, want)
		}
		return err
	}))
}

func TestCopyOfOtherReleases(t *testing.T) {
	tooOld, _ := olderSchema(t, sqlstore.LastReleaseSchema-1)

	tooNew := postgrestest.Database(t, "")
	alter(t, join(t, tooNew), `INSERT INTO goose_db_version (version_id, is_applied) VALUES (9999, true)`)

	for _, url := range []string{tooOld, tooNew} {
		_, err := Source{URL: url}.Copy(t.Context(), filepath.Join(t.TempDir(), "copy.db"), time.Time{})
		if !errors.Is(err, ErrOtherRelease) {
			t.Error(err)
		}
	}
}
