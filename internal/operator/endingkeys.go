package operator

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/keys"
)

// Defaults of ListEndingKeys. No waiting period of a deletion is longer.
const (
	endingDays = 30
	endingPage = 100
)

// listEndingKeys lists the keys of the caller's account and Region that will be unusable. A token names the last key that was examined.
func (s *KeyService) listEndingKeys(ctx context.Context, c *operation.Call, in *ListEndingKeysInput) (*ListEndingKeysOutput, error) {
	days, limit := cmp.Or(aws.ToInt64(in.WithinDays), endingDays), cmp.Or(aws.ToInt64(in.MaxResults), endingPage)
	var after *keys.Ending
	if in.NextToken != nil {
		var ms int64
		after = &keys.Ending{}
		if _, err := fmt.Sscanf(*in.NextToken, "%d/%s", &ms, &after.KeyID); err != nil {
			return nil, fault.New("ValidationException", "Invalid NextToken.")
		}
		if ms > 0 {
			after.At = time.UnixMilli(ms)
		}
	}
	found, err := s.Keys.Catalog.EndingKeys(ctx, c, after, s.Clock.Now().AddDate(0, 0, int(days)), int(limit))
	if err != nil {
		return nil, err
	}
	out := &ListEndingKeysOutput{Keys: make([]EndingKey, len(found.Keys)), Hidden: &found.Hidden}
	for i := range found.Keys {
		k := &found.Keys[i]
		name := cmp.Or(k.Alias, k.Description)
		out.Keys[i] = EndingKey{
			KeyId: &k.KeyID, Description: &k.Description, KeyState: aws.String(string(k.State)), LastUse: keyUse(&k.LastUse),
			EndDate: optionalTime(k.At), TrackingStartDate: optionalTime(k.Tracked), Name: operation.Optional(name),
		}
	}
	if next := found.Next; next != nil {
		var ms int64
		if !next.At.IsZero() {
			ms = next.At.UnixMilli()
		}
		out.NextToken = aws.String(fmt.Sprintf("%d/%s", ms, next.KeyID))
	}
	return out, nil
}
