package server

import (
	"context"
	"fmt"
	"time"

	"keyward/internal/base/delay"
)

// openJournal begins to send the events that wait in the outage directory. It follows requireOpen: the events of a closed installation
// stay in the directory, for the installation that was restored from its last backup.
func (n *node) openJournal(context.Context) error {
	if n.config.OutageDir != "" {
		n.data.Node.SendJournal()
	}
	n.metrics.AddJournal(n.data.Node.JournalSize)
	n.background(n.recordTrailFaults)
	return nil
}

// journalTimeout limits each wait of a closing for the journal. Otherwise a node that cannot send it would miss that it was reopened.
const journalTimeout = 3 * time.Second

// awaitJournal waits until the database has the events of the outage directory, if there is one.
func (n *node) awaitJournal(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	if err := n.data.Node.AwaitJournal(ctx); err != nil {
		return fmt.Errorf("waiting for the audit events in the outage directory to reach the database: %w", err)
	}
	return nil
}

func (n *node) abandonedJournals(ctx context.Context) ([]string, error) {
	return n.data.Node.AbandonedJournals(ctx)
}

// recordTrailFaults adds an event to the audit trail wherever it may lack events, or have some twice.
func (n *node) recordTrailFaults(ctx context.Context) {
	for {
		select {
		case fault := <-n.data.Node.TrailFaults():
			for {
				event := n.data.Event("ReportTrailFault")
				event.Details.Add("cause", fault.Cause)
				event.Details.Add("time", fault.Time.UTC().Format(time.RFC3339))
				if fault.Node != "" {
					event.Details.Add("node", fault.Node)
				}
				if n.data.DB.Record(ctx, event) == nil || !delay.Sleep(ctx, time.Second) {
					break
				}
			}
		case <-ctx.Done():
			return
		}
	}
}
