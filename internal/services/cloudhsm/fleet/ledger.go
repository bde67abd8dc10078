package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

const (
	// ProgressSetting changes after users or keys in an HSM have changed, or a user has logged in.
	ProgressSetting = "cloudhsm/progress"
	ledgerEvery     = 5 * time.Second // time between writes, because each costs a transaction
)

// ledger stores the progress of each HSM's data in the database. A starting HSM gets its progress and can detect that
// its directory is an older copy.
type ledger struct {
	settings cloudhsm.Settings
	name     string // of the setting

	mu      sync.Mutex // guards the fields below
	hsms    map[string]progress
	changed bool
}

type progress struct {
	IncarnationID string `json:"node"`
	hsmproto.Progress
}

func openLedger(ctx context.Context, settings cloudhsm.Settings, name string) (*ledger, error) {
	l := &ledger{settings: settings, name: name}
	return l, l.read(ctx)
}

// read replaces the ledger by the stored one.
func (l *ledger) read(ctx context.Context) error {
	stored := make(map[string]progress)
	text, err := l.settings.Setting(ctx, l.name)
	if err == nil {
		err = json.Unmarshal(text, &stored)
	}
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return fmt.Errorf("reading the progress of HSMs: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hsms, l.changed = stored, false
	return nil
}

// ReadProgress reads the progress of the HSMs' data again, after a process with a copy of their directories has run them. No HSM may run.
func (f *Fleet) ReadProgress(ctx context.Context) error { return f.ledger.read(ctx) }

// get returns the progress of an incarnation, or zero if it is unknown.
func (l *ledger) get(spec cloudhsm.HsmSpec) hsmproto.Progress {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := l.hsms[spec.HsmID]; p.IncarnationID == spec.IncarnationID {
		return p.Progress
	}
	return hsmproto.Progress{}
}

// update records an HSM's report. It never goes back, because an HSM that has not replayed its log reports less than it
// has.
func (l *ledger) update(spec cloudhsm.HsmSpec, reported hsmproto.Progress) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before, next := l.hsms[spec.HsmID], progress{spec.IncarnationID, reported}
	if before.IncarnationID == spec.IncarnationID {
		if reported.Before(before.Progress) {
			next.Progress = before.Progress
		}
		next.Audit = max(before.Audit, reported.Audit)
	}
	if next != before {
		l.hsms[spec.HsmID], l.changed = next, true
	}
}

func (l *ledger) forget(hsmID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.hsms, hsmID)
	l.changed = true
}

// write stores the ledger if it has changed.
func (l *ledger) write(ctx context.Context) error {
	l.mu.Lock()
	if !l.changed {
		l.mu.Unlock()
		return nil
	}
	text, err := json.Marshal(l.hsms)
	l.changed = false
	l.mu.Unlock()
	if err == nil {
		err = l.settings.PutSetting(ctx, l.name, text)
	}
	if err != nil {
		l.mu.Lock()
		l.changed = true
		l.mu.Unlock()
		return fmt.Errorf("storing the progress of HSMs: %w", err)
	}
	return nil
}

// keepRecords stores the ledger until the fleet closes. It also repeats failed writes of the address book.
func (f *Fleet) keepRecords() {
	ticker := time.NewTicker(ledgerEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-f.ctx.Done():
			return
		}
		if err := errors.Join(f.ledger.write(f.ctx), f.addresses.Save()); err != nil && f.ctx.Err() == nil {
			f.config.Log.Warn("storing records about HSMs failed and will be retried", "error", err)
		}
	}
}
