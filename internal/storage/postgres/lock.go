package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// ErrInUse is returned by Open if another process has opened the database.
var ErrInUse = errors.New("another keyward uses this database")

// lockNumber is the advisory lock of the process that uses a database.
const lockNumber = 0x6b657977617264 // "keyward"

// pingTime is the time between two tests of the lock's connection, and the time limit of each. This process notices after ten seconds
// that it cannot reach the server. The server notices it after 25 seconds, and only then lets another process in.
const pingTime = 5 * time.Second

// lock keeps other processes out of a database, because each process caches records. The server releases it when the connection
// breaks.
type lock struct {
	mu      sync.Mutex // held while conn is used
	conn    *pgx.Conn
	process uint32 // the process ID of the server's side of conn
	fence   *fence
	end     context.CancelFunc
	ended   chan struct{} // closed when watch has returned
}

// takeLock takes the lock. Later connections with config lead to the same server. If the lock's connection breaks before release, they are
// closed, and lost is called.
func takeLock(ctx context.Context, config *pgx.ConnConfig, lost func(error)) (*lock, error) {
	fence := &fence{dial: config.DialFunc, open: make(map[net.Conn]struct{})}
	config.DialFunc = fence.connect
	own := config.Copy()
	addSettings(own, `SET tcp_keepalives_idle = 10; SET tcp_keepalives_interval = 5; SET tcp_keepalives_count = 3`)
	conn, err := anyServer{config: own}.open(ctx)
	if err != nil {
		return nil, err
	}
	l := &lock{conn: conn, fence: fence, ended: make(chan struct{})}
	var free bool
	err = conn.QueryRow(ctx, `SELECT pg_try_advisory_lock($1), pg_backend_pid()`, lockNumber).Scan(&free, &l.process)
	if err == nil && !free {
		err = ErrInUse
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close(ctx))
	}
	addCheck(config, l.requireServer)
	var watched context.Context
	watched, l.end = context.WithCancel(context.Background())
	go l.watch(watched, lost)
	return l, nil
}

// requireServer is a check for addCheck. It refuses servers that do not have the lock. After a failover, the old primary may still answer, and
// changes on one server would be missing on the other.
func (l *lock) requireServer(ctx context.Context, conn *pgconn.PgConn) error {
	results, err := conn.Exec(ctx, fmt.Sprintf(`SELECT FROM pg_locks WHERE locktype = 'advisory' AND pid = %d`, l.process)).ReadAll()
	if err != nil {
		return fmt.Errorf("searching for the lock of the database: %w", err)
	}
	if len(results[0].Rows) == 0 {
		return errors.New("this process has locked the database on another server")
	}
	return nil
}

func (l *lock) watch(ctx context.Context, lost func(error)) {
	defer close(l.ended)
	tick := time.NewTicker(pingTime)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if err := l.ping(ctx); err != nil && ctx.Err() == nil {
			l.fence.close()
			lost(fmt.Errorf("the connection that holds the database lock was lost: %w", err))
			return
		}
	}
}

func (l *lock) ping(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, pingTime)
	defer cancel()
	return l.conn.Ping(ctx)
}

func (l *lock) release() error {
	l.end()
	<-l.ended
	return l.conn.Close(context.Background())
}
