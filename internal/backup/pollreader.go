package backup

import (
	"context"
	"errors"
	"time"

	"keyward/internal/installation"
)

const (
	// maxConnectionAge limits how long the job can watch a former primary whose nodes still run.
	maxConnectionAge = 10 * time.Minute
	// probeTimeout ends the wait for a connection to a host that has lost power.
	probeTimeout = 5 * time.Second
)

// pollReader is inspect without a PostgreSQL login for each call.
//
// It stays connected only while a server uses the same database. After a failover, it therefore
// follows the server, and it does not keep an operator from dropping the database for a restore.
// SQLite is never kept open, because restores and repairs replace its files.
type pollReader struct {
	open   *installation.Installation // may be nil
	opened time.Time
}

func (r *pollReader) inspect(
	ctx context.Context, c installation.Config, read func(*installation.Installation) error,
) (err error) {
	if r.open != nil && !r.reusable(ctx) {
		_ = r.close() // the connection may be broken
	}

	isNew := r.open == nil
	if isNew {
		r.open, err = installation.Open(ctx, c, installation.Options{Mode: installation.Read})
		if err != nil {
			return err
		}
		r.opened = time.Now()
	}

	err = read(r.open)
	if err != nil || isNew && !r.reusable(ctx) {
		err = errors.Join(err, r.close())
	}
	return err
}

func (r *pollReader) reusable(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	return time.Since(r.opened) < maxConnectionAge && r.open.DB.HasConnectedServer(ctx)
}

func (r *pollReader) close() (err error) {
	if r.open != nil {
		err = r.open.Close()
		r.open = nil
	}
	return err
}
