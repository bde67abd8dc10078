package losses

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/durable"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/storage/postgres"
)

// beatFile is the file in --outage-dir with a beatNote.
const beatFile = "beat.note"

// reportPause is the time between two attempts to store a loss.
const reportPause = 500 * time.Millisecond

// beatNote lets a node notice a loss that happened while it was stopped.
type beatNote struct {
	postgres.Beat
	Unstored *postgres.Loss `json:",omitempty"` // the oldest one; later beats hide it
}

// Witness logs and stores the losses that a node notices. It implements postgres.Witness.
// It repairs nothing: stopping the node would prolong the outage, and replaying the changes would be a replication of its own.
type Witness struct {
	reports Reports
	log     *slog.Logger
	woken   chan struct{} // capacity 1

	mu       sync.Mutex    // guards the following fields
	note     *durable.Note // nil without --outage-dir
	failing  bool          // the last write of note
	last     postgres.Beat
	unstored []postgres.Loss
}

// OpenWitness must be called before the node's first poll. outageDir may be empty.
func OpenWitness(ctx context.Context, data *installation.Installation, outageDir string, log *slog.Logger) (*Witness, error) {
	w := &Witness{reports: Reports{data}, log: log, woken: make(chan struct{}, 1)}
	if outageDir != "" {
		if err := w.openNote(ctx, filepath.Join(outageDir, beatFile)); err != nil {
			return nil, fmt.Errorf("looking for changes that the database lost before this start: %w", err)
		}
	}
	data.Node.SetWitness(w)
	return w, nil
}

// Close closes the file in --outage-dir.
func (w *Witness) Close() error {
	if w.note == nil {
		return nil
	}
	return w.note.Close()
}

func (w *Witness) openNote(ctx context.Context, path string) error {
	text, err := durable.ReadNote(path)
	if err != nil {
		return err
	}
	if earlier := (beatNote{}); json.Unmarshal([]byte(text), &earlier) == nil { // otherwise there is none
		loss, err := w.reports.Data.Node.LossSince(ctx, earlier.Beat)
		if err != nil {
			return err
		}
		for _, l := range []*postgres.Loss{earlier.Unstored, loss} {
			if l != nil {
				w.Lost(*l)
			}
		}
		w.last = earlier.Beat
	}
	w.note, err = durable.OpenNote(path)
	return err
}

// Committed implements postgres.Witness.
func (w *Witness) Committed(b postgres.Beat) { w.update(func() { w.last = b }) }

// Lost implements postgres.Witness.
func (w *Witness) Lost(l postgres.Loss) {
	w.update(func() { w.unstored = append(w.unstored, l) })
	loss := describeLoss(l)
	w.log.Error("the database went back in time and has lost acknowledged changes; revoked keys and credentials may work again",
		"period", loss.Period(), "knownChanges", len(loss.Changes), "next", "keyward admin lost-changes")
	for _, c := range loss.Changes {
		w.log.Warn("a change may be lost", "change", c.String())
	}
	if slices.ContainsFunc(loss.Changes, func(c diagnosis.LostChange) bool { return c.Resource == diagnosis.AnyKeyStore }) {
		w.log.Warn("a key store may need a new password", "repair", diagnosis.PasswordRepair)
	}
	delay.Wake(w.woken)
}

// update changes the witness's state, and writes the note.
func (w *Witness) update(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if change(); w.note == nil {
		return
	}
	note := beatNote{Beat: w.last}
	if len(w.unstored) > 0 {
		note.Unstored = &w.unstored[0]
	}
	text, err := json.Marshal(note)
	if err == nil {
		err = w.note.Write(string(text))
	}
	if err != nil && !w.failing {
		w.log.Warn("noting the last poll in --outage-dir failed; the next start may not notice lost changes", "error", err)
	}
	w.failing = err != nil
}

// Run stores losses until ctx ends.
func (w *Witness) Run(ctx context.Context) {
	for {
		select {
		case <-w.woken:
		case <-ctx.Done():
			return
		}
		w.mu.Lock()
		all := slices.Clone(w.unstored)
		w.mu.Unlock()
		for _, l := range all {
			if !w.store(ctx, describeLoss(l)) {
				return
			}
			w.update(func() { w.unstored = w.unstored[1:] })
		}
	}
}

// store tries until the loss is stored. It returns false if ctx ends before.
func (w *Witness) store(ctx context.Context, loss diagnosis.Loss) bool {
	for logged := false; ; {
		err := addOwners(ctx, w.reports.Data.DB.Identity(), loss.Changes[:min(len(loss.Changes), maxLostChanges)])
		if err == nil {
			err = w.reports.report(ctx, loss)
		}
		if err == nil {
			return true
		}
		if !logged && !errors.Is(err, fault.ErrConflict) && ctx.Err() == nil { // a conflict is another node's report
			w.log.Error("storing the lost changes for the doctor and the alert failed; it is tried again", "error", err)
			logged = true
		}
		if !delay.Sleep(ctx, reportPause) {
			return false
		}
	}
}
