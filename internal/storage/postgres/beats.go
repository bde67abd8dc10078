package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"keyward/internal/nodes/follow"
)

// Each poll has a number, its beat: the node's time in milliseconds since 1970, or the previous beat plus one if that is more. A poll that
// commits stores its beat in the node's row. A server has all commits up to some point, so one that has a beat also has all changes that
// the node saw until then.

// beats is what a poller knows about the past of its database.
type beats struct {
	newest    int64   // of any poll
	committed int64   // of the last poll whose commit was acknowledged
	snapshot  *string // of that poll; nil if a new connection cannot continue from it
	system    string  // see server
	database  string  // see storedBeat
	stored    int64   // the beat that the server had when the connection was opened

	seen    []SeenChange // in the order of their beats
	witness Witness
}

// next returns the beat of a new poll.
func (b *beats) next() int64 {
	b.newest = max(b.newest+1, time.Now().UnixMilli())
	return b.newest
}

// interrupt notes that the log of changes may lack some that the node has not seen.
func (b *beats) interrupt() { b.snapshot = nil }

// storedBeat is what a server has of a node.
type storedBeat struct {
	// database is when the tables were created. Failovers and PostgreSQL's own backups keep it, but `keyward admin restore` does not.
	database string
	live     int64 // the beat in the node's row, or -1
	removed  int64 // the beat when that row was last deleted, or -1
}

func (s storedBeat) beat() int64 { return max(s.live, s.removed) }

const selectBeat = `SELECT (SELECT extract(epoch FROM min(tstamp))::text FROM goose_db_version),
	coalesce((SELECT beat FROM node WHERE id = $1), -1), coalesce((SELECT beat FROM node_batch WHERE node = $1), -1)`

// otherDatabaseError ends a node whose database was replaced by a restored one, which may have another root key.
type otherDatabaseError struct{}

func (otherDatabaseError) Error() string {
	return "the database was restored or recreated since this node started: restart the node"
}

func (otherDatabaseError) Is(target error) bool { return target == follow.ErrRemoved }

// resume compares the server of a new connection with the last committed poll. It reports a loss if the server lacks it. It returns the
// snapshot of that poll if the server's log of changes has all later ones, or nil.
func (b *beats) resume(ctx context.Context, conn *pgx.Conn, node string) (snapshot *string, err error) {
	var stored storedBeat
	if err := conn.QueryRow(ctx, selectBeat, node).Scan(&stored.database, &stored.live, &stored.removed); err != nil {
		return nil, fmt.Errorf("reading the node's last poll: %w", err)
	}
	if b.database != "" && stored.database != b.database {
		return nil, otherDatabaseError{}
	}
	if b.stored = stored.beat(); b.committed > 0 && stored.lacks(b.committed) {
		b.reportLoss(b.stored)
	}
	system := serverOf(conn.PgConn()).system
	// Numbers of transactions mean nothing in another system. The log is kept only for nodes that have had a row all the time.
	if system == "" || system != b.system || stored.live < b.committed || stored.removed >= b.committed {
		b.interrupt()
	}
	b.system, b.database = system, stored.database
	return b.snapshot, nil
}
