package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/events"
)

// ErrGivenUp is returned for calls of a node whose row was removed from the database, until it has joined again.
var ErrGivenUp = errors.New("this node was evicted by the other nodes and has not rejoined yet")

const (
	// recordTime limits how long a call waits for its event. With a spool, the limit is spooledRecordTime, because only a slow disk can
	// use it up.
	recordTime        = batchTime
	spooledRecordTime = 10 * time.Second
	// batchTime limits how long a batch is sent again after its connection broke, and sendTime each attempt.
	batchTime = 2 * time.Second
	sendTime  = time.Second
	// eventPage is the number of batches that are read at once.
	eventPage = 100
	// eventPageBytes ends a page earlier, with the batch that reaches this compressed size.
	eventPageBytes = 8 << 20
	// backlogSample is the number of batches from which the size of the backlog is extrapolated.
	backlogSample = 5000
)

// nodeLog is the events.Log of a node. It stores each batch as a row of audit_batch, so every node finds all events.
type nodeLog struct {
	*events.Recorder
	*sender
	read  *sql.DB
	size  atomic.Int64          // see Size
	spool atomic.Pointer[spool] // nil without an outage directory
	last  int64                 // number of the newest durable batch; used by writeBatch only
}

// openNodeLog opens the log of a node, which must have a row in the table node. It closes write.
func openNodeLog(ctx context.Context, node string, write, read *sql.DB, o NodeOptions) (*nodeLog, error) {
	if _, err := write.ExecContext(ctx, openBatches, node); err != nil {
		return nil, errors.Join(fmt.Errorf("opening the events of node %s: %w", node, err), write.Close())
	}
	l := &nodeLog{sender: &sender{node, write, &trailFaults{log: o.Log, queue: make(chan TrailFault, maxFaults)}}, read: read}
	l.Recorder = events.NewRecorder(l.writeBatch, o.Events)
	return l, nil
}

// openBatches creates the row of a node that joins, or keeps Tidy from removing the one that it had.
const openBatches = `INSERT INTO node_batch (node, number, lasting) VALUES (?, 0, true) ON CONFLICT (node) DO UPDATE SET removed = NULL`

// Record implements events.Log.
func (l *nodeLog) Record(ctx context.Context, e *audit.Event) error {
	limit := recordTime
	if l.spool.Load() != nil {
		limit = spooledRecordTime
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return l.Recorder.Record(ctx, e)
}

func (l *nodeLog) writeBatch(from events.Batch) error {
	uses, err := from.Uses.JSON()
	if err != nil {
		return err
	}
	b := batch{Node: l.node, After: l.last, Number: from.Number, Time: time.Now(), Size: len(from.Events), Uses: uses, events: compress(from.Events)}
	if s := l.spool.Load(); s != nil {
		err = s.write(b)
	} else {
		err = l.sendWithRetries(b)
	}
	if err != nil {
		return fmt.Errorf("storing events: %w", err)
	}
	l.last = b.Number
	return nil
}

func (l *nodeLog) sendWithRetries(b batch) error {
	ctx, cancel := context.WithTimeout(context.Background(), batchTime)
	defer cancel()
	for {
		err := l.send(ctx, sendTime, b)
		if err == nil || isAnswer(err) || errors.Is(err, ErrGivenUp) || !delay.Sleep(ctx, outcomePause) {
			return err
		}
	}
}

func changesRow(r sql.Result, err error) (bool, error) {
	if err != nil {
		return false, err
	}
	n, err := r.RowsAffected()
	return n > 0, err
}

// AddToChange implements events.Log.
func (l *nodeLog) AddToChange(ctx context.Context, tx *sql.Tx, e *audit.Event) error {
	lines, err := e.AppendLines(nil)
	if err != nil {
		return err
	}
	e.Size = len(lines)
	known, err := changesRow(tx.ExecContext(ctx, `INSERT INTO audit_batch (events) SELECT ?2 FROM node WHERE id = ?1`,
		l.node, compress(lines)))
	if err == nil && !known {
		err = ErrGivenUp
	}
	return err
}

// Waiting implements events.Log. Rows that are committed later may have smaller numbers; the next call finds them.
func (l *nodeLog) Waiting(ctx context.Context, yield func(lines []byte) bool) (mark cloudtrail.Mark, more bool, err error) {
	if err := l.Flush(ctx); err != nil {
		return mark, false, err
	}
	var last, stored, size int64
	for {
		page, err := l.page(ctx, last)
		if err != nil {
			return mark, false, err
		}
		compressed := 0
		for _, b := range page {
			compressed += len(b.events)
			lines, err := decompress(b.events)
			if err != nil {
				return mark, false, fmt.Errorf("reading events %d: %w", b.seq, err)
			}
			mark.AddChange(b.seq)
			mark.Start, mark.End = mark.Changes[0].First-1, b.seq
			last, stored, size = b.seq, stored+int64(len(b.events)), size+int64(len(lines))
			if !yield(lines) {
				mark.End, mark.MeanSize, err = l.estimate(ctx, last, float64(size)/float64(max(stored, 1)))
				return mark, true, err
			}
		}
		if len(page) < eventPage && compressed < eventPageBytes {
			l.size.Store(0)
			return mark, false, nil
		}
	}
}

type storedBatch struct {
	seq    int64
	events []byte // compressed
}

// page returns the oldest batches after the one with the given number.
func (l *nodeLog) page(ctx context.Context, after int64) (page []storedBatch, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	rows, err := l.read.QueryContext(ctx, `SELECT seq, events FROM (
			SELECT seq, events, SUM(length(events)) OVER (ORDER BY seq) - length(events) AS before FROM (
				SELECT seq, events FROM audit_batch WHERE seq > ? ORDER BY seq LIMIT ?
			) AS oldest
		) AS ordered WHERE before < ? ORDER BY seq`, after, eventPage, eventPageBytes)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var b storedBatch
		if err := rows.Scan(&b.seq, &b.events); err != nil {
			return nil, err
		}
		page = append(page, b)
	}
	return page, rows.Err()
}

