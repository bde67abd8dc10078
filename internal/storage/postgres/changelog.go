package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"keyward/internal/base/delay"
	"keyward/internal/nodes/follow"
)

// channel is where nodes announce changes. An announcement in the transaction of the change would let only one transaction commit at a
// time.
const channel = "keyward"

// announcePause is the shortest time between two announcements of a node.
const announcePause = 5 * time.Millisecond

// announcer implements sqlstore.ChangeLog.
type announcer struct {
	db      *sql.DB
	pending chan struct{} // has capacity 1
	end     context.CancelFunc
	ended   chan struct{}
}

// newAnnouncer returns an announcer that closes db.
func newAnnouncer(db *sql.DB) *announcer {
	ctx, end := context.WithCancel(context.Background())
	a := &announcer{db: db, pending: make(chan struct{}, 1), end: end, ended: make(chan struct{})}
	go a.run(ctx)
	return a
}

// Add implements sqlstore.ChangeLog.
func (a *announcer) Add(ctx context.Context, tx *sql.Tx, kind, ref, operation string) error {
	if _, err := tx.ExecContext(ctx, `INSERT INTO change_log (kind, ref, operation) VALUES (?, ?, ?)`, kind, ref, operation); err != nil {
		return fmt.Errorf("adding to the log of changes: %w", err)
	}
	return nil
}

// Announce implements sqlstore.ChangeLog. It does not wait.
func (a *announcer) Announce() { delay.Wake(a.pending) }

func (a *announcer) run(ctx context.Context) {
	defer close(a.ended)
	for {
		select {
		case <-a.pending:
		case <-ctx.Done():
			return
		}
		// After an error, other nodes find the change a little later.
		limited, cancel := context.WithTimeout(ctx, nodeLimits.Read)
		_, _ = a.db.ExecContext(limited, `SELECT pg_notify(?, '')`, channel)
		cancel()
		if !delay.Sleep(ctx, announcePause) {
			return
		}
	}
}

// Close implements sqlstore.ChangeLog.
func (a *announcer) Close() {
	a.end()
	<-a.ended
	_ = a.db.Close() // it has no work that could be lost
}

// poller implements follow.Log over a connection of its own.
type poller struct {
	config  *pgx.ConnConfig
	servers *timelines
	node    string
	conn    *pgx.Conn // nil before the first poll and after a failed one
	// snapshot is the database's snapshot (pg_snapshot) after which the next poll looks for changes, or nil.
	snapshot *string
	resumed  bool // snapshot is from an earlier connection
	beats    beats
	grace    time.Duration // see Node.SetGrace
	woken    bool          // by an announcement since the last poll began
	rewrite  rewriteNotice
}

func newPoller(config *pgx.ConnConfig, servers *timelines, node string) *poller {
	l := &poller{config: config.Copy(), servers: servers, node: node, beats: beats{witness: noWitness{}}}
	l.config.OnNotification = func(*pgconn.PgConn, *pgconn.Notification) { l.woken = true }
	return l
}

const (
	// selectNew returns the changes that are not visible in the snapshot of the last poll ($2). The numbers of changes and transactions
	// cannot be used for this, because they do not have the order of the commits. The upper limit leaves out rows from the dump of
	// another server, which every poll would return.
	selectNew = ` SELECT facts.*, coalesce(c.seq, 0), coalesce(c.kind, ''), coalesce(c.ref, ''), coalesce(c.operation, '')
		FROM (SELECT pg_current_snapshot()::text, EXISTS (SELECT FROM this),
				(SELECT count(*) FROM node WHERE seen > clock_timestamp() - interval '5 s'),
				NOT pg_try_advisory_xact_lock_shared(` + rewriteLock + `)) AS facts
			LEFT JOIN change_log c
				ON c.xid >= pg_snapshot_xmin($2::text::pg_snapshot) AND NOT pg_visible_in_snapshot(c.xid, $2::text::pg_snapshot)
					AND c.xid < pg_snapshot_xmax(pg_current_snapshot())`
	pollOnly = `WITH this AS (SELECT FROM node WHERE id = $1)` + selectNew
	// pollAndCommit also updates the node's row.
	pollAndCommit = `WITH this AS (
			UPDATE node SET beat = greatest(beat, $3), seen = clock_timestamp(), horizon = coalesce(pg_snapshot_xmin($2::text::pg_snapshot), horizon),
				grace = $4
			WHERE id = $1 RETURNING id)` + selectNew
)

