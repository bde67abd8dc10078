package postgres

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// ErrUnavailable marks the errors of Probe and Join that can end without a change of the caller's configuration.
var ErrUnavailable = errors.New("the database is unavailable")

var (
	errReplaced = errors.New("another server has replaced this one")
	errNoCommit = errors.New("the server does not commit, perhaps because its synchronous standby is away")
)

// probeTime is the limit of findPrimary for Probe, whose caller tries again.
const probeTime = 2 * time.Second

// Probe returns ErrUnavailable, with the cause, if no server of the URL can commit now. It changes no data.
func Probe(ctx context.Context, url string) error {
	config, err := nodeConfig(url, &timelines{})
	if err != nil {
		return err
	}
	return markOutage(findPrimary(ctx, forChanges(config), probeTime))
}

// trialCommit commits without changing a table. Behind a pooler, the server goes on waiting for its standby after the client has left. With
// the lock, only one of its processes does, however many trials follow.
const trialCommit = `SET LOCAL lock_timeout = %d; SELECT pg_advisory_xact_lock(1802991972, 2); SELECT pg_logical_emit_message(true, 'keyward', '')`

// findPrimary tries a commit at all servers, until one succeeds. A primary that was replaced may answer sooner than its successor, but cannot
// commit. Later connections with config avoid it, because they know the successor's timeline. limit includes the time to connect.
func findPrimary(ctx context.Context, config *pgx.ConnConfig, limit time.Duration) error {
	config = config.Copy()
	config.ConnectTimeout = limit
	addCheck(config, func(ctx context.Context, conn *pgconn.PgConn) error {
		_, err := conn.Exec(ctx, fmt.Sprintf(trialCommit, limit.Milliseconds())).ReadAll()
		err = requireStandby(conn, err)
		otherAnswer := isAnswer(err) && sqlState(err) != lockNotAvailable && !isOutage(err)
		if err == nil || refusesFunction(err) || otherAnswer {
			return nil
		}
		return fmt.Errorf("%w: %s", errNoCommit, err.Error()) // not wrapped, because pgx would keep only a timeout
	})
	conn, err := anyServer{config: config}.open(ctx)
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}

// markOutage adds ErrUnavailable to an error of the database if waiting can help. That is so if one of the URL's servers has an outage, and
// none has shown that the password or the certificates are wrong.
func markOutage(err error) error {
	if all := causes(err); slices.ContainsFunc(all, isOutage) && !slices.ContainsFunc(all, isMistake) {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return err
}

// Interrupted reports whether err, which may have any source, shows that an outage of the database has caused it.
func Interrupted(err error) bool {
	if errors.Is(err, ErrUnverified) { // even if another server of the URL is down
		return false
	}
	return slices.ContainsFunc(causes(err), func(cause error) bool {
		switch cause.(type) {
		case *pgconn.ConnectError, *pgconn.PgError:
			return errors.Is(markOutage(cause), ErrUnavailable)
		}
		return pgconn.Timeout(cause) || errors.Is(cause, pgconn.ErrConnClosed) || errors.Is(cause, driver.ErrBadConn) || errors.Is(cause, errNoConnection)
	})
}

// causes returns err and all errors that it wraps. errors.As finds only the first of each type.
func causes(err error) []error {
	all := []error{err}
	switch e := err.(type) {
	case interface{ Unwrap() error }:
		all = append(all, causes(e.Unwrap())...)
	case interface{ Unwrap() []error }:
		for _, one := range e.Unwrap() {
			all = append(all, causes(one)...)
		}
	}
	return all
}

// outageStates has classes and codes of SQLSTATE: insufficient resources, operator intervention (such as a shutdown or a start), system
// errors, and a server that is a standby or has become read-only.
var outageStates = []string{"53", "57", "58", wrongServerState, readOnlyTransaction}

// poolerOutage matches PgBouncer's messages about its server and its limits. All its errors have one SQLSTATE, also a wrong password.
var poolerOutage = regexp.MustCompile(`cannot connect|server login|server conn|server shutting down|_timeout|no more connections|not allow connections`)

var outageErrors = []error{
	context.DeadlineExceeded, os.ErrDeadlineExceeded, io.EOF, io.ErrUnexpectedEOF, driver.ErrBadConn, pgconn.ErrConnClosed,
	pgconn.ErrReadOnlyConnection, pgconn.ErrStandbyConnection, errReadOnly, errNoStandby, errNoCommit, errReplaced, errNoConnection,
}

// isOutage reports whether one of the causes of an error is typical of an outage.
func isOutage(cause error) bool {
	switch e := cause.(type) {
	case *pgconn.PgError:
		ofPooler := e.Code == protocolViolation && poolerOutage.MatchString(e.Message)
		return ofPooler || slices.ContainsFunc(outageStates, func(state string) bool { return strings.HasPrefix(e.Code, state) })
	case *net.DNSError: // in Kubernetes, Consul and Docker, a name may exist only while its server runs
		return true
	case *net.OpError: // also has the alerts of TLS, but those are no errors of system calls
		_, failed := errors.AsType[*os.SyscallError](e)
		return failed && !errors.Is(e, os.ErrPermission)
	}
	return slices.ContainsFunc(outageErrors, func(known error) bool { return errors.Is(cause, known) })
}

// isMistake reports whether one of the causes of an error is a wrong password, or a server that cannot be verified.
func isMistake(cause error) bool {
	return errors.Is(cause, ErrUnverified) || sqlState(cause) == invalidPassword
}
