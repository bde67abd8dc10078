package postgres

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"keyward/internal/base/delay"
	"keyward/internal/base/usertext"
)

// defaultConnectTime limits the connection to a server unless the URL has a connect_timeout. pgx would wait forever.
const defaultConnectTime = 10 * time.Second

// parseURL returns the configuration of connections to the server of a URL, or to the one of several that accepts changes.
func parseURL(url string) (*pgx.ConnConfig, error) {
	config, err := readURL(url)
	if err != nil {
		return nil, err
	}
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, defaultConnectTime)
	if config.ValidateConnect == nil && len(eachServer(config)) > 1 {
		config.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
	config.RuntimeParams["client_encoding"] = "UTF8" // the default is the database's encoding, and pgx works with no other
	config.OnNotice = noteCancelledWait
	config.BuildContextWatcherHandler = newFinisher
	addCheck(config, awaitCommits)
	return config, nil
}

// addCheck adds a check of new connections. If it returns an error, the next server of the URL is tried.
func addCheck(config *pgx.ConnConfig, check pgconn.ValidateConnectFunc) {
	earlier := config.ValidateConnect
	config.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		var err error
		if earlier != nil {
			err = earlier(ctx, conn)
		}
		if _, usable := errors.AsType[*pgconn.NotPreferredError](err); err != nil && !usable { // pgx uses it if there is no better server
			return err
		}
		return cmp.Or(check(ctx, conn), err)
	}
}

// addSettings runs SET statements on each new connection. Poolers refuse or ignore settings in the request for a connection.
func addSettings(config *pgx.ConnConfig, statements string) {
	addCheck(config, func(ctx context.Context, conn *pgconn.PgConn) error {
		if _, err := conn.Exec(ctx, statements).ReadAll(); err != nil {
			return fmt.Errorf("%s: %w", statements, err)
		}
		return nil
	})
}

// noTimeouts are the settings of backups and restores. The time limits of the database's user are for calls. Servers before PostgreSQL 17
// have no transaction_timeout.
const noTimeouts = `SELECT set_config(name, '0', false) FROM pg_settings
	WHERE name IN ('statement_timeout', 'lock_timeout', 'transaction_timeout', 'idle_in_transaction_session_timeout', 'idle_session_timeout')`

// anyServer implements driver.Connector for the servers of a URL. It tries all addresses at the same time and uses the first connection. pgx
// tries them one after the other: if the first does not answer, the call that needs the connection reaches its time limit, and so does each
// later call.
type anyServer struct {
	config *pgx.ConnConfig
	once   bool // a full server is not tried again
}

// Driver implements driver.Connector.
func (anyServer) Driver() driver.Driver { return stdlib.GetDefaultDriver() }

// Connect implements driver.Connector. It tries a full server again until the time limit of a connection has passed.
func (s anyServer) Connect(ctx context.Context) (driver.Conn, error) {
	for began := time.Now(); ; {
		conn, err := s.logIn(ctx)
		if !isFull(err) || s.once || time.Since(began) > s.config.ConnectTimeout || !delay.Sleep(ctx, longWait) {
			return conn, err
		}
	}
}

// logIn is one attempt of Connect. A secret store may have given the same line end to PGPASSWORD and to the server's role, or only to
// one of them.
func (s anyServer) logIn(ctx context.Context) (driver.Conn, error) {
	given, err := reread(s.config)
	if err != nil {
		return nil, err
	}
	config := *given
	config.Password = string(usertext.Secret([]byte(config.Password)))
	conn, err := s.connect(ctx, &config)
	if config.Password != given.Password && sqlState(err) == invalidPassword {
		conn, err = s.connect(ctx, given)
	}
	if isFull(err) {
		err = fmt.Errorf("no connection is free; increase max_connections or the user's CONNECTION LIMIT, or stop other clients: %w", err)
	}
	if rejected, ok := errors.AsType[*pgconn.PgError](err); ok && rejected.Code == undefinedObject {
		err = explainParameter(given, rejected.Message)
	}
	return conn, err
}

