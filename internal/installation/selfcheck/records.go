package selfcheck

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/installation"
	"keyward/internal/storage/sqlstore"
)

const (
	firstRecordSearch    = 10 * time.Second // after a start, which has enough to read
	recordSearchInterval = time.Hour
	// maxBadRecords limits what a process remembers and reports. `keyward admin records check` lists all.
	maxBadRecords = 100
	// messageMemory is how long a refused message counts. Nodes read a stored one every second.
	messageMemory = time.Minute
)

// BadRecords has the records without a valid proof that this process has met, until they are repaired.
type BadRecords struct {
	data   *installation.Installation
	log    *slog.Logger
	closed func() bool // a closed installation records no events

	mu    sync.Mutex // guards the following field
	known map[string]badRecord
}

type badRecord struct {
	sqlstore.RowName
	met      time.Time // last
	recorded bool      // it has its event
}

// WatchRecords must be called before the first read of a record.
func WatchRecords(data *installation.Installation, log *slog.Logger, closed func() bool) *BadRecords {
	b := &BadRecords{data: data, log: log, closed: closed, known: make(map[string]badRecord)}
	data.DB.OnRefusal(b.note)
	return b
}

// Count returns the number of known bad records.
func (b *BadRecords) Count() int { return len(b.list()) }

func (b *BadRecords) note(name sqlstore.RowName) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old, known := b.known[name.String()]
	if !known && len(b.known) >= maxBadRecords {
		return
	}
	b.known[name.String()] = badRecord{name, time.Now(), old.recorded}
	if !known {
		b.log.Error("refusing a record without a valid proof; run keyward admin records check", "record", name.String())
	}
}

func (b *BadRecords) list() []badRecord {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Values(b.known))
}

// ResetSettings deletes the corrupted settings that keyward rebuilds. A failure is not fatal,
// because they already count as absent.
func (b *BadRecords) ResetSettings(ctx context.Context) {
	names, err := b.data.DB.ResetCorruptedSettings(ctx)
	for _, name := range names {
		b.log.Warn("a setting failed its integrity check and will be rebuilt", "setting", name)
	}
	if err != nil && ctx.Err() == nil {
		b.log.Warn("resetting corrupted settings failed and will be retried", "error", err)
	}
}

// Search finds the bad records that nobody uses.
func (b *BadRecords) Search(ctx context.Context) {
	for pause := firstRecordSearch; delay.Sleep(ctx, pause); pause = recordSearchInterval {
		if !b.data.DB.DemandsProofs() {
			continue
		}
		b.ResetSettings(ctx)
		if err := b.data.DB.CheckRows(ctx, func(bad sqlstore.BadRow) { b.note(bad.RowName) }); err != nil && ctx.Err() == nil {
			b.log.Warn("checking the proofs of all records failed; it is tried again in an hour", "error", err)
		}
	}
}

// review records an event for each new record, forgets the repaired ones, and returns the sorted names of the others. After an error, the
// next review tries again.
func (b *BadRecords) review(ctx context.Context) (names []string) {
	for _, r := range b.list() {
		if !r.recorded && !b.closed() {
			event := b.data.Event("ReportBadRecord")
			event.Details.Add("record", r.String())
			r.recorded = b.data.DB.Record(ctx, event) == nil
		}
		isBad, err := b.data.DB.IsBad(ctx, r.RowName)
		b.mu.Lock()
		r.met = b.known[r.String()].met
		if recentMessage := r.Message && time.Since(r.met) < messageMemory; isBad || err != nil || recentMessage {
			b.known[r.String()], names = r, append(names, r.String())
		} else {
			delete(b.known, r.String())
		}
		b.mu.Unlock()
	}
	slices.Sort(names)
	return names
}
