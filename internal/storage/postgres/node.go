package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/pressly/goose/v3/database"

	"keyward/internal/base/version"
	"keyward/internal/nodes/follow"
	"keyward/internal/nodes/lease"
	"keyward/internal/storage/events"
	"keyward/internal/storage/sqlstore"
)

// Numbers of a node's connections.
const (
	nodeWriters = 6
	nodeReaders = 3
	// nodeConnections includes those for events, control, and changes of other nodes.
	nodeConnections = nodeWriters + nodeReaders + 3
	// quietConnections is how many a node needs: those of its lender, and one for changes of other nodes.
	quietConnections = keptConnections + 1
	// spareConnections are left for commands and for nodes that start.
	spareConnections = 4
)

// nodeLimits end calls when the server or the network hangs. A commit may wait until the server has dropped a dead standby.
var nodeLimits = sqlstore.Limits{Read: time.Second, Change: 10 * time.Second}

// Node is a database that other nodes use at the same time.
type Node struct {
	*sqlstore.DB
	advisor
	// ID identifies this use of the database. Its row in the table node exists until Close.
	ID string

	read   *sql.DB
	log    *nodeLog
	engine nodeEngine
	poller *poller
	member *membership
	// requests counts the requests to machines.
	requests atomic.Int64
	// stopMaintenance ends lender.maintain.
	stopMaintenance func()
}

// ChangeLog returns the changes of all nodes. Only one goroutine may use it.
func (n *Node) ChangeLog() follow.Log { return n.member }

// Close leaves the nodes of the database.
func (n *Node) Close() error {
	n.stopMaintenance()
	return errors.Join(n.poller.close(), n.DB.Close())
}

// LocalAddress returns the address from which this machine connects to the database.
func (n *Node) LocalAddress(ctx context.Context) (address string, err error) {
	taken, err := n.engine.control.Conn(ctx)
	if err != nil {
		return "", err
	}
	err = taken.Raw(func(c any) error {
		local := c.(*loan).server().Conn().LocalAddr()
		host, _, err := net.SplitHostPort(local.String())
		if err != nil { // a socket of this machine
			host = "127.0.0.1"
		}
		address = host
		return nil
	})
	return address, errors.Join(err, taken.Close())
}

// Leases returns the leases of the node.
func (n *Node) Leases() lease.Store { return n.engine.leases() }

// NodeOptions are the options of Join.
type NodeOptions struct {
	// Events configures the writing of events.
	Events events.RecorderOptions
	Log    *slog.Logger
	// Command leaves the last release's schema unchanged. A migration ends that release's backups, so
	// only a node that starts may begin an upgrade.
	Command bool
}

// joinTime limits each step of Join, except for migrations.
const joinTime = 10 * time.Second

// Join connects to a database that any number of nodes use, and updates its schema. It returns ErrUnavailable during an outage.
func Join(ctx context.Context, url string, o NodeOptions) (_ *Node, err error) {
	defer func() { err = markOutage(err) }()
	servers := &timelines{}
	reading, err := nodeConfig(url, servers)
	if err != nil {
		return nil, err
	}
	config := forChanges(reading)
	if err := findPrimary(ctx, config, joinTime); err != nil {
		return nil, err
	}
	reading.OnPgError = config.OnPgError // its connections are lent for changes, too
	shared := &lender{servers: servers, share: lentConnections}
	e := nodeEngine{id: newNodeID(), lender: shared, control: shared.pool(config, 1, forBriefWrites), log: o.Log}
	e.migrated, err = prepareSchema(ctx, config, e.leases(), o)
	ctx, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	if err == nil {
		err = e.join(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("joining the nodes of the database: %w", err), e.control.Close(), shared.close())
	}
	write, read := shared.pool(config, nodeWriters, forTransactions), shared.pool(reading, nodeReaders, forReading)
	shared.updateShare(ctx, read)
	log, err := openNodeLog(ctx, e.id, shared.pool(config, 1, forBriefWrites), read, o)
	if err != nil {
		return nil, errors.Join(err, read.Close(), write.Close(), e.Close())
	}
	changes, limits := newPoller(config, servers, e.id), nodeLimits
	limits.Hold = changes.rewrite.hold
	db := sqlstore.New(sqlstore.Config{
		Write: write, Read: read, Events: log, Engine: e, Dialect: dialect, Limits: limits,
		ChangeLog: newAnnouncer(shared.pool(config, 1, forBriefWrites)),
		Purge:     (&purger{write: write, wait: readerWait, nodes: true}).purge, LeavesPieces: true,
	})
	return &Node{
		DB: db, advisor: advisor{e.control, quietConnections, spareConnections, servers}, ID: e.id, read: read, log: log, engine: e,
		poller: changes, member: &membership{Log: changes, engine: e}, stopMaintenance: shared.maintain(read),
	}, nil
}