// estimate sets the size of the events after a batch, given their compression ratio. It returns the
// number of the newest batch and the mean size of those that remain. The batches already read are no
// guide to that mean, because a row replayed after an outage can hold a thousand ordinary ones.
func (l *nodeLog) estimate(ctx context.Context, after int64, ratio float64) (newest, meanSize int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()

	var meanStored float64
	err = l.read.QueryRowContext(ctx, `
		SELECT (SELECT coalesce(max(seq), 0) FROM audit_batch), coalesce(avg(stored), 0)::float8
		FROM (SELECT length(events) AS stored FROM audit_batch WHERE seq > ? ORDER BY seq LIMIT ?) AS sample`,
		after, backlogSample).Scan(&newest, &meanStored)

	meanSize = int64(meanStored * ratio)
	l.size.Store(max(newest-after, 0) * meanSize)
	return newest, meanSize, err
}

// Size implements events.Log. It returns an estimate of the last Waiting.
func (l *nodeLog) Size() int64 { return l.size.Load() }

// Pack implements events.Log.
func (l *nodeLog) Pack(mark cloudtrail.Mark, store func(events.LastUses, events.Remove) error) error {
	return store(nil, func(ctx context.Context, tx *sql.Tx) (uses events.LastUses, err error) {
		for _, n := range mark.Changes {
			if err := removeBatches(ctx, tx, n, &uses); err != nil {
				return nil, fmt.Errorf("removing packed events: %w", err)
			}
		}
		return uses, nil
	})
}

// removeBatches removes batches with consecutive numbers, and adds their last uses to uses.
func removeBatches(ctx context.Context, tx *sql.Tx, n cloudtrail.Numbers, uses *events.LastUses) (err error) {
	rows, err := tx.QueryContext(ctx, `WITH removed AS (DELETE FROM audit_batch WHERE seq BETWEEN ? AND ? RETURNING seq, used)
		SELECT used FROM removed ORDER BY seq`, n.First, n.Last)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	removed := int64(0)
	for rows.Next() {
		var text []byte
		if err := rows.Scan(&text); err != nil {
			return err
		}
		if err := uses.AddJSON(text); err != nil {
			return err
		}
		removed++
	}
	if err := rows.Err(); err != nil {
		return err
	}
	if removed != n.Last-n.First+1 {
		return fault.ErrConflict
	}
	return nil
}

// AwaitDelivery implements events.Log.
func (l *nodeLog) AwaitDelivery(ctx context.Context) error {
	s := l.spool.Load()
	if s == nil {
		return nil
	}
	if err := l.Flush(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	return s.awaitSent(ctx)
}

// LastUse implements events.Log.
func (l *nodeLog) LastUse(ctx context.Context, key audit.Use) (last keys.LastUse, err error) {
	if err := l.Flush(ctx); err != nil {
		return last, err
	}
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	var used int64
	err = l.read.QueryRowContext(ctx, `SELECT u.operation, u.used, u."eventId", u."requestId"
		FROM audit_batch b CROSS JOIN jsonb_to_recordset(b.used::jsonb)
			AS u (account TEXT, region TEXT, "keyId" TEXT, operation TEXT, used BIGINT, "eventId" TEXT, "requestId" TEXT)
		WHERE strpos(b.used, ?3) > 0 AND u.account = ?1 AND u.region = ?2 AND u."keyId" = ?3 ORDER BY u.used DESC, b.seq DESC LIMIT 1`,
		key.Scope.Account, key.Scope.Region, key.KeyID).Scan(&last.Operation, &used, &last.EventID, &last.RequestID)
	if errors.Is(err, sql.ErrNoRows) {
		return keys.LastUse{}, nil
	}
	last.Time = time.UnixMilli(used).UTC()
	return last, err
}

// Close implements events.Log.
func (l *nodeLog) Close() error {
	err := l.Recorder.Close()
	if s := l.spool.Load(); s != nil {
		err = errors.Join(err, s.close())
	}
	return errors.Join(err, l.write.Close())
}
