package diagnosis

import (
	"fmt"
	"strconv"
	"time"
)

// EventGap is a period whose audit events are neither in a backup nor in the one before it. Its JSON
// is the stored form.
type EventGap struct {
	From, To time.Time
	// Limited is set if the size limit has caused it. Otherwise, the operator has chosen how many days
	// the backup or the database keeps.
	Limited bool `json:",omitempty"`
	// Account has written the largest part of the events since From. It is empty if that is unknown.
	Account string `json:",omitempty"`
	Percent int    `json:",omitempty"`
}

// SavedEvents says how far the audit events in full backups reach. Its JSON is the stored form.
type SavedEvents struct {
	Until time.Time // when the last backup with events began
	Gap   *EventGap `json:",omitempty"` // before the events of that backup
}

// Add returns the state after a backup that has the events from since until began. limited says
// that the size limit has set since. A backup that deliberately has no events changes nothing.
func (s SavedEvents) Add(since, began time.Time, limited bool) SavedEvents {
	next := SavedEvents{Until: began}

	switch {
	case s.Until.IsZero() || !since.After(s.Until):
	case !limited && began.Sub(since) < time.Hour: // --event-days 0
		return s
	default:
		next.Gap = &EventGap{From: s.Until, To: since, Limited: limited}
	}
	return next
}

// checkEventGap names the account only in its repair, because the text also becomes a warning.
func (f InstallationFacts) checkEventGap() []Check {
	if f.Backup == nil || f.Backup.Events.Gap == nil {
		return nil
	}
	gap := f.Backup.Events.Gap

	c := atRisk(CheckRetention, fmt.Sprintf("The audit events in the last backup do not reach back to the "+
		"previous backup. Neither has the events from %s to %s.", date(gap.From), date(gap.To)))
	if gap.Account != "" {
		c.Repair = append(c.Repair, Step{Purpose: fmt.Sprintf("Account %s wrote the most events since the "+
			"previous backup (%d%%). Find out whether it needs that many requests.", gap.Account, gap.Percent)})
	}

	if !gap.Limited {
		steps := append(c.Repair, Step{Purpose: "To save all events, back up more often, " +
			"or keep more days with --event-days and keyward admin trail retention --days."})
		c = remark(CheckRetention, c.Text)
		c.Repair = steps
		return []Check{c}
	}

	days := int(f.Now.Add(f.ClockOffset).Sub(gap.From)/(24*time.Hour)) + 1
	backUp := []string{"backup", "--to", "DIR", "--event-days", strconv.Itoa(max(days, 1))}
	c.Repair = append(c.Repair, Step{
		Purpose: "Save the missing events while the database has them. Add your usual backup flags.",
		Command: f.command(append(backUp, f.sealFlag()...)...),
	}, Step{
		Purpose: "Show the sizes, and then raise the limit with --in-backups, or back up more often.",
		Command: retentionCommand(),
	})
	return []Check{c}
}
