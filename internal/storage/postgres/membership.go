package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"keyward/internal/nodes/follow"
	"keyward/internal/storage/sqlstore"
)

// membership is the follow.Log of a node that joins again after others have removed it.
type membership struct {
	follow.Log
	engine nodeEngine

	// The values of the node's row.
	seal      atomic.Int64
	selfCheck atomic.Pointer[string] // the column trial
	clientKey atomic.Pointer[clientKey]
}

// clientKey is the result of NoteClientKey.
type clientKey struct {
	fingerprint *string
	proof       []byte
}

// Poll implements follow.Log. The first result after a removal is incomplete, because Tidy has not kept changes for this node.
func (m *membership) Poll(ctx context.Context, commit bool) (follow.Result, error) {
	found, err := m.Log.Poll(ctx, commit)
	if !errors.Is(err, follow.ErrRemoved) || errors.Is(err, otherDatabaseError{}) {
		return found, err
	}
	if err := m.rejoin(ctx); err != nil {
		return follow.Result{}, err
	}
	m.engine.log.Warn("this node had lost its place in the database, usually because it was away for more than a minute, and has joined again")
	if found, err = m.Log.Poll(ctx, commit); errors.Is(err, follow.ErrRemoved) {
		err = ErrGivenUp // the two connections lead to different servers; the next poll decides
	}
	return found, err
}

// rejoin inserts the node's rows again. It returns follow.ErrRemoved if the node must stop, because it has to pass the checks of a start.
func (m *membership) rejoin(ctx context.Context) error {
	if err := sqlstore.RequireKnownSchema(ctx, m.engine.control, migrations); errors.Is(err, sqlstore.ErrNewSchema) {
		return fmt.Errorf("%w, and cannot join again: %w", follow.ErrRemoved, err)
	} else if err != nil {
		return err
	}
	tx, err := m.engine.control.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // without effect after the commit
	// With the lock, a closing either is seen here, or finds the new row and waits for this node.
	if _, err := tx.ExecContext(ctx, `LOCK TABLE setting IN SHARE MODE`); err != nil {
		return err
	}
	var closed bool
	if err := tx.QueryRowContext(ctx, `SELECT EXISTS (SELECT FROM setting WHERE name = 'closed')`).Scan(&closed); err != nil {
		return err
	}
	if closed {
		return fmt.Errorf("%w, and the installation is now closed", follow.ErrRemoved)
	}
	key := cmp.Or(m.clientKey.Load(), &clientKey{proof: []byte{}})
	err = m.engine.insertRow(ctx, tx, m.seal.Load(), m.selfCheck.Load(), *key)
	if err == nil {
		_, err = tx.ExecContext(ctx, openBatches, m.engine.id)
	}
	if err != nil {
		return err
	}
	return tx.Commit()
}
