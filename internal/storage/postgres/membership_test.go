//go:build long

package postgres

import (
	"errors"
	"testing"

	"keyward/internal/api/audit"
	"keyward/internal/nodes/follow"
	"keyward/internal/storage/postgrestest"
)

// TestRemovedNodeJoinsAgain removes a node as all releases do.
func TestRemovedNodeJoinsAgain(t *testing.T) {
	n := join(t, postgrestest.Database(t, ""))
	noError(t, errors.Join(n.NoteSeal(t.Context(), 7), n.NoteSelfCheck(t.Context(), []byte("{}"))))
	_, err := n.ChangeLog().Poll(t.Context(), true)
	noError(t, err)
	recordEach(t, n, "a")
	alter(t, n, `DELETE FROM node`)

	if found, err := n.ChangeLog().Poll(t.Context(), true); err != nil || !found.Incomplete {
		t.Fatalf("the first poll: %+v, %v", found, err)
	}
	recordEach(t, n, "b")
	noError(t, n.ChangeSetting(t.Context(), &audit.Event{ID: "c", Name: "Test"}, "a", []byte("b")))
	expectTrail(t, n, "abc")
	var whole bool
	noError(t, n.engine.control.QueryRow(`SELECT seal = 7 AND trial = '{}' AND removed IS NULL FROM node, node_batch`).Scan(&whole))
	if !whole {
		t.Error("the node's rows have other values than before")
	}
}

func TestRemovedNodeStaysOut(t *testing.T) {
	for name, statement := range map[string]string{
		"the installation is closed":    `INSERT INTO setting (name, value) VALUES ('closed', 'now')`,
		"a newer release keeps it out":  `UPDATE setting SET value = '9999' WHERE name = 'oldest schema'`,
		"the database has other tables": `UPDATE goose_db_version SET tstamp = tstamp + interval '1 second'`,
	} {
		t.Run(name, func(t *testing.T) {
			n := join(t, postgrestest.Database(t, ""))
			_, err := n.ChangeLog().Poll(t.Context(), true)
			noError(t, errors.Join(err, n.poller.close()))
			alter(t, n, `DELETE FROM node; `+statement)
			if _, err := n.ChangeLog().Poll(t.Context(), true); !errors.Is(err, follow.ErrRemoved) {
				t.Errorf("a poll: %v", err)
			}
			if err := n.Record(t.Context(), &audit.Event{Name: "Test"}); !errors.Is(err, ErrGivenUp) {
				t.Errorf("a call: %v", err)
			}
		})
	}
}
