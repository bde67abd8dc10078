package installation

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/storage/sqlstore"
)

// RescueWindow is how long keys that are pending deletion exist at least after a restore, or after their records were accepted.
const RescueWindow = 7 * 24 * time.Hour

// ErrNotAdopted is returned for Options.RequireProofs.
var ErrNotAdopted = errors.New("integrity protection is not enabled: either it was never enabled, " +
	"or the data was rolled back to an older copy")

// CheckRecords calls visit with each record that keyward refuses. It changes nothing, and the installation may be running. demanded is false if
// records need no proofs, so that only those with secrets from before a rotation are refused.
func CheckRecords(ctx context.Context, c Config, visit func(sqlstore.BadRow)) (demanded bool, err error) {
	i, err := openVerified(ctx, c)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, i.Close()) }()
	return i.DB.DemandsProofs(), i.DB.CheckRows(ctx, visit)
}

// openVerified is the mode Read, but also opens the root key, so that reads verify their rows.
func openVerified(ctx context.Context, c Config) (*Installation, error) {
	seals, err := ReadSeals(ctx, c)
	if err != nil {
		return nil, err
	}
	i, err := Open(ctx, c, Options{Mode: Read})
	if err != nil {
		return nil, err
	}

	i.Root = seals.Key()
	i.Root.Follow(func() ([]byte, error) { return i.place.readSeals(ctx) })
	if err := i.ApplyRootKey(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("opening the database with the root key: %w", err), i.Close())
	}
	return i, nil
}

// recordChange is a request to accept or remove some results of CheckRecords, in one transaction.
type recordChange struct {
	Rows   []sqlstore.BadRow
	Remove bool
}

// recordsAtOnce limits a recordChange, whose event names each row.
const recordsAtOnce = 50

// ChangeRecords accepts or removes results of CheckRecords, and calls done for each. The installation may be running.
func ChangeRecords(ctx context.Context, c Config, rows []sqlstore.BadRow, remove bool, done func(sqlstore.BadRow)) (err error) {
	i, err := Open(ctx, c, Options{Mode: Change})
	change := i.changeRecords
	if running, ok := errors.AsType[*runningError](err); ok {
		change = running.changeRecords
	} else if err != nil {
		return err
	} else {
		defer func() { err = errors.Join(err, i.Close()) }()
	}
	for some := range slices.Chunk(rows, recordsAtOnce) {
		if err := change(ctx, recordChange{some, remove}); err != nil {
			return err
		}
		for _, row := range some {
			done(row)
		}
	}
	return nil
}

// HomeEvent is Event for a command, which has not read the installation's home.
func (i *Installation) HomeEvent(ctx context.Context, name string) *audit.Event {
	event := i.Event(name)
	if home, err := i.storedHome(sqlstore.WithoutChecks(ctx)); err == nil && plausibleHome(home) { // otherwise the assumed one must do
		event.Caller.Account, event.Region = home.Account, home.Region
	}
	return event
}

// recordsEvent returns the event of a repair.
func (i *Installation) recordsEvent(ctx context.Context, name string, rows []sqlstore.BadRow) *audit.Event {
	event := i.HomeEvent(ctx, name)
	var names []string
	for _, row := range rows {
		names = append(names, row.Hash+" "+row.String())
	}
	event.Details.Add("records", names)
	return event
}

var homeForm = regexp.MustCompile(`^\d{12} [a-z0-9-]+$`)

// plausibleHome reports whether events can be filed under a scope that may be corrupted.
func plausibleHome(home arn.Scope) bool {
	return homeForm.MatchString(home.Account + " " + home.Region)
}

func (i *Installation) changeRecords(ctx context.Context, r recordChange) error {
	event := i.recordsEvent(ctx, "AcceptRecords", r.Rows)
	if r.Remove {
		event.Name = "RemoveRecords"
		return i.DB.RemoveRows(ctx, event, r.Rows)
	}
	return i.DB.AcceptRows(ctx, event, r.Rows, i.rescueUntil(ctx))
}

// rescueUntil returns the earliest time at which a key whose record was refused may be deleted.
func (i *Installation) rescueUntil(ctx context.Context) time.Time {
	offset, _ := i.ClockOffset(sqlstore.WithoutChecks(ctx)) // it may be refused or damaged too, which must not block the repair
	return time.Now().Add(max(offset, 0) + RescueWindow)
}