// connectTime limits the connection to each server of the URL. It is short, because one that hangs takes a place in its pool.
const connectTime = 3 * time.Second

// nodeConfig returns the configuration of connections to the newest server that accepts changes. Those to a server that cannot be reached
// break soon.
func nodeConfig(url string, servers *timelines) (*pgx.ConnConfig, error) {
	config, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	config.DialFunc = dial
	config.ConnectTimeout = connectTime
	addCheck(config, servers.validate) // fails at standbys
	// The locks of a node that is paused or cut off end with its transaction.
	addSettings(config, fmt.Sprint(`SET idle_in_transaction_session_timeout = `, nodeLimits.Change.Milliseconds()))
	return config, nil
}

// nodeEngine implements sqlstore.Engine for a node.
type nodeEngine struct {
	engine
	id      string
	lender  *lender
	control *sql.DB // with one connection
	log     *slog.Logger
	// migrated is false for a command that has joined the last release's nodes.
	migrated bool
}

func (e nodeEngine) leases() leases { return leases{e.control, e.id} }

func (e nodeEngine) join(ctx context.Context) error {
	if err := e.nameRun(ctx); err != nil {
		return err
	}
	return e.insertRow(ctx, e.control, 0, nil, clientKey{proof: []byte{}})
}

// insertRow adds the node to the table node, unless it is there.
func (e nodeEngine) insertRow(ctx context.Context, db database.DBTxConn, seal int64, trial *string, key clientKey) error {
	columns := `id, seal, trial, client_key, proof`
	values := []any{e.id, seal, trial, key.fingerprint, key.proof}
	if e.migrated {
		columns += `, release, schema`
		values = append(values, version.Release, newestMigration)
	}

	parameters := strings.Repeat(`, ?`, len(values)-1)
	_, err := db.ExecContext(ctx, `INSERT INTO node (`+columns+`) VALUES (?`+parameters+`) ON CONFLICT DO NOTHING`, values...)
	return err
}

// leaveTime limits the removal of a stopping node's row, which may need a new connection and two commits.
const leaveTime = 5 * time.Second

// Close implements sqlstore.Engine. A row that stays is no error, because Tidy removes it.
func (e nodeEngine) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTime)
	defer cancel()
	leave := func() error {
		_, err := e.control.ExecContext(ctx, `UPDATE node SET grace = '0' WHERE id = ? AND grace > '0'`, e.id) // the row outlasts a grace
		if err == nil {
			_, err = e.control.ExecContext(ctx, `DELETE FROM node WHERE id = ?`, e.id)
		}
		return err
	}
	err := leave()
	if err != nil && ctx.Err() == nil {
		err = leave() // the first error can be that of a connection that an earlier call began to open
	}
	if err != nil {
		e.log.Warn("leaving the nodes of the database failed: others count this one for a minute, or until its grace ends", "error", err)
	}
	return errors.Join(e.control.Close(), e.lender.close())
}
