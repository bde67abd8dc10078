// Package sqlstore stores an installation's metadata and audit events in an SQL database. Package events keeps the newest events, until
// they are packed into the trail. Each service's store has a file of its own (kms.go, cloudhsm.go, …).
//
// The statements are the same for all databases. A package for each database opens it, migrates its schema, and implements Engine.
// table.go describes the tables with proofs, and proof.go explains the proofs. Times are stored as integers, in milliseconds since 1970.
package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/api/fair"
	"keyward/internal/api/operation"
	"keyward/internal/base/delay"
	"keyward/internal/base/rootkey"
	"keyward/internal/storage/events"
)

// ErrEmpty is returned when an existing database is opened that has no tables.
var ErrEmpty = errors.New("the database is empty")

// Engine does what databases do differently.
type Engine interface {
	// Commit makes a change durable.
	Commit(ctx context.Context, tx *sql.Tx) error
	// Conflict reports whether a change failed only because of a concurrent one, so that it may succeed if it is repeated.
	Conflict(err error) bool
	// Duplicate reports whether a statement failed because a value must be unique.
	Duplicate(err error) bool
	// Explain adds the repair to errors that an operator can repair.
	Explain(err error) error
	// Close is called after all connections are closed.
	Close() error
}

// ChangeLog records the names of replaced records, so that other nodes remove them from their caches.
type ChangeLog interface {
	// Add adds a record to the log, as part of the transaction that replaces it. kind and ref are the arguments of a service's Tx.Replaces.
	// operation is the name of the change's event, or "".
	Add(ctx context.Context, tx *sql.Tx, kind, ref, operation string) error
	// Announce is called after the commit of a transaction that added records.
	Announce()
	// Close is called before the connections are closed.
	Close()
}

// noChangeLog is the ChangeLog of a database that one process uses.
type noChangeLog struct{}

func (noChangeLog) Add(context.Context, *sql.Tx, string, string, string) error { return nil }
func (noChangeLog) Announce()                                                  {}
func (noChangeLog) Close()                                                     {}

// Dialect has the statements that differ between databases.
type Dialect struct {
	// SaveUses stores last uses of keys; its parameter is events.UseList.JSON. It skips keys that no longer exist and uses that are
	// older than the stored one. Storing a use again changes nothing.
	SaveUses string
	// CountUses adds to the counts of uses of keys; its parameter is an array of useRow as JSON.
	CountUses string
	// Triples selects three columns from its parameter, a JSON array of arrays with three numbers.
	Triples string
	// InNumbers follows a value, and tests whether it is in its parameter, a JSON array of numbers.
	InNumbers string
	// SnapshotIsolation, as the first statement of a change, lets it conflict only with changes of the
	// same rows. It is empty if one change runs at a time.
	SnapshotIsolation string
	// ConnectedServer is the query for DB.HasConnectedServer. It is empty for a database in a file.
	ConnectedServer string
	// TuneForManyKeys runs in each transaction that adds deferred segments. It may be empty.
	TuneForManyKeys string
	// SingleWriter is set if one change runs at a time.
	SingleWriter bool
	// Texts selects the strings in its parameter, an array as JSON.
	Texts string
	// Find is the name of the function that returns the position of bytes in other bytes, or 0. The second argument is searched for.
	Find string
	// OpenTransactions selects an ID of each transaction that another connection has begun. It is empty if one change runs at a time.
	OpenTransactions string
	// SegmentWriters is like OpenTransactions, but selects only transactions that write to the table trail_segment.
	SegmentWriters string
	// LastSegment selects the last number that was taken for a row of trail_segment, or 0.
	LastSegment string
	// LockSessions makes other transactions wait before they write to the tables sign_in and session. It is empty if one change runs at a time.
	LockSessions string
	// Revocations is the number of the migration that added the table iam_revocation.
	Revocations int
	// Registrations is the number of the migration that added the column iam_provider.registration.
	Registrations int
	// Issuers is the number of the migration that added the column iam_provider.authorities.
	Issuers int
	// Machines is set if the database has the tables of nodes' machines.
	Machines bool
}

// Config configures a DB, which closes everything in it.
type Config struct {
	Write   *sql.DB // for changes; nil if the database is only read
	Read    *sql.DB
	Events  events.Log // nil if Write is nil
	Engine  Engine     // nil if Write is nil
	Dialect Dialect
	// ChangeLog is nil if only this process uses the database.
	ChangeLog ChangeLog
	Limits    Limits
	// Changed is called after each commit for every record that it replaced, with the arguments of the service's Tx.Replaces. New sessions
	// and the database's own work, such as packing events, replace none.
	Changed func(kind, ref string)
	// Purge removes the deleted rows of a table from the database's files. It is nil if Write is nil.
	Purge func(ctx context.Context, table string) error
	// LeavesPieces is the result of DB.LeavesPieces.
	LeavesPieces bool
}

// DB is an open database.
type DB struct {
	// CheckShares, if set, verifies the inner encryption of sealedsetting.ManufacturerShares.
	CheckShares func(shares []byte) error

	write   *sql.DB
	read    reader
	limits  Limits
	events  events.Log
	engine  Engine
	dialect Dialect
	log     ChangeLog
	changed func(kind, ref string)
	purge   func(ctx context.Context, table string) error
	pieces  bool
	purging sync.Mutex    // one purge at a time
	root    *rootkey.Ring // nil before UseRootKey
	refused func(RowName) // see OnRefusal
	// alone is locked by changes that conflicted repeatedly, and read-locked by all others.
	alone sync.RWMutex
	// writers has a slot for each connection of write, whose own queue ignores accounts.
	writers fair.Queue
	// indexing has a capacity of 1, and is full while Trail.IndexDeferred runs.
	indexing chan struct{}
}

