package hsmlog_test

import (
	"context"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/base/arn"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudhsm/hsmlog"
)

// trail has events, newest first.
type trail []types.Event

func (t trail) LookupEvents(
	context.Context, *cloudtrail.LookupEventsInput, ...func(*cloudtrail.Options),
) (*cloudtrail.LookupEventsOutput, error) {
	return &cloudtrail.LookupEventsOutput{Events: t}, nil
}

func (t *trail) archive(log string, records []hsmproto.AuditRecord) {
	found := hsmproto.Inspected{HsmID: "hsm-a", IncarnationID: log, Audit: records}
	scope := arn.Scope{Account: "111122223333", Region: "us-east-1"}

	for _, e := range hsmlog.Events(&found, scope, time.Now()) {
		_, text, _ := strings.Cut(string(must.Get(e.AppendLines(nil))), " ")
		*t = slices.Insert(*t, 0, types.Event{EventName: &e.Name, CloudTrailEvent: &text})
	}
}

// longRecords returns records that are as long as an HSM can make them.
func longRecords(n int, reboot uint32) (records []hsmproto.AuditRecord) {
	for i := range n {
		r := hsmproto.AuditRecord{Sequence: uint64(i), Reboot: reboot, Opcode: hsmproto.AuditExtractMasked}
		if i%100 < 50 {
			r.Handle, r.KeyID = math.MaxUint64, make([]byte, hsmstate.MaxID)
		} else {
			r.User, r.Role = strings.Repeat("<", 64), hsmproto.Role(strings.Repeat("<", 64))
			r.Response, r.Repeated = hsmproto.AuditNoUser, math.MaxUint64
		}
		records = append(records, r)
	}
	return records
}

func TestReadAfterCrashAndRebuild(t *testing.T) {
	t.Parallel()
	older, newer := longRecords(230, 1), longRecords(60, 2)

	events := trail{{EventName: aws.String("CreateHsm")}}
	events.archive("z", older[:100])
	events.archive("a", newer)
	events.archive("z", older)

	var want []string
	for _, r := range slices.Concat(older, newer) {
		want = append(want, r.String())
	}

	if got := must.Get(hsmlog.Read(t.Context(), events, "hsm-a")); !slices.Equal(got, want) {
		t.Errorf("got %d records, want %d in their order", len(got), len(want))
	}
}
