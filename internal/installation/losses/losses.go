// Package losses reports acknowledged changes that the nodes' database has lost, for example in a failover.
package losses

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
	"keyward/internal/installation/horizon"
)

// Limits of installation.LossesSetting.
const (
	maxLostChanges     = 1000 // of each loss
	maxConfirmedLosses = 10
)

// Reports keeps the reports of nodes about lost changes in the database. It implements operator.LostChanges.
type Reports struct{ Data *installation.Installation }

// lossRecord is the content of installation.LossesSetting.
type lossRecord struct {
	Open diagnosis.Losses
	// Confirmed losses are kept, because a node that was stopped or cut off may report one much later.
	Confirmed diagnosis.Losses
}

// read also returns the setting's text, which is nil if there is none.
func (l Reports) read(ctx context.Context) (r lossRecord, text []byte, err error) {
	text, err = l.Data.DB.Setting(ctx, installation.LossesSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return r, nil, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return r, nil, fmt.Errorf("reading the lost changes: %w", err)
	}
	return r, text, nil
}

// write returns fault.ErrConflict if the setting no longer has the text old.
func (l Reports) write(ctx context.Context, event *audit.Event, old []byte, r lossRecord) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return l.Data.DB.SwapSetting(ctx, event, installation.LossesSetting, old, text)
}

// Unconfirmed implements operator.LostChanges.
func (l Reports) Unconfirmed(ctx context.Context) (diagnosis.Losses, error) {
	r, _, err := l.read(ctx)
	return r.Open, err
}

// Confirm implements operator.LostChanges.
func (l Reports) Confirm(ctx context.Context, event *audit.Event, id string) error {
	r, old, err := l.read(ctx)
	if err != nil {
		return err
	}
	if len(r.Open) == 0 || r.Open.ID() != id {
		return fault.ErrConflict
	}
	all := append(r.Confirmed, r.Open...)
	return l.write(ctx, event, old, lossRecord{Confirmed: all[max(0, len(all)-maxConfirmedLosses):]})
}

// report stores a loss with an event, unless other nodes have reported all of it. It can be repeated after an error.
func (l Reports) report(ctx context.Context, loss diagnosis.Loss) error {
	if _, err := l.Data.DB.InitSetting(ctx, installation.LossesSetting, []byte("{}")); err != nil {
		return err
	}
	r, old, err := l.read(ctx)
	if err != nil || !r.add(loss) {
		return err
	}
	const named = 100 // the size of events is limited
	event := l.Data.Event("DatabaseLostChanges")
	if loss.From != nil {
		event.Details.Add("from", loss.From.Format(time.RFC3339Nano))
	}
	event.Details.Add("to", loss.To.Format(time.RFC3339Nano))
	event.Details.Add("changeCount", len(loss.Changes))
	names := []string{}
	for _, c := range loss.Changes[:min(len(loss.Changes), named)] {
		names = append(names, c.String())
	}
	event.Details.Add("changes", names)
	return l.write(ctx, event, old, r)
}

// add merges a node's report with those of the same loss, and reports whether it has news.
func (r *lossRecord) add(loss diagnosis.Loss) bool {
	same := func(known diagnosis.Loss) bool {
		return !lossBegin(known).After(*loss.To) && !lossBegin(loss).After(*known.To)
	}
	for _, known := range slices.Concat(r.Open, r.Confirmed) {
		if same(known) {
			loss.Changes = slices.DeleteFunc(slices.Clone(loss.Changes), func(c diagnosis.LostChange) bool { return covers(known, c) })
		}
	}
	at := slices.IndexFunc(r.Open, same)
	if len(loss.Changes) == 0 && (at >= 0 || slices.ContainsFunc(r.Confirmed, same)) {
		return false
	}
	if at < 0 {
		at, r.Open = len(r.Open), append(r.Open, diagnosis.Loss{From: loss.From, To: loss.To})
	}
	known := &r.Open[at]
	known.From = cmp.Or(known.From, loss.From)
	if loss.To.After(*known.To) {
		known.To = loss.To
	}
	known.Changes = append(known.Changes, loss.Changes...)
	slices.SortStableFunc(known.Changes, func(a, b diagnosis.LostChange) int { return cmp.Compare(a.Number, b.Number) })
	if extra := len(known.Changes) - maxLostChanges; extra > 0 {
		known.Changes, known.Omitted = known.Changes[:maxLostChanges], known.Omitted+extra
	}
	return true
}

// lossBegin returns the beginning of a loss. If that is unknown, it allows for the difference between the clocks of nodes.
func lossBegin(l diagnosis.Loss) time.Time {
	if l.From == nil {
		return l.To.Add(-horizon.MaxDifference)
	}
	return *l.From
}

// covers reports whether a loss names a change, or counts it as omitted.
func covers(l diagnosis.Loss, c diagnosis.LostChange) bool {
	return l.Omitted > 0 && c.Number > l.Changes[len(l.Changes)-1].Number ||
		slices.ContainsFunc(l.Changes, func(known diagnosis.LostChange) bool { return known.Number == c.Number && known.Resource == c.Resource })
}
