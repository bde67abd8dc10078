package repair

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/diagnosis/gather"
)

// A procedure states the purpose of some calls in their user agent. keyward commits the audit event
// together with the change, so a later run on any host can tell these changes from an administrator's.
// Later releases read the marks, so they must not change.
const (
	markKey       = "keyward-repair"
	temporaryMark = "temporary" // a disconnection that the procedure will undo
	replacesMark  = "replaces-" // followed by the ID of an HSM or a cluster
)

// marked returns a configuration whose calls have a mark.
func (r *Runner) marked(mark string) aws.Config {
	config := r.AWS
	config.APIOptions = append(slices.Clip(config.APIOptions), middleware.AddUserAgentKeyValue(markKey, mark))
	return config
}

// slowHistoryPages is the number of pages after which a search is announced. It has no limit, because
// a call that was not found would pass for an administrator's.
const slowHistoryPages = 10

// hasMark reports whether the last successful call of an operation on a resource had a mark.
func (r *Runner) hasMark(ctx context.Context, operation, resource, mark string) (bool, error) {
	byName := types.LookupAttribute{AttributeKey: types.LookupAttributeKeyEventName, AttributeValue: &operation}
	in := &cloudtrail.LookupEventsInput{LookupAttributes: []types.LookupAttribute{byName}}
	pages := cloudtrail.NewLookupEventsPaginator(gather.NewTrail(r.AWS), in)

	for n := 0; pages.HasMorePages(); n++ {
		if n == slowHistoryPages {
			r.say("Searching the audit log for an interrupted repair.")
		}

		page, err := pages.NextPage(ctx)
		if err != nil {
			return false, fmt.Errorf("checking the audit log for an interrupted repair: %w", err)
		}

		for _, event := range page.Events {
			var call struct {
				UserAgent, ErrorCode                string
				RequestParameters, ResponseElements json.RawMessage
			}
			if err := json.Unmarshal([]byte(aws.ToString(event.CloudTrailEvent)), &call); err != nil {
				return false, fmt.Errorf("parsing a %s event: %w", operation, err)
			}

			fields := string(call.RequestParameters) + string(call.ResponseElements)
			if call.ErrorCode == "" && strings.Contains(fields, `"`+resource+`"`) {
				return slices.Contains(strings.Fields(call.UserAgent), markKey+"/"+mark), nil
			}
		}
	}
	return false, nil
}

// wasInterrupted reports whether a key store is disconnected because a procedure did not finish.
func (r *Runner) wasInterrupted(ctx context.Context, s store) (bool, error) {
	if !s.is(disconnected) {
		return false, nil
	}
	return r.hasMark(ctx, "DisconnectCustomKeyStore", s.id(), temporaryMark)
}
