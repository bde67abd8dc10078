package postgres

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
)

// server identifies a primary server. A standby that replaces it has the same system identifier and a greater number of its timeline
// (PostgreSQL documentation, "Timelines"). pg_upgrade makes a new system, whose timeline is 1.
type server struct {
	system   string // empty if the server does not reveal it
	timeline int64
}

// serverData is the key of a connection's server in pgconn.PgConn.CustomData.
const serverData = "server"

func serverOf(conn *pgconn.PgConn) server {
	s, _ := conn.CustomData()[serverData].(server)
	return s
}

// timelines keeps a node from using a server after it has reached the one that replaced it. Otherwise it could read old records from one
// server, while the other one confirms that they are up to date.
type timelines struct {
	mu       sync.Mutex // guards the other fields
	current  server
	highest  int64    // of all timelines so far
	upgraded []string // systems whose data has moved to another one
	last     lastPoll
	hidden   bool // the server of the newest connection does not reveal its timeline
}

// lastPoll is the last poll whose commit was acknowledged.
type lastPoll struct {
	node   string
	beat   int64
	server server
}

// noteCommit stores the last poll.
func (t *timelines) noteCommit(p lastPoll) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last = p
}

// validate is a check for addCheck.
func (t *timelines) validate(ctx context.Context, conn *pgconn.PgConn) error {
	s, err := identify(ctx, conn)
	if err != nil {
		return fmt.Errorf("reading the server's timeline: %w", err)
	}
	t.mu.Lock()
	t.hidden = s.timeline == 0
	if t.hidden && s.system == t.current.system { // assume that it is the current server
		s.timeline = t.current.timeline
	}
	last := t.last
	t.mu.Unlock()
	conn.CustomData()[serverData] = s
	beat := int64(-1)
	if last.node != "" && s.system != last.server.system {
		if beat, err = readBeat(ctx, conn, last.node); err != nil {
			return fmt.Errorf("reading the node's last poll: %w", err)
		}
	}
	return t.admit(s, beat)
}

// admit makes s the current server, unless another one has replaced it. beat is the node's beat there, or -1.
func (t *timelines) admit(s server, beat int64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case s.system == t.current.system:
		if s.timeline < t.current.timeline {
			return fmt.Errorf("%w: its timeline is %d, the newest is %d", errReplaced, s.timeline, t.current.timeline)
		}
	case slices.Contains(t.upgraded, s.system):
		return fmt.Errorf("%w, as after pg_upgrade; to return to it, restart this node", errReplaced)
	case t.last.server == t.current && beat >= t.last.beat && s.system != "" && t.current.system != "":
		t.upgraded = append(t.upgraded, t.current.system)
	case s.timeline < t.highest:
		return fmt.Errorf("%w: its timeline is %d, the newest is %d, and it lacks this node's last poll; to use it, restart this node",
			errReplaced, s.timeline, t.highest)
	}
	t.current, t.highest = s, max(t.highest, s.timeline)
	return nil
}

// selectTimeline asks for the role first, because a standby may be promoted between the statements.
const selectTimeline = `SELECT pg_is_in_recovery(), has_function_privilege('pg_control_system()', 'EXECUTE');
	SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)`

// identify fails at standbys. The timeline is 0 if the server refuses the functions of the write-ahead log, as Amazon Aurora does by default.
func identify(ctx context.Context, conn *pgconn.PgConn) (s server, err error) {
	results, err := conn.Exec(ctx, selectTimeline).ReadAll()
	if len(results) == 0 || len(results[0].Rows) == 0 {
		return s, err
	}
	standby, hasSystem := string(results[0].Rows[0][0]) == "t", string(results[0].Rows[0][1]) == "t"
	switch {
	case standby:
		return s, pgconn.ErrStandbyConnection
	case refusesFunction(err):
		err = nil
	case err == nil:
		s.timeline, err = strconv.ParseInt(string(results[1].Rows[0][0]), 16, 64)
	}
	if err == nil && hasSystem {
		s.system, err = readSystem(ctx, conn)
	}
	return s, err
}

// readSystem returns the system identifier, or "" if the server refuses the function.
func readSystem(ctx context.Context, conn *pgconn.PgConn) (string, error) {
	results, err := conn.Exec(ctx, `SELECT system_identifier FROM pg_control_system()`).ReadAll()
	switch {
	case refusesFunction(err):
		return "", nil
	case err != nil:
		return "", err
	}
	return string(results[0].Rows[0][0]), nil
}

// refusesFunction reports whether a primary has answered that a function is missing, forbidden or switched off.
func refusesFunction(err error) bool {
	return slices.Contains([]string{wrongServerState, featureNotSupported, undefinedFunction, insufficientPrivilege}, sqlState(err))
}

// readBeat returns the beat of a node, or -1. The connection is not a pgx.Conn yet.
func readBeat(ctx context.Context, conn *pgconn.PgConn, node string) (int64, error) {
	result := conn.ExecParams(ctx, `SELECT greatest(live, removed) FROM (`+selectBeat+`) AS stored (database, live, removed)`,
		[][]byte{[]byte(node)}, nil, nil, nil).Read()
	if result.Err != nil {
		return 0, result.Err
	}
	return strconv.ParseInt(string(result.Rows[0][0]), 10, 64)
}

// advice warns of a server that does not reveal its timeline.
func (t *timelines) advice() Advice {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := Advice{Setting: "wal_level"}
	if t.hidden {
		a.Warning = "the database server denies access to pg_current_wal_lsn or pg_walfile_name: after a failover, " +
			"this node may keep using the former primary if it is still running; allow these functions, " +
			"or make sure that a failover stops the former primary"
	}
	return a
}

// replaced reports whether the server of a connection was replaced.
func (t *timelines) replaced(conn *pgconn.PgConn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return serverOf(conn) != t.current
}
