package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync"

	"keyward/internal/api/audit"
	"keyward/internal/base/durable"
	"keyward/internal/storage/sqlstore"
)

// Loss describes committed changes that are no longer in the database, because the write-ahead log is damaged or missing, or
// because the file is an older copy.
type Loss struct {
	Found, Newest int64 // the newest change in the database, and the newest that was committed
}

func (l *Loss) Error() string {
	return fmt.Sprintf("the database lacks its newest changes, %d to %d of %d", l.Found+1, l.Newest, l.Newest)
}

// ParseLoss parses the result of Loss.String.
func ParseLoss(text string) (*Loss, error) {
	var l Loss
	if _, err := fmt.Sscanf(text, "%d/%d", &l.Found, &l.Newest); err != nil || l.String() != text {
		return nil, fmt.Errorf("%q is not a loss ID such as 1041/1090", text)
	}
	return &l, nil
}

// String returns the loss in the form of the flag --accept-loss. No two losses of a database have the same text.
func (l *Loss) String() string { return fmt.Sprintf("%d/%d", l.Found, l.Newest) }

// Acceptance lets Open continue without the changes of Loss.
type Acceptance struct {
	Loss  Loss
	Event *audit.Event // records it
}

// changeNote is the name of the files with the number of the newest committed change. One is in the journal's directory, and one in
// each of Options.Witnesses.
// SQLite takes a damaged frame of its write-ahead log for the end of the log, so only a number outside the database reveals the loss.
const changeNote = "newest-change"

// compareChanges returns a Loss if the database at path lacks changes that are noted in one of the directories. It only reads the
// database, so that the operator can still restore a good copy of the write-ahead log.
func compareChanges(ctx context.Context, path string, folders []string) (_ *Loss, err error) {
	newest, err := notedChange(folders)
	if err != nil || newest == 0 {
		return nil, err
	}
	db, err := sql.Open("sqlite", URI(path, "mode=ro&_pragma=busy_timeout(10000)"))
	if err != nil {
		return nil, fmt.Errorf("opening the database: %w", err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if err := requireTables(ctx, db); err != nil { // an empty database is not a Loss: it cannot be accepted
		return nil, err
	}
	if err := sqlstore.RequireKnownSchema(ctx, db, migrations); err != nil { // newer releases may count differently
		return nil, err
	}
	found, err := newestChange(ctx, db)
	if err != nil || found >= newest {
		return nil, err
	}
	return &Loss{found, newest}, nil
}

func notedChange(folders []string) (newest int64, err error) {
	for _, dir := range folders {
		text, err := durable.ReadNote(filepath.Join(dir, changeNote))
		if err != nil {
			return 0, fmt.Errorf("reading the note of the newest change: %w", err)
		}
		if text == "" {
			continue // never written, or lost in a crash of the machine
		}
		change, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("reading the note of the newest change: %w", err)
		}
		newest = max(newest, change)
	}
	return newest, nil
}

// newestChange returns the number of the newest change in the database, or 0 if the table is missing.
func newestChange(ctx context.Context, db *sql.DB) (newest int64, err error) {
	var tables int
	err = db.QueryRowContext(ctx, `SELECT count(*) FROM sqlite_schema WHERE name = 'change_count'`).Scan(&tables)
	if err == nil && tables > 0 {
		err = db.QueryRowContext(ctx, `SELECT newest FROM change_count`).Scan(&newest)
	}
	if err != nil {
		return 0, fmt.Errorf("reading the number of the newest change: %w", err)
	}
	return newest, nil
}

// witnesses are the open notes of the newest change.
type witnesses struct {
	mu     sync.Mutex // guards the other fields
	notes  []*durable.Note
	newest int64
}

func openWitnesses(folders []string) (*witnesses, error) {
	w := new(witnesses)
	for _, dir := range folders {
		note, err := durable.OpenNote(filepath.Join(dir, changeNote))
		if err != nil {
			return nil, errors.Join(fmt.Errorf("opening the note of the newest change: %w", err), w.close())
		}
		w.notes = append(w.notes, note)
	}
	return w, nil
}

// saw notes a committed change. It ignores write errors: without the note a loss may go unnoticed, but the change is durable.
func (w *witnesses) saw(change int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if change <= w.newest {
		return
	}
	w.newest = change
	for _, note := range w.notes {
		_ = note.Write(strconv.FormatInt(change, 10))
	}
}

func (w *witnesses) close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var err error
	for _, note := range w.notes {
		err = errors.Join(err, note.Close())
	}
	w.notes = nil
	return err
}

// countChange gives the transaction a number. It also stores the end of the journal, to detect lost events.
func countChange(ctx context.Context, tx *sql.Tx, journal int64) (change int64, err error) {
	err = tx.QueryRowContext(ctx, `UPDATE change_count SET newest = newest + 1, journal = ? RETURNING newest`, journal).Scan(&change)
	if err != nil {
		return 0, fmt.Errorf("counting a change: %w", err)
	}
	return change, nil
}

// acceptLoss continues numbering after the last lost change, and stores the event of the acceptance.
func acceptLoss(ctx context.Context, db *DB, a *Acceptance) error {
	return db.Change(ctx, a.Event, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `UPDATE change_count SET newest = ?`, a.Loss.Newest)
		return err
	})
}
