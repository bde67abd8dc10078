package keystore

import (
	"context"
	"errors"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
)

// recheckInterval is the time between two reads of a corrupted key store. No notification
// arrives when an operator corrects its row with SQL.
const recheckInterval = 2 * time.Second

// intactStores returns the key stores that pass their integrity check, and whether those are all.
// If not, it schedules another read. The caller must hold m.mu.
func (m *Manager) intactStores(ctx context.Context) (records []*Record, complete bool, err error) {
	records, err = m.store.AllKeyStores(ctx)
	m.incomplete = err != nil

	if errors.Is(err, fault.ErrNoProof) && !m.rechecking {
		m.rechecking = true
		m.work.Go(m.recheck)
	}
	return records, err == nil, fault.UnlessNoProof(err)
}

// recheck reads the key stores until all are intact.
func (m *Manager) recheck() {
	for again := true; again && delay.Sleep(m.life, recheckInterval); {
		_ = m.ReadRecords(m.life) // a failure leaves m.incomplete set

		m.mu.Lock()
		again = m.incomplete
		m.rechecking = again
		m.mu.Unlock()
	}
}