// isFull reports whether one of the servers has refused a connection because it has too many.
func isFull(err error) bool {
	return slices.ContainsFunc(causes(err), func(cause error) bool { return sqlState(cause) == tooManyConnections })
}

func (s anyServer) connect(ctx context.Context, config *pgx.ConnConfig) (driver.Conn, error) {
	return first(ctx, eachServer(config), func(ctx context.Context, server *pgx.ConnConfig) (driver.Conn, error) {
		addresses, err := eachAddress(ctx, server)
		if err != nil {
			return nil, err
		}
		conn, err := first(ctx, addresses, func(ctx context.Context, address *pgx.ConnConfig) (driver.Conn, error) {
			return s.connectTo(ctx, *address)
		})
		return conn, explainTLS(server, err)
	})
}

// maxEvictions limits how many unusable connections of a pooler one attempt closes. It is PgBouncer's default_pool_size.
const maxEvictions = 20

// connectTo connects to one address.
func (s anyServer) connectTo(ctx context.Context, address pgx.ConnConfig) (driver.Conn, error) {
	address.ValidateConnect = evictRefused(address.ValidateConnect)
	address.DialFunc = sockets.counted(address.DialFunc)
	for evicted := 0; ; evicted++ {
		conn, err := stdlib.GetConnector(address).Connect(ctx)
		if !errors.Is(err, errEvicted) || evicted == maxEvictions {
			return conn, err
		}
	}
}

// open returns a connection that belongs to no pool.
func (s anyServer) open(ctx context.Context) (*pgx.Conn, error) {
	conn, err := s.Connect(ctx)
	if err != nil {
		return nil, fmt.Errorf("connecting to the database: %w", explainExpiry(err))
	}
	return conn.(*stdlib.Conn).Conn(), nil
}

// eachServer returns a configuration for each server of config. Its fallbacks differ only in TLS, and pgx tries them in their order.
func eachServer(config *pgx.ConnConfig) (all []*pgx.ConnConfig) {
	ways := append([]*pgconn.FallbackConfig{{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}}, config.Fallbacks...)
	for _, way := range ways {
		if len(all) > 0 {
			if last := all[len(all)-1]; last.Host == way.Host && last.Port == way.Port {
				last.Fallbacks = append(last.Fallbacks, way)
				continue
			}
		}
		one := *config
		one.Host, one.Port, one.TLSConfig, one.Fallbacks = way.Host, way.Port, way.TLSConfig, nil
		all = append(all, &one)
	}
	return all
}

// eachAddress returns a configuration for each address of the only server of config.
func eachAddress(ctx context.Context, config *pgx.ConnConfig) (all []*pgx.ConnConfig, err error) {
	if network, _ := pgconn.NetworkAddress(config.Host, config.Port); network == "unix" {
		return []*pgx.ConnConfig{config}, nil
	}
	addresses, err := config.LookupFunc(ctx, config.Host)
	for _, address := range addresses {
		one := *config
		one.LookupFunc = func(context.Context, string) ([]string, error) { return []string{address}, nil }
		all = append(all, &one)
	}
	return all, err
}

// first calls connect for all configurations at the same time. It returns the first connection and closes others, or all errors.
func first(
	ctx context.Context, all []*pgx.ConnConfig, connect func(context.Context, *pgx.ConnConfig) (driver.Conn, error),
) (driver.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn driver.Conn
		err  error
	}
	results, done := make(chan result), make(chan struct{})
	defer close(done)
	for _, config := range all {
		go func() {
			conn, err := connect(ctx, config)
			select {
			case results <- result{conn, err}:
			case <-done: // another one was faster
				if err == nil {
					_ = conn.Close()
				}
			}
		}()
	}
	var failed []error
	for range all {
		r := <-results
		if r.err == nil {
			return r.conn, nil
		}
		failed = append(failed, r.err)
	}
	return nil, errors.Join(failed...)
}