// Poll implements follow.Log.
func (l *poller) Poll(ctx context.Context, commit bool) (follow.Result, error) {
	if err := l.connect(ctx); err != nil {
		return follow.Result{}, err
	}
	l.woken = false
	found := follow.Result{Incomplete: l.snapshot == nil, Resumed: l.resumed}
	beat := l.beats.next()
	snapshot, here, seen, err := l.read(ctx, commit, beat, &found)
	if err != nil {
		return follow.Result{}, errors.Join(fmt.Errorf("reading the log of changes: %w", err), l.close())
	}
	if !here {
		l.snapshot, l.resumed = nil, false
		l.beats.interrupt()
		return follow.Result{}, follow.ErrRemoved
	}
	if l.resumed && l.beats.missesAny(seen) {
		l.beats.reportLoss(l.beats.stored)
		found.Incomplete, found.Resumed = true, false
	}
	l.beats.remember(beat, seen)
	l.snapshot, l.resumed = &snapshot, false
	if commit {
		l.beats.committed, l.beats.snapshot = beat, &snapshot
		l.servers.noteCommit(lastPoll{l.node, beat, serverOf(l.conn.PgConn())})
		l.beats.witness.Committed(Beat{l.beats.database, l.node, beat})
	}
	return found, nil
}

func (l *poller) read(ctx context.Context, commit bool, beat int64, into *follow.Result) (snapshot string, here bool, seen []SeenChange, err error) {
	query, args := pollOnly, []any{l.node, l.snapshot}
	if commit {
		query, args = pollAndCommit, append(args, beat, l.grace)
	}
	rows, err := l.conn.Query(ctx, query, args...)
	if err != nil {
		return "", false, nil, err
	}
	defer rows.Close()
	var rewriting bool
	for rows.Next() {
		c := SeenChange{beat: beat}
		if err := rows.Scan(&snapshot, &here, &into.Nodes, &rewriting, &c.Seq, &c.Kind, &c.Ref, &c.Operation); err != nil {
			return "", false, nil, err
		}
		if c.Seq != 0 {
			seen, into.Changes = append(seen, c), append(into.Changes, c.Change)
		}
	}
	l.rewrite.set(rewriting)
	return snapshot, here, seen, requireStandby(l.conn.PgConn(), rows.Err())
}

// connect opens a connection unless the current one is usable. It may lead to another server.
func (l *poller) connect(ctx context.Context) error {
	if l.conn != nil && !l.conn.IsClosed() && !l.servers.replaced(l.conn.PgConn()) {
		return nil
	}
	if err := l.close(); err != nil {
		return err
	}
	conn, err := anyServer{config: l.config}.open(ctx)
	if err != nil {
		return err
	}
	l.conn = conn
	// After a timeout, the server may still wait for the standby, and holds the lock of the node's row. Without a limit, each later poll
	// would leave another server process that waits for this lock.
	if _, err := conn.Exec(ctx, `SET lock_timeout = '2s'`); err != nil {
		return errors.Join(fmt.Errorf("connecting to the database: %w", err), l.close())
	}
	l.snapshot, err = l.beats.resume(ctx, conn, l.node)
	if err != nil {
		return errors.Join(err, l.close())
	}
	l.resumed = l.snapshot != nil
	// Without announcements, the regular polls find the changes.
	_, _ = conn.Exec(ctx, `LISTEN `+channel)
	return nil
}

// Wait implements follow.Log.
func (l *poller) Wait(ctx context.Context) {
	if l.woken {
		return
	}
	if l.conn == nil || l.conn.PgConn().WaitForNotification(context.WithValue(ctx, noQuery{}, true)) != nil {
		<-ctx.Done()
	}
}

func (l *poller) close() error {
	if l.conn == nil {
		return nil
	}
	conn := l.conn
	l.conn = nil
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return conn.Close(ctx)
}
