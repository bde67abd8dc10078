package gather

import (
	"context"
	"errors"
	"slices"

	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/diagnosis"
)

// newestRecords is how many records of each HSM are read.
const newestRecords = 200

// readLogs reads the newest audit log entries of a cluster's HSMs. Only keyward has an API for them. With AWS, an earlier
// keyward or without permission, the fact is not read, because every finding can do without it.
func (g *gatherer) readLogs(ctx context.Context, c *hsmtypes.Cluster) diagnosis.Fact[[]diagnosis.LogEntry] {
	client := operatorclient.New(g.AWS)
	f := readKeyward(ctx, g, "GetHsmAuditLog", func(ctx context.Context) (all []diagnosis.LogEntry, err error) {
		for _, h := range c.Hsms {
			in := struct {
				HsmId  *string
				Newest int64
			}{h.HsmId, newestRecords}
			var out struct{ Entries []diagnosis.LogEntry }
			if !isActive(h) {
				continue
			}
			if err := client.Call(ctx, "GetHsmAuditLog", &in, &out); err != nil {
				return nil, err
			}
			if out.Entries == nil {
				return nil, errors.New("this server version does not return structured HSM audit records")
			}
			// An HSM records repeated failures late, with the time of the last one.
			slices.SortStableFunc(out.Entries, func(a, b diagnosis.LogEntry) int { return a.Time.Compare(b.Time) })
			all = append(all, out.Entries...)
		}
		return all, nil
	})
	return optional(g, diagnosis.LinkHsms, "failed logins in the HSM audit logs", f)
}
