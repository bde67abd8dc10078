package gather

import (
	"context"
	"slices"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
)

// newestRecords is how many records of each HSM are read.
const newestRecords = 200

// readOptionalLogs is readLogs for a diagnosis, in which every finding can do without the logs.
func (g *gatherer) readOptionalLogs(ctx context.Context, s *diagnosis.Store) diagnosis.Fact[[]diagnosis.LogEntry] {
	return optional(g, diagnosis.LinkHsms, "failed logins in the HSM audit logs", g.readLogs(ctx, s))
}

func kmsuserLog(all diagnosis.Fact[[]diagnosis.LogEntry]) diagnosis.Fact[[]diagnosis.LogEntry] {
	otherUser := func(e diagnosis.LogEntry) bool { return e.User != "kmsuser" }
	return derive(all, slices.DeleteFunc(slices.Clone(all.Value), otherUser))
}

// readLogs reads the newest audit log entries of a cluster's HSMs, and sets s.FailedLogins. Only keyward has an API for them.
func (g *gatherer) readLogs(ctx context.Context, s *diagnosis.Store) diagnosis.Fact[[]diagnosis.LogEntry] {
	client := operatorclient.New(g.AWS)
	return readKeyward(ctx, g, "GetHsmAuditLog", func(ctx context.Context) (all []diagnosis.LogEntry, err error) {
		for _, h := range s.Cluster.Value.Hsms {
			in := struct {
				HsmId  *string
				Newest int64
			}{h.HsmId, newestRecords}
			var out struct {
				Entries             []diagnosis.LogEntry
				KmsuserFailedLogins int
			}
			if !isActive(h) {
				continue
			}
			if err := client.Call(ctx, "GetHsmAuditLog", &in, &out); err != nil {
				return nil, err
			}
			// An HSM records repeated failures late, with the time of the last one.
			slices.SortStableFunc(out.Entries, func(a, b diagnosis.LogEntry) int { return a.Time.Compare(b.Time) })
			all = append(all, out.Entries...)
			s.FailedLogins = max(s.FailedLogins, out.KmsuserFailedLogins)
		}
		return all, nil
	})
}