// New returns the stores in a database whose schema is up to date.
func New(c Config) *DB {
	if c.ChangeLog == nil {
		c.ChangeLog = noChangeLog{}
	}
	if c.Changed == nil {
		c.Changed = func(string, string) {}
	}
	db := &DB{
		write: c.Write, limits: c.Limits, events: c.Events, engine: c.Engine,
		dialect: c.Dialect, log: c.ChangeLog, changed: c.Changed, purge: c.Purge, pieces: c.LeavesPieces, refused: func(RowName) {},
		indexing: make(chan struct{}, 1),
	}
	db.read = reader{c.Read, db, c.Limits.Read, c.Limits.Hold}
	if c.Write != nil {
		db.writers.Slots = c.Write.Stats().MaxOpenConnections
		db.writers.Lease = writerLease
	}
	return db
}

// writerLease frees the slot of a change that hangs, and may have lost its connection long ago.
const writerLease = time.Second

// Close writes the remaining events and closes the database.
func (db *DB) Close() error {
	if db.write == nil {
		return db.read.Close()
	}
	db.log.Close()
	return errors.Join(db.events.Close(), db.read.Close(), db.write.Close(), db.engine.Close())
}

// Ping reports whether the database answers.
func (db *DB) Ping(ctx context.Context) error {
	var one int
	return db.read.QueryRowContext(ctx, "SELECT 1").Scan(&one)
}

// HasConnectedServer reports whether `keyward up` or a node is known to be connected to the
// database. It returns false for SQLite, and after an error.
func (db *DB) HasConnectedServer(ctx context.Context) (connected bool) {
	query := db.dialect.ConnectedServer
	return query != "" && db.read.QueryRowContext(ctx, query).Scan(&connected) == nil && connected
}

// Change runs fn in a transaction that also stores event. Either both are durable when Change returns nil, or neither has an
// effect. event is nil for work that belongs to no API call. fn must not keep tx. Change runs fn again after a conflict with another
// transaction.
func (db *DB) Change(ctx context.Context, event *audit.Event, fn func(tx *sql.Tx) error) error {
	return db.change(ctx, event, func(t transaction) error { return fn(t.tx) })
}

// Replace is Change for a record that other nodes cache. They pass its kind and reference to their caches.
func (db *DB) Replace(ctx context.Context, kind, ref string, fn func(tx *sql.Tx) error) error {
	return db.change(ctx, nil, func(t transaction) error {
		if err := fn(t.tx); err != nil {
			return err
		}
		return t.Replaces(kind, ref)
	})
}

const (
	// maxTries is how often a change runs at most.
	maxTries = 10
	// maxTogether is how often it runs beside other changes of this process. If many update the same row, some would always lose.
	maxTogether = 2
)

func (db *DB) change(ctx context.Context, event *audit.Event, fn func(transaction) error) error {
	if operation.CachesOnly(ctx) {
		return errCachesOnly
	}
	restore := event.Checkpoint()
	for try := 1; ; try++ {
		err := db.takeTurn(try > maxTogether, func() error { return db.tryChange(ctx, event, fn) })
		if err == nil {
			return nil
		}
		if try == maxTries || !db.engine.Conflict(err) || !pause(ctx, try) {
			return db.engine.Explain(err)
		}
		restore()
	}
}

// takeTurn runs a change, alone if it must be.
func (db *DB) takeTurn(alone bool, change func() error) error {
	if alone {
		db.alone.Lock()
		defer db.alone.Unlock()
	} else {
		db.alone.RLock()
		defer db.alone.RUnlock()
	}
	return change()
}

// pause waits before the next try, for a random time so that the same transactions do not meet again. It returns false if ctx ends.
func pause(ctx context.Context, try int) bool {
	return delay.Sleep(ctx, rand.N(time.Millisecond<<try))
}

func (db *DB) tryChange(ctx context.Context, event *audit.Event, fn func(transaction) error) (err error) {
	ctx, begun, end := db.limits.change(ctx)
	defer func() {
		err = explainSlow(ctx, err)
		end()
	}()
	slot, err := db.writers.Acquire(ctx)
	if err != nil {
		return fmt.Errorf("beginning a transaction: %w", err)
	}
	defer slot.Release()
	verifies := db.newVerifier(ctx)
	tx, err := db.write.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("beginning a transaction: %w", err)
	}
	begun()
	defer func() {
		if err != nil {
			// Rollback also fails after a failed commit, which has ended the transaction.
			_ = tx.Rollback()
		}
	}()
	t := transaction{ctx: ctx, tx: tx, db: db, replaced: new([]record), verifies: verifies, secret: new(rootkey.SecretID)}
	if event != nil {
		t.operation = event.Name
	}
	if err := fn(t); err != nil {
		return err
	}
	if event != nil {
		if err := t.AddEvent(event); err != nil {
			return err
		}
	}
	if err := db.engine.Commit(ctx, tx); err != nil {
		return err
	}
	if event != nil {
		event.Kept = true
	}
	if len(*t.replaced) > 0 {
		db.log.Announce()
	}
	for _, r := range *t.replaced {
		db.changed(r.kind, r.ref)
	}
	return nil
}

// Uncached is the kind of records in the ChangeLog that no other node caches. Its consoles show them. The reference is the store.
const Uncached = "uncached"

// References of Uncached.
const (
	ClusterStore  = "clusters"
	KeyStoreStore = "key stores"
	NetworkStore  = "network"
)

// changeUncached is change for a store whose records no other node caches.
func (db *DB) changeUncached(ctx context.Context, event *audit.Event, store string, fn func(transaction) error) error {
	return db.change(ctx, event, func(t transaction) error {
		if err := fn(t); err != nil {
			return err
		}
		return t.Replaces(Uncached, store)
	})
}
