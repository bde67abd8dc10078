package events

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"

	"keyward/internal/api/audit"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/journal"
)

// JournalConfig configures a JournalLog.
type JournalConfig struct {
	Read *sql.DB // the database with the events of changes
	RecorderOptions

	// Explain adds advice to errors of the disk; nil returns them unchanged.
	Explain func(error) error
}

// JournalLog is the Log of a database that one process uses. It writes the events of calls that change nothing to a journal of files.
// The event of a change is a row of the database with the journal's position at that time, which puts all events into one order.
type JournalLog struct {
	*Recorder
	config  JournalConfig
	journal *journal.Journal
	unsaved unsaved
}

// OpenJournal opens the log in a directory, which it creates if needed.
func OpenJournal(ctx context.Context, dir string, c JournalConfig) (*JournalLog, error) {
	if c.Explain == nil {
		c.Explain = func(err error) error { return err }
	}
	l := &JournalLog{config: c}
	packed, err := l.packed(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading how far events are packed: %w", err)
	}
	l.journal, err = journal.Open(dir, packed)
	if err != nil {
		return nil, err
	}
	if err := l.recoverUses(packed); err != nil {
		return nil, errors.Join(err, l.journal.Close())
	}
	l.Recorder = NewRecorder(l.write, c.RecorderOptions)
	return l, nil
}

// recoverUses reads the last uses that were not saved when the process ended.
func (l *JournalLog) recoverUses(packed journal.Position) error {
	var damaged error
	err := l.journal.Read(packed, func(record []byte, _ journal.Position) bool {
		var uses LastUses
		head, _, _ := bytes.Cut(record, []byte{'\n'})
		uses, damaged = parseLastUses(head)
		l.unsaved.add(uses)
		return damaged == nil
	})
	return errors.Join(err, damaged)
}

// write appends a batch to the journal as one record: the last uses on the first line, then the events.
func (l *JournalLog) write(b Batch) error {
	uses, err := b.Uses.JSON()
	if err != nil {
		return err
	}
	if err := l.journal.Append(uses, []byte{'\n'}, b.Events); err != nil {
		return fmt.Errorf("writing the events' journal: %w", l.config.Explain(err))
	}
	l.unsaved.add(b.Uses)
	return nil
}

// End returns the position after the newest event.
func (l *JournalLog) End() int64 { return int64(l.journal.End()) }

// Size implements Log. It does not include the events of changes, because they are few.
func (l *JournalLog) Size() int64 { return l.journal.Size() }

// Waiting implements Log. A relaxed log first writes the events whose calls were answered.
func (l *JournalLog) Waiting(ctx context.Context, yield func(lines []byte) bool) (mark cloudtrail.Mark, more bool, err error) {
	if err := l.Flush(ctx); err != nil {
		return mark, false, err
	}
	changed, err := l.changes(ctx)
	if err != nil {
		return mark, false, err
	}
	packed, err := l.packed(ctx)
	if err != nil {
		return mark, false, err
	}
	mark.Start, mark.End, more = int64(packed), l.End(), true
	err = l.journal.Read(packed, func(record []byte, end journal.Position) bool {
		if more = changed.until(int64(end), &mark, yield); !more {
			return false
		}
		mark.Call = int64(end)
		_, lines, _ := bytes.Cut(record, []byte{'\n'})
		more = yield(lines)
		return more
	})
	if err != nil || !more {
		return mark, true, err
	}
	return mark, !changed.until(math.MaxInt64, &mark, yield), nil
}

// maxChanges bounds how many changes are read at once. Reading also ends at maxBatch bytes.
const maxChanges = 1000

// change is a row with events of one transaction.
type change struct {
	seq    int64  // unique, also among removed rows
	after  int64  // JournalLog.End when the row was inserted
	events []byte // as in Batch
}

// changes returns the oldest changes whose events are not packed yet.
func (l *JournalLog) changes(ctx context.Context) (all changeReader, err error) {
	rows, err := l.config.Read.QueryContext(ctx, `SELECT seq, after, events FROM audit_batch ORDER BY seq LIMIT ?`, maxChanges)
	if err != nil {
		return all, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for size := 0; !all.more && rows.Next(); {
		var c change
		if err := rows.Scan(&c.seq, &c.after, &c.events); err != nil {
			return all, err
		}
		all.rows, size = append(all.rows, c), size+len(c.events)
		all.more = len(all.rows) == maxChanges || size >= maxBatch
	}
	return all, rows.Err()
}

// packed returns the end of the journal's packed records.
func (l *JournalLog) packed(ctx context.Context) (at journal.Position, err error) {
	return at, l.config.Read.QueryRowContext(ctx, `SELECT position FROM audit_packed`).Scan(&at)
}

// changeReader merges changes with the records of the journal.
type changeReader struct {
	rows []change
	next int
	more bool // the database may have more than rows
}

// until yields the rows that were inserted before the journal reached end. It returns false if yield did, or if rows that
// were not read may come before end.
func (c *changeReader) until(end int64, mark *cloudtrail.Mark, yield func(lines []byte) bool) bool {
	for c.next < len(c.rows) && c.rows[c.next].after < end {
		mark.AddChange(c.rows[c.next].seq)
		c.next++
		if !yield(c.rows[c.next-1].events) {
			return false
		}
	}
	return c.next < len(c.rows) || !c.more
}

// AddToChange implements Log.
func (l *JournalLog) AddToChange(ctx context.Context, tx *sql.Tx, e *audit.Event) error {
	lines, err := e.AppendLines(nil)
	if err != nil {
		return err
	}
	e.Size = len(lines)
	_, err = tx.ExecContext(ctx, `INSERT INTO audit_batch (events, after) VALUES (?, ?)`, lines, l.End())
	return err
}

// Pack implements Log.
func (l *JournalLog) Pack(mark cloudtrail.Mark, store func(LastUses, Remove) error) error {
	err := l.unsaved.save(func(uses LastUses) error {
		return store(uses, func(ctx context.Context, tx *sql.Tx) (LastUses, error) { return nil, remove(ctx, tx, mark) })
	})
	if err != nil {
		return err
	}
	return l.journal.Drop(journal.Position(mark.Call))
}

// remove removes the events of changes. Those in the journal are skipped from then on.
func remove(ctx context.Context, tx *sql.Tx, mark cloudtrail.Mark) error {
	for _, n := range mark.Changes {
		if _, err := tx.ExecContext(ctx, `DELETE FROM audit_batch WHERE seq BETWEEN ? AND ?`, n.First, n.Last); err != nil {
			return fmt.Errorf("removing packed events of changes: %w", err)
		}
	}
	if _, err := tx.ExecContext(ctx, `UPDATE audit_packed SET position = ?1 WHERE position < ?1`, mark.Call); err != nil {
		return fmt.Errorf("noting how far the journal is packed: %w", err)
	}
	return nil
}

// AwaitDelivery implements Log. Only nodes have an outage directory.
func (l *JournalLog) AwaitDelivery(context.Context) error { return nil }

// LastUse implements Log. A relaxed log first writes the events whose calls were answered.
func (l *JournalLog) LastUse(ctx context.Context, key audit.Use) (keys.LastUse, error) {
	if err := l.Flush(ctx); err != nil {
		return keys.LastUse{}, err
	}
	return l.unsaved.last(key), nil
}

// Close writes all events and closes the journal. It may be called again.
func (l *JournalLog) Close() error { return errors.Join(l.Recorder.Close(), l.journal.Close()) }
