package cloudtrail

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/durable"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
)

// LimitsSetting has the Limits as a signedSetting.
const LimitsSetting = "trail retention"

// The range of Limits.Days.
const (
	MinDays = 2
	MaxDays = int(Retention / (24 * time.Hour))
)

// Limits bound the events in the database and in backups. The zero value keeps all for Retention.
type Limits struct {
	Days       int   `json:"days,omitempty"`
	BackupSize int64 `json:"backupSize,omitempty"` // in bytes, as Volume.InBackup counts them

	// Unfiled is when an operator accepted that events expire although no process writes log files.
	// It has no effect once a process has written one.
	Unfiled time.Time `json:"unfiled,omitzero"`
	Changed time.Time `json:"changed"`
}

// Period returns how long events stay in the database.
func (l Limits) Period() time.Duration {
	if l.Days == 0 {
		return Retention
	}
	return time.Duration(l.Days) * 24 * time.Hour
}

// ErrUntrustedLimits is returned for limits that do not apply, because somebody may have written
// them to the database.
var ErrUntrustedLimits = errors.New("the audit log's retention limits are ignored")

// ReadLimits returns the stored limits. After an error, they are zero.
func ReadLimits(ctx context.Context, settings Settings, sealer rootkey.Key) (Limits, error) {
	text, err := settings.Setting(ctx, LimitsSetting)
	switch {
	case errors.Is(err, fault.ErrNotFound):
		return Limits{}, nil
	case err != nil && fault.UnlessNoProof(err) == nil:
		return Limits{}, fmt.Errorf("%w: %w", ErrUntrustedLimits, err)
	case err != nil:
		return Limits{}, err
	}

	keys, err := ProvenKeys(ctx, settings, sealer)
	if err != nil {
		return Limits{}, err
	}

	var limits Limits
	key, err := verifySetting(keys, LimitsSetting, text, &limits)
	if err == nil && key.Retired { // it may be stolen
		err = errors.New("they were signed with a key that has been replaced")
	}
	if err != nil {
		return Limits{}, fmt.Errorf("%w: %w", ErrUntrustedLimits, err)
	}
	return limits, nil
}

// Limits is like ReadLimits, but also rejects limits that are older than those seen before.
func (s *Service) Limits(ctx context.Context) (Limits, error) {
	return s.readLimits(ctx, s.config.Store)
}

func (s *Service) readLimits(ctx context.Context, settings Settings) (Limits, error) {
	seen := s.witness.newest() // first, or a concurrent change would look like a replay

	limits, err := ReadLimits(ctx, settings, s.config.Sealer)
	if err != nil || limits.Changed.IsZero() {
		return Limits{}, err
	}
	if limits.Changed.Before(seen) {
		return Limits{}, fmt.Errorf("%w: the database has an older version than that of %s",
			ErrUntrustedLimits, instant(seen))
	}
	return limits, nil
}

// ChangeLimits stores what change makes of the current limits, together with the event. change may
// run several times, and gets zero limits in place of untrusted ones.
func (s *Service) ChangeLimits(ctx context.Context, event *audit.Event, change func(*Limits)) error {
	if _, err := s.openSigner(ctx, math.MaxInt64); err != nil { // creates the first key
		return err
	}

	var limits Limits
	err := s.config.Store.ChangeSettings(ctx, event, func(tx WritableSettings) (err error) {
		limits, err = s.readLimits(ctx, tx)
		if err != nil && !errors.Is(err, ErrUntrustedLimits) {
			return err
		}

		previous := later(limits.Changed, s.witness.newest())
		change(&limits)
		limits.Changed = later(s.config.Now().UTC(), previous.Add(time.Millisecond))
		return s.putSigned(ctx, tx, LimitsSetting, limits)
	})
	if err != nil {
		return fmt.Errorf("cloudtrail: storing the retention limits: %w", err)
	}

	s.witness.note(limits.Changed)
	s.verified.Store(nil)
	s.Wake()
	return nil
}

// putSigned signs a setting with the key that is current in the transaction.
func (s *Service) putSigned(ctx context.Context, tx WritableSettings, name string, value any) error {
	key, err := openSigningKey(ctx, tx, s.config.Sealer)
	if err != nil {
		return err
	}
	return (&signer{publicKey(key).Fingerprint, key}).putSetting(ctx, tx, name, value)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// witnessName begins with removedName, because Verify of all releases skips such files.
const witnessName = removedName + ".limits"

// limitsWitness remembers the newest Limits.Changed outside of the database. Otherwise, an attacker
// could put back a short retention that was once valid.
type limitsWitness struct {
	dir string // without one, it remembers only until the process ends

	mu            sync.Mutex
	changed       time.Time
	loaded, saved bool
}

func (w *limitsWitness) newest() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()

	if !w.loaded && w.dir != "" {
		text, _ := os.ReadFile(filepath.Join(w.dir, witnessName))
		w.saved = w.changed.UnmarshalText(text) == nil
	}
	w.loaded = true
	return w.changed
}

// note saves the time on a later call if it cannot now: a full disk must not stop the pruning.
func (w *limitsWitness) note(changed time.Time) {
	w.newest()

	w.mu.Lock()
	defer w.mu.Unlock()

	if changed.After(w.changed) {
		w.changed = changed
		w.saved = false
	}
	if !w.saved && w.dir != "" && !w.changed.IsZero() {
		text := []byte(w.changed.Format(time.RFC3339Nano))
		w.saved = durable.Mkdir(w.dir) == nil && durable.WriteFile(filepath.Join(w.dir, witnessName), text) == nil
	}
}
